import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { backUp, createOldNode } from './backup-fixture.ts';
import { command } from './command.ts';
import { raftmq, startProcess } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

test('backup --out - writes the file to standard output, and fails if nobody reads it', async (t) => {
  const root = await createOldNode(t);
  const copy = join(temporaryDirectory(t), 'copy');
  const argv = ['backup', root, '--as-is', '--out', '-'];
  const script = ['-c', 'set -o pipefail; "$@" | cat > "$0"', copy, process.execPath, MAIN];
  t.like(await startProcess(t, 'bash', [...script, ...argv]).finish(), { code: 0 });
  t.true(readFileSync(copy).equals(readFileSync(await backUp(t, root))));

  const unread = raftmq(t, ...argv);
  unread.child.stdout.destroy();
  const { code, stderr } = await unread.finish();
  t.is(code, 1);
  t.regex(stderr, /the copy is incomplete/);
});

test('backup --verify accepts a backup, and rejects a damaged or truncated one', async (t) => {
  const file = await backUp(t, await createOldNode(t));
  const verify = () => command('backup', '--verify', file).finish();
  t.like(await verify(), { code: 0, stderr: '' });
  const bytes = readFileSync(file);
  for (const damaged of [bytes.with(10, bytes.readUInt8(10) ^ 1), bytes.subarray(0, -1)]) {
    writeFileSync(file, damaged);
    const { code, stderr } = await verify();
    t.is(code, 1);
    t.regex(stderr, /is damaged|is not a valid backup/);
  }
});
