import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

const MANIFEST = JSON.parse(readFileSync('package.json', 'utf8'));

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

/** What a user types without `--`, and the error. */
const REFUSED: Readonly<Record<string, RegExp>> = {
  'run -s node --id 3': /npm has kept --id for itself; put -- before/,
  'start -s --nodes=3': /npm has kept --nodes/,
  'run -s raftmq put a b --ttl=5': /npm has kept --ttl/,
  'run -s raftmq delete-prefix a --endpoints=tcp://127.0.0.1:1': /npm has kept --endpoints/,
  'run -s raftmq publish q v --max-attempts=5': /npm has kept --max-attempts/,
  'run -s raftmq increment stock -5': /npm has kept -5 /,
  'run -s raftmq delete-prefix a --no-atomic': /npm has kept --no-atomic/,
  'run -s raftmq get a --json': /npm has kept --json/,
  'run -s raftmq get a --timeout 5': /too many arguments/,
  'run -s check --seeds=1 -- steps': /npm has kept --seeds/,
  'run -s benchmark --seconds=1 -- cost': /npm has kept --seconds/,
};

for (const [typed, message] of Object.entries(REFUSED)) {
  test(`npm ${typed} is refused`, async (t) => {
    const { status, stderr } = (await createProject(t))(`npm ${typed}`);
    t.regex(stderr, message);
    t.is(status, 2);
  });
}

test('a check lists its options when it is given an unknown one', async (t) => {
  const run = await createProject(t);
  for (const script of ['check -- mutants', 'check -- model', 'check -- fuzz', 'soak --']) {
    const { status, stderr } = run(`npm run -s ${script} --unknown`);
    t.regex(stderr, /^Unknown option '--unknown'.*\nThe options are --.*\n$/, script);
    t.is(status, 2);
  }
});

test("npm's own settings are not refused", async (t) => {
  const run = await createProject(t, { npmrc: 'timeout=9\nyes=true' });
  for (const line of ['put a b --prefix . --force --no-audit', '-- put a b --ttl 5', 'recover x']) {
    t.regex(run(`npm run -s raftmq ${line}`).stderr, /^raftmq: .*missing\.json/, line);
  }
});

test('the scripts of another package are not checked', async (t) => {
  const run = await createProject(t, { name: 'shop' });
  t.regex(run('npm run -s raftmq put a b --ttl=5').stderr, /missing\.json/);
});

test('every benchmark and the simulator print their help, and exit with 0', (t) => {
  const run = (...argv: string[]) =>
    spawnSync(process.execPath, [...argv, '--help'], { encoding: 'utf8' });
  const runner = ['scripts/run-named.js', 'benchmark'];
  const names = /^The names are (.*)\.$/m.exec(run(...runner).stdout)?.[1]?.split(', ') ?? [];
  t.true(names.includes('embedded'));
  for (const argv of [
    ...names.map((name) => [...runner, name]),
    ['dist/test/sim/command/main.js'],
  ]) {
    const { status, stdout, stderr } = run(...argv);
    t.regex(stdout, /^Usage: npm run /, argv.join(' '));
    t.deepEqual([status, stderr], [0, ''], argv.join(' '));
  }
});
