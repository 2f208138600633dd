import { readdirSync, readFileSync } from 'node:fs';
import test from 'ava';
import { COMMANDS, REQUEST_COMMANDS } from '../../../lib/cli/commands.ts';
import { adaptCommands, COMMAND_SCRIPTS, formatInvocation } from '../../../lib/cli/program.ts';

const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'));

/** Calls `format` with the variables of an npm script. */
function inScript(project: string, script: string, format: () => string): string {
  const { env } = process;
  process.env = { npm_package_name: project, npm_lifecycle_event: script };
  try {
    return format();
  } finally {
    process.env = env;
  }
}

function listFiles(directory: string, pattern: RegExp): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => pattern.test(path) && !path.includes('node_modules'))
    .map((path) => `${directory}/${path}`);
}

test('COMMAND_SCRIPTS lists the scripts that run a command', (t) => {
  const names = Object.keys(scripts).filter((name) =>
    scripts[name].endsWith(`cli/main.js ${name}`),
  );
  t.deepEqual(COMMAND_SCRIPTS, names);
});

test('a command for a checkout has -- before its arguments, so that an option can be appended', (t) => {
  const format = (name: string, ...argv: string[]): string =>
    inScript('raftmq', 'start', () => formatInvocation(name, argv));
  t.is(format('put greeting hello'), 'npm run -s raftmq -- put greeting hello');
  t.is(format('start'), 'npm run -s raftmq -- start');
  t.is(format('node', '--id', '3'), 'npm run node -- --id 3');
  t.is(format('start', "--data=ada's"), String.raw`npm start -- '--data=ada'\''s'`);
});

test('a message names commands in the way that its reader runs raftmq', (t) => {
  const adapt = (project: string, script: string): string =>
    inScript(project, script, () => adaptCommands(adaptCommands('remove it (raftmq remove 4)')));
  t.is(adapt('raftmq', 'node'), 'remove it (npm run -s raftmq -- remove 4)');
  t.is(adapt('raftmq', 'npx'), 'remove it (npx raftmq remove 4)');
  t.is(adapt('shop', 'start'), 'remove it (npx raftmq remove 4)');
  const prose =
    'raftmq: a raftmq node, the raftmq client, /srv/raftmq log, "raftmq get", raftmq 0.8';
  t.is(
    inScript('raftmq', 'node', () => adaptCommands(prose)),
    prose,
  );
});

test('every command that the source mentions is adapted', (t) => {
  const source = listFiles('lib', /\.ts$/)
    .map((path) => readFileSync(path, 'utf8'))
    .join('');
  const missed = [...COMMANDS, ...REQUEST_COMMANDS]
    .map(({ name }) => `raftmq ${name}`)
    .filter((text) => source.includes(`${text} `) || source.includes(`${text}'`))
    .filter((text) => inScript('raftmq', 'node', () => adaptCommands(text)) === text);
  t.deepEqual(missed, []);
});

test('docs, examples and messages put -- before the arguments of an npm script', (t) => {
  const paths = [
    ...['README.md', 'CONTRIBUTING.md'],
    ...['docs', 'examples', 'deploy'].flatMap((it) => listFiles(it, /\.(?:md|ts|mjs|py|yaml)$/)),
    ...listFiles('lib', /\.ts$/).filter((path) => !path.startsWith('lib/cli/npm/')),
  ];
  // A script takes arguments if a word follows it, other than a comment or an operator of the shell.
  const command = /npm (?:run(?: -s)? \w[\w:-]*|start|test) (?!--(?![\w-]))[\w'"$./-].*/g;
  const found = paths.flatMap((path) =>
    (readFileSync(path, 'utf8').match(command) ?? []).map((text) => `${path}: ${text}`),
  );
  t.deepEqual(found, []);
});
