/**
 * Compiles what has changed, and runs the named tests.
 *
 *     npm run test:file -- FILE|FOLDER… [flags of ava]
 */
import { spawnSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';

/** These tests use the declarations or the CommonJS copy too, so they need the whole build. */
const PACKAGE_TESTS = /^test\/e2e\/(package|manual)\//;

/** tsc spends a quarter of its time on collecting garbage. */
const ENVIRONMENT = { GOGC: 'off', GOMEMLIMIT: '2GiB', ...process.env };

function exitWithUsage(problem) {
  console.error(`${problem}; for example: npm run test:file -- test/unit/raft/election.test.ts`);
  process.exit(2);
}

/** Returns the sources of the tests that `name` selects. A folder selects its `*.test.ts` files. */
function findTests(name) {
  const path = relative('.', resolve(process.env.INIT_CWD ?? '.', name));
  const source = path.replace(/^dist[\\/]/, '').replace(/\.js$/, '.ts');
  const stats = statSync(source, { throwIfNoEntry: false });
  const files = stats?.isDirectory()
    ? readdirSync(source, { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith('.test.ts'))
        .map((file) => join(source, file))
    : [source].filter((file) => stats && /\.(test|slow|alone|long)\.ts$/.test(file));
  if (files.length === 0) exitWithUsage(`${name} is neither a test file nor a folder of *.test.ts`);
  return files.map((file) => file.replaceAll('\\', '/'));
}

function runOrExit(...args) {
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit', env: ENVIRONMENT });
  if (status !== 0) process.exit(status ?? 1);
}

const args = process.argv.slice(2);
const firstFlag = args.findIndex((arg) => arg.startsWith('-'));
const names = firstFlag === -1 ? args : args.slice(0, firstFlag);
if (names.length === 0) exitWithUsage('name a test file or a folder before any flag');
const tests = names.flatMap(findTests);

if (tests.some((test) => PACKAGE_TESTS.test(test))) {
  runOrExit(process.env.npm_execpath, 'run', '--silent', 'build');
} else {
  runOrExit('scripts/compile.js');
}
const compiled = tests.map((test) => `dist/${test.replace(/\.ts$/, '.js')}`);
runOrExit('node_modules/ava/entrypoints/cli.js', ...compiled, ...args.slice(names.length));
