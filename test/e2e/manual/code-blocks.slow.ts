import { readdirSync, readFileSync } from 'node:fs';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { type CodeBlock, findCodeBlocks, findTypeErrors } from './code-blocks.ts';

const PAGES = [
  'README.md',
  'examples/README.md',
  ...['docs', 'docs/internals'].flatMap((folder) =>
    readdirSync(folder).flatMap((name) => (name.endsWith('.md') ? `${folder}/${name}` : [])),
  ),
];

/** Another test runs the JavaScript programs of these pages. */
const EXECUTED_PAGES = [
  'README.md',
  'docs/http-gateway.md',
  'docs/state-machines.md',
  'docs/tutorial.md',
];

function isChecked({ page, language, code }: CodeBlock): boolean {
  if (language === 'js' && EXECUTED_PAGES.includes(page)) return false;
  // The package check compiles this worker, after it has generated the types.
  if (code.includes("from 'openapi-fetch'")) return false;
  // The example of a mutant imports the source code, not the package.
  return !(page === 'docs/internals/testing.md' && code.includes('replace(() => import('));
}

test('the code blocks of the manual compile against the public entry points', async (t) => {
  const blocks = PAGES.flatMap((page) => findCodeBlocks(page, readFileSync(page, 'utf8')));
  t.true(blocks.length > 20, 'the blocks are found');
  t.deepEqual(
    await findTypeErrors(temporaryDirectory(t), blocks.filter(isChecked)),
    [],
    'correct these blocks, or add the names that they assume to test/e2e/manual/context.ts',
  );
});

test('a mistake in a code block is reported with its page and line', async (t) => {
  const markdown = [
    '# Title',
    '```ts',
    "await client.put('a', 1);",
    "await client.put('a', 1, { ttl: 5 });",
    '```',
    '```js',
    "import { runCluster } from 'raftmq/node';",
    '```',
  ].join('\n');
  const errors = await findTypeErrors(temporaryDirectory(t), findCodeBlocks('page.md', markdown));
  t.is(errors.length, 2, errors.join('\n'));
  t.regex(errors[0] ?? '', /^page\.md:4: .*'ttl'/);
  t.regex(errors[1] ?? '', /^page\.md:7: .*'runCluster'/);
});
