import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { runConfined, testConfined } from '../../support/confined.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { raftmq } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

/** Returns commands that protect a directory as `ProtectSystem=strict` does. */
const protect = (path: string): string =>
  `mount --bind ${path} ${path}; mount -o remount,bind,ro ${path}`;

function expectFailure(t: ExecutionContext, setUp: string, argv: readonly string[]): string {
  const { status, stdout, stderr } = runConfined(setUp, [MAIN, ...argv]);
  t.is(status, 1, stdout + stderr);
  return stdout + stderr;
}

testConfined('an error on a protected directory names ReadWritePaths and the path', async (t) => {
  const [top, file] = [temporaryDirectory(t), join(temporaryDirectory(t), 'a.backup')];
  const cluster = await startInProcessCluster(t, 1);
  await cluster.client().put('a', 1);
  await raftmq(
    t,
    'backup',
    '--out',
    file,
    '--endpoints',
    `${cluster.config.nodes[0]?.client}`,
  ).finish();
  const [missing, empty, used] = [join(top, 'missing'), join(top, 'empty'), join(top, 'used')];
  mkdirSync(empty);
  mkdirSync(join(used, '1', 'wal'), { recursive: true });
  const restore = ['restore', file, '--cluster', 'new', '--data'];
  const cases = [
    ...[missing, empty, used].map((data) => [data, 'node', '--id', '1', '--data', data]),
    ...[missing, empty].map((data) => [data, ...restore, data]),
    [empty, 'backup', '--out', join(empty, 'b.backup')],
    [used, 'doctor', join(used, '1')],
  ];
  for (const [directory, ...argv] of cases) {
    const output = expectFailure(t, protect(top), argv);
    t.true(output.includes(`${directory}`), output);
    t.regex(output, /EROFS.*list the directory in ReadWritePaths/);
  }
});

testConfined('an error on a read-only file system mentions disk errors', (t) => {
  const top = temporaryDirectory(t);
  const output = expectFailure(t, `mount -t tmpfs -o ro none ${top}`, [
    'node',
    '--id',
    '1',
    '--data',
    top,
  ]);
  t.regex(output, /check the kernel log for disk errors/);
});

testConfined('an error about permissions gives the path and the remedy', (t) => {
  const top = temporaryDirectory(t);
  chmodSync(top, 0o500);
  const output = expectFailure(t, '', ['node', '--id', '1', '--data', join(top, 'data')]);
  t.regex(output, new RegExp(`${top}/data.*EACCES.*give this user read and write permission`));
});

testConfined('backup --out - names TMPDIR if it cannot create its temporary file', (t) => {
  const top = temporaryDirectory(t);
  const output = expectFailure(t, `${protect(top)}; export TMPDIR=${top}`, [
    'backup',
    '--out',
    '-',
  ]);
  t.regex(output, /EROFS.*; set TMPDIR to a writable directory/);
});
