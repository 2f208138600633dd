import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, readFileSync } from 'node:fs';
import test from 'ava';

const RUNNER = 'scripts/run-named.js';
const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'));

const run = (...args: string[]) =>
  spawnSync(process.execPath, [RUNNER, ...args], { encoding: 'utf8' });

const listNames = (script: string): readonly string[] =>
  /^The names are (.*)\.$/m.exec(run(script, '--help').stdout)?.[1]?.split(', ') ?? [];

test('a missing or unknown name of a check lists the names, and exits with 2', (t) => {
  for (const args of [[], ['toString'], ['--seeds', '1']]) {
    const { status, stderr } = run('check', ...args);
    t.regex(stderr, /^The names are all, alone, calls, /m);
    t.is(status, 2);
  }
});

test('a check gets its flags unchanged, and sets the exit code', (t) => {
  const { status, stderr } = run('check', 'model', '--a $b');
  t.regex(stderr, /^Unknown option '--a \$b'/);
  t.is(status, 2);
});

test('a signal reaches the check itself, so that none is left running', async (t) => {
  const child = spawn(process.execPath, [RUNNER, 'check', 'steps', '--seeds', '100000', '--trace']);
  await once(child.stdout, 'data');
  child.stdout.resume();
  child.kill('SIGTERM');
  // A process that outlived the child would keep its output open.
  t.deepEqual(await once(child, 'close'), [null, 'SIGTERM']);
});

test('the program behind every name has a source', (t) => {
  const paths = readFileSync(RUNNER, 'utf8').match(/dist\/[\w/-]+\.js/g) ?? [];
  t.true(paths.length > 30);
  for (const path of paths) t.true(existsSync(path.replace(/^dist\/(.*)js$/, '$1ts')), path);
});

test('every npm script and name that a page or a source mentions exists', (t) => {
  const names = new Map(['check', 'benchmark', 'docs'].map((it) => [it, listNames(it)]));
  const sources = ['{bench,config,docs,lib,streams}/**/*.{md,ts}', 'test/verification/**/*.ts'];
  const wrong = globSync(['README.md', 'CONTRIBUTING.md', '.ci/run', ...sources]).flatMap((path) =>
    [...readFileSync(path, 'utf8').matchAll(/npm run(?: -s)? (\w[\w:-]*)(?: -- ([a-z][\w-]*))?/g)]
      .filter(
        ([, script = '', name]) =>
          !scripts[script] || (name && names.get(script)?.includes(name) === false),
      )
      .map(([mention]) => `${path}: ${mention}`),
  );
  t.deepEqual(wrong, []);
});
