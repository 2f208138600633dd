/** Obeys a `SlowProcess`. This is CommonJS, because `--require` also reaches every worker thread. */
const fs: typeof import('node:fs') = require('node:fs');

const POLL_INTERVAL_MS = 10;
const SYNC_FILE = `${process.env['TEST_SLOW_PREFIX']}.sync`;
const BLOCK_FILE = `${process.env['TEST_SLOW_PREFIX']}.block`;

const readMs = (file: string): number => Number(fs.readFileSync(file, 'utf8'));
const block = (ms: number): unknown =>
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

for (const name of ['fsync', 'fdatasync'] as const) {
  const [sync, syncBlocking] = [fs[name], fs[`${name}Sync`]];
  Object.assign(fs, {
    [name](fd: number, done: () => void): void {
      const ms = readMs(SYNC_FILE);
      if (ms > 0) setTimeout(() => sync(fd, done), ms);
      else sync(fd, done);
    },
    [`${name}Sync`](fd: number): void {
      block(readMs(SYNC_FILE));
      syncBlocking(fd);
    },
  });
}
require('node:module').syncBuiltinESMExports();

if (require('node:worker_threads').isMainThread) {
  setInterval(() => {
    if (!fs.existsSync(BLOCK_FILE)) return;
    block(readMs(BLOCK_FILE));
    fs.rmSync(BLOCK_FILE, { force: true });
  }, POLL_INTERVAL_MS).unref();
}
