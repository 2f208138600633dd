import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { extractCoverage, STAGES, type StageReport } from './parts.ts';

const PROJECT = fileURLToPath(new URL('../../../..', import.meta.url));
/** Takes far longer than a moment; and the program of another part. */
const LEFT_OUT = ['planted bugs', 'the same twice'];

for (const { name, argv, covered } of STAGES.filter((stage) => !LEFT_OUT.includes(stage.name))) {
  test.serial(`${name}: a moment of it holds, and reports what it has covered`, async (t) => {
    const run = promisify(execFile);
    const { stdout } = await run(process.execPath, argv(1), { cwd: PROJECT });
    const report = JSON.parse(stdout) as StageReport;
    for (const figure of covered) t.true(figure in report, figure);
  });
}

test('the shares of all parts are all the time there is', (t) => {
  const all = STAGES.reduce((sum, { share }) => sum + share, 0);
  t.true(Math.abs(all - 1) < 1e-9, `${all}`);
});

test('of a part that broke off its last words are told', (t) => {
  for (const stage of STAGES)
    t.deepEqual(extractCoverage(stage, { output: 'oh' }), { output: 'oh' });
});
