import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

test('the example tests of a queue pass, and print no warning', async (t) => {
  const cwd = temporaryDirectory(t);
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(resolve('.'), join(cwd, 'node_modules/raftmq'), 'junction');
  copyFileSync('examples/queue-tests.mjs', join(cwd, 'queue-tests.mjs'));
  const args = ['--test-reporter', 'tap', 'queue-tests.mjs'];
  const run = promisify(execFile)(process.execPath, args, { cwd, timeout: 120_000 });
  const { stdout, stderr } = await run;
  t.regex(stdout, /^# pass 4\n# fail 0$/m);
  t.is(stderr, '');
});
