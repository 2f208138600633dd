import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { coveredBy, PARTS, type Report } from './parts.ts';

const PROJECT = fileURLToPath(new URL('../../../..', import.meta.url));
/** Takes far longer than a moment; and the program of another part. */
const LEFT_OUT = ['planted bugs', 'the same twice'];

for (const { name, argv, covered } of PARTS.filter((part) => !LEFT_OUT.includes(part.name))) {
  test.serial(`${name}: a moment of it holds, and reports what it has covered`, async (t) => {
    const run = promisify(execFile);
    const { stdout } = await run(process.execPath, argv(1), { cwd: PROJECT });
    const report = JSON.parse(stdout) as Report;
    for (const figure of covered) t.true(figure in report, figure);
  });
}

test('the shares of all parts are all the time there is', (t) => {
  const all = PARTS.reduce((sum, { share }) => sum + share, 0);
  t.true(Math.abs(all - 1) < 1e-9, `${all}`);
});

test('of a part that broke off its last words are told', (t) => {
  for (const part of PARTS) t.deepEqual(coveredBy(part, { output: 'oh' }), { output: 'oh' });
});
