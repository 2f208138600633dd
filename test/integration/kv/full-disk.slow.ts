import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { isNoSpaceError } from '../../../lib/storage/space/volume.ts';
import { smallDiskTest } from '../../e2e/support/small-disk.ts';
import { apply, LIMITS, request } from '../../unit/kv/state-machine-fixture.ts';
import { seededRandom } from '../../unit/storage/wal-fixture.ts';

const DISK_BYTES = 48 << 20;

function mountDisk(t: ExecutionContext): string {
  const disk = mkdtempSync(join(tmpdir(), 'raftmq-full-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'none', disk]);
  t.teardown(() => {
    spawnSync('umount', ['-l', disk]);
    rmSync(disk, { recursive: true });
  });
  return disk;
}

smallDiskTest("LMDB's message about a failed write leaves the next line of the log intact", (t) => {
  const program = `
    import { writeFileSync } from 'node:fs';
    import { LmdbStore } from '${new URL('../../../lib/kv/lmdb/store.js', import.meta.url)}';
    const store = new LmdbStore('db', () => {});
    const table = store.open('rows');
    try { writeFileSync('filler', Buffer.alloc(${DISK_BYTES})); } catch { /* The disk is full now. */ }
    try { store.transaction(() => table.put(Buffer.from('a'), Buffer.alloc(600000))); }
    catch ({ code }) { console.error(JSON.stringify({ code })); }`;
  const options = { cwd: mountDisk(t), encoding: 'utf8' } as const;
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], options);
  t.regex(stderr, /Write error.*\n\{"code":"FULL"\}\n/s);
});

smallDiskTest('LMDB stays intact if a disk that reports free space is full', async (t) => {
  const disk = mountDisk(t);
  const [directory, filler] = [join(disk, 'db'), join(disk, 'filler')];
  const options = { directory, lastLogIndex: 1e9, limits: LIMITS, volume: { freeBytes: 2 ** 40 } };
  const { machine } = await openDatabase(options);
  const flush = async (): Promise<void> => machine.managedStorage?.flush();
  const random = seededRandom(1);
  const expected = new Map<string, string | undefined>();
  let failures = 0;
  for (let round = 0; round < 12; round += 1) {
    t.throws(() => writeFileSync(filler, Buffer.alloc(DISK_BYTES)), { code: 'ENOSPC' });
    for (let i = 0; i < 200; i += 1) {
      const key = `key/${Math.floor(random() * 150 * (round + 1))}`;
      const value = random() < 0.2 ? undefined : `${round}`.padEnd(random() ** 8 * 30_000, '.');
      apply(machine, value === undefined ? { op: 'delete', key } : { op: 'put', key, value });
      expected.set(key, value);
    }
    await flush().catch((error: unknown) => {
      if (!isNoSpaceError(error)) throw error;
      failures += 1;
    });
    rmSync(filler);
    if (round % 2 === 1) await flush();
  }
  t.true(failures >= 6, `only ${failures} flushes ran out of space`);
  await machine.close();

  // Opening the file verifies every page, and the list of free pages.
  const reopened = await openDatabase(options);
  t.deepEqual([reopened.notes, reopened.machine.applied], [[], machine.applied]);
  for (const [key, value] of expected) {
    const reply = reopened.machine.read(request({ op: 'get', key }));
    t.like(reply, value === undefined ? { found: false } : { found: true });
  }
  await reopened.machine.close();
});
