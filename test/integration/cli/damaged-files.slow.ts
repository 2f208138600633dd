import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { snapshotWith } from '../../verification/fuzz/targets/storage/snapshot.ts';

const MAIN = resolve('dist/lib/cli/main.js');

/** Asserts that the command names every one of `files` and prints no stack trace. */
function assertReported(t: ExecutionContext, cwd: string, command: string, files: string[]): void {
  const { stdout, stderr } = spawnSync(process.execPath, [MAIN, ...command.split(' ')], { cwd });
  const output = `${stdout}${stderr}`;
  for (const file of files) t.true(output.includes(file), `${file} is not named in:\n${output}`);
  t.notRegex(output, /^\s+at |a bug in raftmq/m);
}

test('doctor, log, replay and restore name a damaged file without a stack trace', (t) => {
  const cwd = temporaryDirectory(t);
  const root = join(cwd, '1');
  mkdirSync(root);
  execFileSync('tar', ['xzf', 'test/fixtures/version-3.tar.gz', '-C', root]);
  const [wal, snapshot, recording] = ['wal', 'snapshots', 'flight'].map((part) =>
    join('1', part, readdirSync(join(root, part))[0] as string),
  ) as [string, string, string];
  const database = '1/db/data.mdb';
  for (const file of [wal, recording, database]) writeFileSync(join(cwd, file), 'x'.repeat(9000));
  writeFileSync(join(cwd, snapshot), snapshotWith(Buffer.from('null')));
  assertReported(t, cwd, 'doctor 1', [wal, snapshot, recording, database]);
  assertReported(t, cwd, 'log 1', [wal]);
  assertReported(t, cwd, 'replay 1', [recording]);
  assertReported(t, cwd, `restore --in ${snapshot} --data restored`, [snapshot]);
});

test('keys names a file that is in place of the key directory without a stack trace', (t) => {
  const cwd = temporaryDirectory(t);
  writeFileSync(join(cwd, 'secrets'), '');
  assertReported(t, cwd, 'keys new --access.keys secrets', ['secrets']);
});
