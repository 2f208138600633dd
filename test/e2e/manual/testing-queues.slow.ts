import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/testing-queues.md';

test('the tests on the page about testing queues pass, and print no warning', async (t) => {
  const blocks = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8'));
  const cwd = temporaryDirectory(t);
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(resolve('.'), join(cwd, 'node_modules/raftmq'), 'junction');
  writeFileSync(join(cwd, 'page.mjs'), blocks.map(({ code }) => code).join('\n'));
  const args = ['--test-reporter', 'tap', 'page.mjs'];
  const run = promisify(execFile)(process.execPath, args, { cwd, timeout: 120_000 });
  const { stdout, stderr } = await run;
  t.regex(stdout, /^# pass 4\n# fail 0$/m);
  t.is(stderr, '');
});
