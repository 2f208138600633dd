/** Checks how the deployment files and their pages handle the secret, without starting a node. */
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readBackupContainer, readStatefulSet, SECRET_REFERENCE } from '../kubernetes/manifest.ts';
import { readBlocks } from '../package/manual-checks.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const PAGES = readdirSync('docs').filter((name) => name.endsWith('.md'));

/** Returns the lines of the manual that write deploy/.env, of which the first creates the secret. */
function readWriters(): readonly string[] {
  const lines = readBlocks('docs/deployment.md').flatMap(({ code }) => code.split('\n'));
  return lines.filter((line) => line.includes('> deploy/.env'));
}

/** Creates a directory with the files that decide what Git and npm take from `deploy`. */
function createCheckout(t: ExecutionContext) {
  const cwd = temporaryDirectory(t);
  for (const path of ['deploy', '.gitignore']) {
    cpSync(path, join(cwd, path), { recursive: true, filter: (file) => !file.includes('.env') });
  }
  const { name, version, files } = JSON.parse(readFileSync('package.json', 'utf8'));
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ name, version, files }));
  const env = { PATH: `${dirname(process.execPath)}:${process.env['PATH']}`, HOME: cwd, MAIN };
  const run = (script: string): string =>
    execFileSync('sh', ['-ec', `umask 022; raftmq() { node "$MAIN" "$@"; }\n${script}`], {
      cwd,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
    });
  return { run, file: join(cwd, 'deploy/.env') };
}

test('the manual creates a private secret for Compose, and a second attempt keeps it', (t) => {
  const { run, file } = createCheckout(t);
  const [create = ''] = readWriters();
  run(create);
  const content = readFileSync(file, 'utf8');
  t.regex(content, /^RAFTMQ_SECRET=[0-9a-f]{64}\n$/);
  t.is(statSync(file).mode & 0o777, 0o600);
  t.throws(() => run(create), { message: /exist/ });
  t.is(readFileSync(file, 'utf8'), content);
});

test('a round under Compose writes a private file, and keeps it if the shell has no secret', (t) => {
  const { run, file } = createCheckout(t);
  const [, store = ''] = readWriters();
  run(`RAFTMQ_SECRET=none\n${store}`);
  t.is(statSync(file).mode & 0o777, 0o600);
  t.throws(() => run(store), { message: /RAFTMQ_SECRET/ });
  t.is(readFileSync(file, 'utf8'), 'RAFTMQ_SECRET=none\n');
});

test('Git and npm pack leave out the secret of Compose and a copy of it', (t) => {
  const { run } = createCheckout(t);
  run('touch deploy/.env deploy/.env.old');
  for (const list of [
    run('git init -q; git add .; git ls-files'),
    run('npm pack --dry-run --json'),
  ]) {
    t.regex(list, /deploy\/compose\.yaml/);
    t.notRegex(list, /\.env/);
  }
});

test('the Compose file requires the secret, and has no default for it', (t) => {
  t.regex(
    readFileSync('deploy/compose.yaml', 'utf8'),
    /^ +RAFTMQ_SECRET: \$\{RAFTMQ_SECRET:\?.+\}$/m,
  );
});

test('both manifests require the Secret that the manual creates', (t) => {
  const { name, key } = SECRET_REFERENCE;
  const command = `raftmq secret | kubectl create secret generic ${name} --from-file=${key}=/dev/stdin`;
  t.true(readFileSync('docs/kubernetes.md', 'utf8').includes(command));
  for (const { env } of [readStatefulSet().container, readBackupContainer()]) {
    t.deepEqual(
      env.filter((variable) => variable.name === 'RAFTMQ_SECRET'),
      [{ name: 'RAFTMQ_SECRET', valueFrom: { secretKeyRef: SECRET_REFERENCE } }],
    );
  }
});

test('no command of the manual passes the secret as an argument', (t) => {
  const argument = /--from-literal|(?:\b(?:sudo|env|runuser|ssh|sed)\b| -e )[^\n`]*RAFTMQ_SECRET=/;
  for (const page of PAGES) t.notRegex(readFileSync(`docs/${page}`, 'utf8'), argument);
});
