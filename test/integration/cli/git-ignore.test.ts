import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { SILENT, startNode } from '../../../streams/index.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';
import { raftmqInTerminal } from './process.ts';

const withGit = testIf(spawnSync('git', ['--version']).status === 0, 'git', { isSerial: true });

/** Creates a repository with the given files. `staged` lists what `git add .` would stage. */
function createProject(t: ExecutionContext, files: Readonly<Record<string, string>> = {}) {
  const top = temporaryDirectory(t);
  const env = { PATH: process.env['PATH'], GIT_CONFIG_NOSYSTEM: '1' };
  const git = (...argv: string[]): string =>
    execFileSync('git', argv, { cwd: top, env, encoding: 'utf8', stdio: 'pipe' });
  const path = (name: string): string => join(top, name);
  git('init');
  for (const [name, text] of Object.entries(files)) writeFileSync(path(name), text);
  const staged = (): string[] =>
    git('ls-files', '-z', '--others', '--exclude-standard').split('\0').slice(0, -1);
  return { top, path, staged };
}

async function raftmq(...argv: readonly string[]) {
  const result = await command(...argv).finish();
  if (result.code !== 0)
    throw new Error(`${argv.join(' ')} failed: ${result.stdout}${result.stderr}`);
  return result;
}

function addToken(file: string, name = 'shop') {
  return raftmq('tokens', 'add', name, '--tokens', file, '--allow', 'publish:emails');
}

async function runNodeOnce(data: string): Promise<void> {
  await using node = await startNode({ data, logger: SILENT });
  await node.client.put('a', 1, { timeoutMs: 60_000 });
}

withGit('secret keys are hidden, and public keys are not', async (t) => {
  const { top, staged } = createProject(t, { 'own.key_secret': '' });
  const cwd = process.cwd();
  process.chdir(top);
  t.teardown(() => process.chdir(cwd));
  await raftmq('keys', 'new');
  await raftmq('keys', 'add', 'me', '--role', 'admin');
  t.deepEqual(staged(), [
    '.gitignore',
    'keys/.gitignore',
    'keys/clients/me.key',
    'keys/cluster.key',
    'own.key_secret',
  ]);
});

withGit("a token file is hidden once, and the user's rules and line endings survive", async (t) => {
  for (const [before, added] of [
    ['', '/tokens.json\n'],
    ['*.log\n', '/tokens.json\n'],
    ['*.log', '\n/tokens.json\n'],
    ['\ufeff# é\r\n*.log', '\r\n/tokens.json\r\n'],
  ] as const) {
    const { path, staged } = createProject(t, { '.gitignore': before });
    for (const name of ['shop', 'reports']) await addToken(path('tokens.json'), name);
    t.is(readFileSync(path('.gitignore'), 'utf8'), `${before}${added}`);
    t.deepEqual(staged(), ['.gitignore']);
  }
});

withGit('a name with the special characters of Git hides only its own file', async (t) => {
  const { path, staged } = createProject(t, { a: '', ab: '' });
  mkdirSync(path('src'));
  writeFileSync(path('src/tokens'), '');
  for (const name of ['tokens', '*', 'a?', '[a]', 'a ', '\\a', '!a', '#a', 'a\nab'])
    await addToken(path(name));
  t.deepEqual(staged(), ['.gitignore', 'a', 'ab', 'src/tokens']);
});

test.serial('a command warns if it cannot hide its file, and follows no link', async (t) => {
  const top = temporaryDirectory(t);
  writeFileSync(join(top, 'other'), 'kept');
  symlinkSync('other', join(top, '.gitignore'));
  const { stderr, lines } = await addToken(join(top, 'tokens.json'));
  t.regex(stderr, /^raftmq: cannot hide .*tokens\.json from Git: .*\.gitignore/);
  t.is(lines.length, 1);
  t.is(readFileSync(join(top, 'other'), 'utf8'), 'kept');
});

withGit(
  "a node hides its own directory, also an existing or moved one, and not the user's files",
  async (t) => {
    const { top, path, staged } = createProject(t, { 'index.js': '' });
    await runNodeOnce(top);
    await runNodeOnce(path('.raftmq'));
    writeFileSync(path('.raftmq/notes'), '');
    rmSync(path('1/.gitignore'));
    await runNodeOnce(top);
    t.notRegex((await raftmq('doctor', path('1'))).stdout, /gitignore/);
    renameSync(path('1'), path('1.old'));
    t.deepEqual(staged(), ['.raftmq/notes', 'index.js']);
  },
);

test.serial('a node that cannot hide its directory starts', async (t) => {
  const data = temporaryDirectory(t);
  mkdirSync(join(data, '1/.gitignore'), { recursive: true });
  await t.notThrowsAsync(runNodeOnce(data));
});

withGit('backups, and restored and recovered directories, are hidden', async (t) => {
  const { path, staged } = createProject(t);
  await runNodeOnce(path('data'));
  await raftmq('backup', path('data'), '--out', path('nightly'));
  await raftmq('restore', path('nightly'), '--data', path('restored'));
  await raftmq('recover', path('data/1'), '--data', path('recovered'), '--yes');
  t.deepEqual(staged(), ['.gitignore']);

  // This is what `rm -r restored/1/*` does.
  for (const name of readdirSync(path('restored/1')).filter((name) => !name.startsWith('.')))
    rmSync(path(`restored/1/${name}`), { recursive: true });
  await raftmq('restore', path('nightly'), '--data', path('restored'));

  const elsewhere = temporaryDirectory(t);
  await raftmq('backup', path('data'), '--out', join(elsewhere, 'nightly'));
  t.deepEqual(readdirSync(elsewhere), ['nightly']);
});

withGit('start hides its log file, and its nodes their data and recordings', async (t) => {
  const { path, staged } = createProject(t);
  const config = { data: path('data'), nodes: [await freeAddress(1)], record: { bytes: 2 ** 20 } };
  writeFileSync(path('config.json'), JSON.stringify(config));
  const { waitForStdout, signal, finish } = raftmqInTerminal(
    t,
    'start',
    '--config',
    path('config.json'),
  );
  await waitForStdout('the cluster is ready');
  signal('SIGINT');
  await finish();
  t.true(existsSync(path('data/start.log')) && existsSync(path('data/1/flight')));
  t.deepEqual(staged(), ['config.json', 'data/.gitignore']);
});
