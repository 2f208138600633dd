import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { listOptionNames } from '../../../lib/cli/arguments.ts';
import { COMMANDS, REQUEST_COMMANDS } from '../../../lib/cli/commands.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { processCluster } from '../support/cluster.ts';

const MANIFEST = JSON.parse(readFileSync('package.json', 'utf8'));
const onLinux = process.platform === 'linux' ? test : test.skip;

type Setup = { name?: string; npmrc?: string; env?: NodeJS.ProcessEnv };

/** Returns a function that runs a shell command in a project with the scripts of this package. */
async function createProject(
  t: ExecutionContext,
  { name = 'raftmq', npmrc = '', env }: Setup = {},
) {
  const cwd = await temporaryDirectory(t);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ name, scripts: MANIFEST.scripts }));
  writeFileSync(join(cwd, '.npmrc'), `update-notifier=false\nlogs-dir=${cwd}/logs\n${npmrc}`);
  symlinkSync(resolve('dist'), join(cwd, 'dist'));
  symlinkSync(resolve('scripts'), join(cwd, 'scripts'));
  mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true });
  const bin = `#!/bin/sh\nexec node dist/lib/cli/main.js "$@"`;
  writeFileSync(join(cwd, 'node_modules/.bin/raftmq'), bin, { mode: 0o755 });
  const inherited = Object.entries(process.env).filter(([key]) => !/^(?:npm|RAFTMQ)_/i.test(key));
  // With this file, a command that is not refused fails before it opens a socket.
  const all = { ...Object.fromEntries(inherited), RAFTMQ_CONFIG: 'missing.json', ...env };
  return (line: string) =>
    spawnSync(line, { shell: true, cwd, env: all, encoding: 'utf8', timeout: 60_000 });
}

const REFUSED: Readonly<Record<string, string>> = {
  'run node --id 3': 'run -s node -- --id 3',
  'start --nodes=3 --raft.heartbeat=40': 'start -- --nodes=3 --raft.heartbeat=40',
  'run -s raftmq put a b --ttl=5 --force': 'run -s raftmq -- put a b --ttl=5',
  'run -s raftmq put --ttl 5 a "b c"': "run -s raftmq -- put --ttl 5 a 'b c'",
  'run -s --ttl=5 raftmq -- put a b': 'run -s raftmq -- put --ttl=5 a b',
  'run -s raftmq --config c.json get a': 'run -s raftmq -- get --config c.json a',
  'run -s raftmq get a --endpoint=tcp://h:1': 'run -s raftmq -- get a --endpoint=tcp://h:1',
  'run -s raftmq get a --json': 'run -s raftmq -- get a --json',
  'run -s raftmq increment a -5': 'run -s raftmq -- increment a -5',
  'run -s raftmq delete-prefix a --no-atomic': 'run -s raftmq -- delete-prefix a --no-atomic',
  'run -s raftmq publish q v --key k --replace': 'run -s raftmq -- publish q v --key=k --replace',
  'run -s raftmq lock a --try -- ls -l': 'run -s raftmq -- lock a --try ls -l',
};

for (const [typed, right] of Object.entries(REFUSED)) {
  onLinux(`npm ${typed} is refused with the right command line`, async (t) => {
    const { status, stderr } = (await createProject(t))(`npm ${typed}`);
    t.is(/npm has kept .* arguments: (.*)/.exec(stderr)?.[1], `npm ${right}`);
    t.is(status, 2);
  });
}

onLinux('every option of every command is refused if npm keeps it', async (t) => {
  const run = await createProject(t);
  const checked = new Set(['verbose']);
  for (const { name, options, isStandalone } of [...COMMANDS, ...REQUEST_COMMANDS]) {
    const names = listOptionNames(options, !isStandalone).filter((it) => !checked.has(it));
    if (names.length === 0) continue;
    for (const it of names) checked.add(it);
    const flags = names.map((it) => `--${it}`);
    const { stderr } = run(`npm run -s raftmq ${name} ${flags.join(' 1 ')} 1`);
    t.deepEqual(/has kept (.*) for itself/.exec(stderr)?.[1]?.split(', '), flags);
  }
  t.regex(run('npm start --verbose').stderr, /run: npm start -- --verbose\n.*missing\.json/s);
});

onLinux('a check lists its options when it is given an unknown one', async (t) => {
  const run = await createProject(t);
  for (const script of ['check -- mutants', 'check -- model', 'check -- fuzz', 'soak --']) {
    const { status, stderr } = run(`npm run -s ${script} --unknown`);
    t.regex(stderr, /^Unknown option '--unknown'.*\nThe options are --.*\n$/, script);
    t.is(status, 2);
  }
});

test('a kept option is found in the environment if npm writes no log', async (t) => {
  const run = await createProject(t, { npmrc: 'logs-max=0\ntimeout=9\njson=true' });
  t.regex(
    run('npm run -s raftmq publish q v --max-attempts=5').stderr,
    /-- publish q v --max-attempts=5\n/,
  );
  t.regex(run('npm run -s node --id 3').stderr, /npm run -s node -- … --id …\n/);
  t.regex(run('npm run -s raftmq delete-prefix a --no-atomic').stderr, /has kept --no-atomic for/);
  t.regex(run('npm run -s raftmq get a').stderr, /missing\.json/);
});

onLinux("npm's own settings are not refused", async (t) => {
  const env = { npm_config_ttl: '5' };
  const run = await createProject(t, { npmrc: 'timeout=9\njson=true\ndata=x', env });
  for (const line of [
    'run -s raftmq put a b',
    'run -s raftmq put a b --prefix . --force --no-audit --ignore-scr',
    'run -s raftmq --json -- put a b --ttl 5',
    '--yes run -s raftmq recover x',
  ]) {
    t.regex(run(`npm ${line}`).stderr, /^raftmq: .*missing\.json/, line);
  }
});

test('the scripts of another package and npx are not checked', async (t) => {
  const other = await createProject(t, { name: 'shop' });
  t.regex(other('npm run -s raftmq put a b --ttl=5').stderr, /missing\.json/);
  t.regex(other('npm run -s raftmq -- tokens add').stderr, /usage: npx raftmq tokens /);
  const own = await createProject(t);
  t.regex(own('npx --no --ttl=5 raftmq put a b').stderr, /missing\.json/);
});

test('a child process that inherits the variables of npm is not checked', async (t) => {
  const cluster = await processCluster(t, { nodes: 1 });
  await cluster.leader();
  const env = { RAFTMQ_CONFIG: '', RAFTMQ_ENDPOINTS: cluster.address(1).client };
  const run = await createProject(t, { env: { ...env, npm_config_bytes: 'true' } });
  const { stdout, stderr } = run(
    'npm run -s raftmq -- lock a -- node dist/lib/cli/main.js put a 1',
  );
  t.regex(stdout, /^ok/, stderr);
});

test('help and messages print commands that a checkout can run', async (t) => {
  const run = await createProject(t);
  t.regex(
    run('npm run -s raftmq -- help keys').stdout,
    /^raftmq keys: .*\n {2}npm run -s raftmq -- keys add /s,
  );
  t.regex(run('npm run -s raftmq tokens add').stderr, /usage: npm run -s raftmq -- tokens /);
});
