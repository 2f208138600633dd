import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import {
  backUp,
  createOldNode,
  expectedState,
  newCluster,
  recoverNode,
  SNAPSHOT_INDEX,
} from './backup-fixture.ts';
import { startProcess } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

/** Runs a script that has the command `raftmq`, a backup in `$FILE`, and a new cluster in `$CONFIG`. */
async function start(t: ExecutionContext, script: string) {
  const [backup, tmp] = [await backUp(t, await createOldNode(t)), temporaryDirectory(t)];
  const { file, data } = newCluster(t, [1, 2]);
  const prelude = `raftmq() { exec '${process.execPath}' '${MAIN}' "$@"; }`;
  const argv = [`FILE=${backup}`, `CONFIG=${file}`, `TMPDIR=${tmp}`, 'bash', '-c'];
  return { ...startProcess(t, 'env', [...argv, `${prelude}\n${script}`]), backup, data, tmp };
}

for (const script of [
  'cat $FILE | raftmq restore - --config $CONFIG',
  'cat $FILE | raftmq restore --in /dev/stdin --config $CONFIG',
  'raftmq restore - --config $CONFIG < $FILE',
  'raftmq restore <(cat $FILE) --config $CONFIG',
]) {
  test(`"${script}" restores every node, and leaves no temporary file`, async (t) => {
    const { finish, data, tmp } = await start(t, script);
    t.like(await finish(), { code: 0, stderr: '' });
    for (const id of [1, 2]) {
      t.deepEqual(await recoverNode(data, id, [1, 2]), expectedState(SNAPSHOT_INDEX, [1, 2]));
    }
    t.deepEqual(readdirSync(tmp), []);
  });
}

for (const source of ['true', 'head -c -1 $FILE', 'cat $FILE $FILE']) {
  test(`restore rejects the output of "${source}", and creates nothing`, async (t) => {
    const { finish, data, tmp } = await start(t, `${source} | raftmq restore - --config $CONFIG`);
    const { code, stderr } = await finish();
    t.not(code, 0);
    t.regex(stderr, /standard input is not a valid backup/);
    t.deepEqual([existsSync(data), readdirSync(tmp)], [false, []]);
  });
}

test('backup --verify reads a pipe', async (t) => {
  const { finish, backup } = await start(t, 'raftmq backup --verify -');
  const { code, stdout } = await finish(readFileSync(backup));
  t.is(code, 0);
  t.regex(stdout, /^-: cluster .* checksums verified/);
});

test('a restore that is interrupted while it reads a pipe removes its copy', async (t) => {
  const { finish, signal, tmp } = await start(t, 'raftmq restore - --config $CONFIG');
  const listCopies = (): string[] =>
    readdirSync(tmp, { recursive: true, encoding: 'utf8' }).filter((it) => it.endsWith('snapshot'));
  await eventually(() => listCopies().length > 0);
  signal('SIGTERM');
  await finish();
  t.deepEqual(readdirSync(tmp), []);
});
