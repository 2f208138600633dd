import { existsSync, readFileSync } from 'node:fs';
import test from 'ava';
import { describeSettings } from '../../../config/descriptions.ts';
import { COMMANDS, REQUEST_COMMANDS, rawCommand } from '../../../lib/cli/commands.ts';
import { usage } from '../../../lib/cli/request-parser.ts';
import { SHELL_COMMANDS } from '../../../lib/cli/shell/syntax.ts';
import { describeApi } from '../../../lib/gateway/routes/openapi.ts';
import { LOG_EVENTS } from '../../../lib/util/log-messages.ts';

/** Returns the text below each third-level heading of a page, by title. */
function readSections(page: string): ReadonlyMap<string, string> {
  const sections = readFileSync(page, 'utf8').matchAll(/^### (.*)\n((?:(?!##).*\n)*)/gm);
  return new Map(sections.map(([, title = '', text = '']) => [title, text]));
}

test('docs/api/settings.md lists the default, description and valid values of every setting', (t) => {
  const manual = readFileSync('docs/api/settings.md', 'utf8');
  const [, table = ''] = manual.split('| Setting | Default | Description |');
  const rows = (table.split('\n\n')[0] ?? '').trimEnd().split('\n').slice(2);
  const expectedRows = describeSettings().map(({ path, defaultValue, description, expected }) => {
    return `| \`${path}\` | ${defaultValue} | ${description} Allowed: ${expected}. |`;
  });
  t.deepEqual(rows, expectedRows);
});

test('docs/api/log-events.md gives the level and the message of every event, and lists no others', (t) => {
  const row = /^\| `([\w.-]+)` \| (?:error|warn|info|debug)[^|]* \| [^|]+ \|/gm;
  const rows = readFileSync('docs/api/log-events.md', 'utf8').matchAll(row);
  t.deepEqual(
    [...rows].map(([, event]) => event),
    LOG_EVENTS.toSorted(),
  );
});

test('docs/api/routes.md lists every route of the gateway with its grant', (t) => {
  const { paths } = describeApi() as { paths: Record<string, object> };
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
  );
  const sections = readSections('docs/api/routes.md');
  t.deepEqual(
    [...sections.keys()].filter((title) => title.includes(' /v1/')),
    routes,
  );
  for (const route of routes) t.regex(sections.get(route) ?? '', /Needs [`a-z]/, route);
  t.regex(
    sections.get('POST /v1/queue.pause') ?? '',
    /Needs `manage:QUEUE`\. With `group` and `for`, it needs `work:QUEUE`\./,
  );
});

test('architecture.svg names only files that exist, and functions that they define', (t) => {
  const svg = readFileSync('docs/internals/architecture.svg', 'utf8');
  const findPaths = (text: string): readonly string[] => text.match(/[\w/-]+\.ts\b/g) ?? [];
  for (const path of findPaths(svg)) t.true(existsSync(path), path);
  const boxes = svg.match(/<g .*?<\/g>/gs) ?? [];
  t.true(boxes.length > 10, 'the boxes are found');
  for (const box of boxes) {
    const [name] = box.match(/(?<=class="name">)\w+/) ?? [];
    const [path = ''] = findPaths(box);
    const definition = new RegExp(`(function|class) ${name}\\b`);
    t.true(definition.test(readFileSync(path, 'utf8')), `${path} must define ${name}`);
  }
});

test('docs/api/commands.md lists every command with its options, and no others', (t) => {
  const commands = [...COMMANDS, ...REQUEST_COMMANDS, rawCommand('')];
  const sections = readSections('docs/api/commands.md');
  t.deepEqual(
    [...sections.keys()],
    commands.map(({ name }) => `raftmq ${name}`),
  );
  for (const { name, options } of commands) {
    const listed: string[] = sections.get(`raftmq ${name}`)?.match(/(?<=`--)[\w-]+/g) ?? [];
    const missing = Object.keys(options).filter((option) => !listed.includes(option));
    t.deepEqual(missing, [], name);
  }
});

test('docs/api/commands.md lists every input line of the shell', (t) => {
  const section = readSections('docs/api/commands.md').get('raftmq shell') ?? '';
  for (const command of SHELL_COMMANDS)
    t.true(section.includes(`\n  ${usage(command)}  `), command.name);
});
