import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { extractCoverage, STAGES, type StageReport } from './parts.ts';

const PROJECT = fileURLToPath(new URL('../../../..', import.meta.url));
/** Takes far longer than a moment; and the program of another part. */
const LEFT_OUT = ['mutation testing', 'determinism'];

for (const { name, argv, covered } of STAGES.filter((stage) => !LEFT_OUT.includes(stage.name))) {
  test.serial(`a short run of the ${name} stage passes and reports its coverage`, async (t) => {
    const run = promisify(execFile);
    const { stdout } = await run(process.execPath, argv(1), { cwd: PROJECT });
    const report = JSON.parse(stdout) as StageReport;
    for (const figure of covered) t.true(figure in report, figure);
  });
}

test('the time shares of all stages add up to one', (t) => {
  const all = STAGES.reduce((sum, { share }) => sum + share, 0);
  t.true(Math.abs(all - 1) < 1e-9, `${all}`);
});

test('the raw output of a stage is reported if it is not JSON', (t) => {
  for (const stage of STAGES)
    t.deepEqual(extractCoverage(stage, { output: 'oh' }), { output: 'oh' });
});
