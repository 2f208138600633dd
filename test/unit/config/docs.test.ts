import { existsSync, readFileSync } from 'node:fs';
import test from 'ava';
import { describeSettings } from '../../../config/descriptions.ts';
import { usage } from '../../../lib/cli/request-parser.ts';
import { SHELL_COMMANDS } from '../../../lib/cli/shell/syntax.ts';
import { Client } from '../../../lib/client/client.ts';
import { LOG_EVENTS } from '../../../lib/util/log-messages.ts';

/** Returns the names that a piece of Markdown formats as code. */
function findCode(markdown: string): readonly string[] {
  return markdown.match(/(?<=`)[\w.-]+(?=`)/g) ?? [];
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

test('docs/logging.md gives the meaning of every log event, and lists no others', (t) => {
  const explained = readFileSync('docs/logging.md', 'utf8')
    .split('\n')
    .map((line) => line.split('|'))
    .flatMap(([, events = '', , , meaning = '']) => (meaning.trim() ? findCode(events) : []));
  t.deepEqual(explained.sort(), LOG_EVENTS.toSorted());
});

test('docs/library.md lists every method of the client', (t) => {
  const [, rest = ''] = readFileSync('docs/library.md', 'utf8').split('| Methods | Purpose |');
  const [table = ''] = rest.split('\n\n');
  const listed = table.split('\n').flatMap((row) => findCode(row.split('|')[1] ?? ''));
  t.deepEqual(
    [...listed, 'constructor'].sort(),
    Object.getOwnPropertyNames(Client.prototype).sort(),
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

test('docs/commands.md lists every command of the client and the shell', (t) => {
  const lines = readFileSync('docs/commands.md', 'utf8').split('\n');
  for (const command of SHELL_COMMANDS) {
    const synopsis = `    ${usage(command)}`;
    const isListed = lines.some((line) => `${line}  `.startsWith(`${synopsis}  `));
    t.true(isListed, `docs/commands.md is missing: ${synopsis.padEnd(36)} ${command.help}`);
  }
});
