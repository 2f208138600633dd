import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { extractCoverage, STAGES, type StageReport } from './parts.ts';

const PROJECT = fileURLToPath(new URL('../../../..', import.meta.url));
/**
 * Mutation testing takes too long, and the determinism stage runs the same program as the
 * simulation.
 */
const SKIPPED = ['mutation testing', 'determinism'];
/** The flags that shorten a stage. The simulation would otherwise finish a whole seed with its scenarios. */
const SHORTENING: Readonly<Record<string, readonly string[]>> = {
  simulation: ['--seeds', '1', '--nodes', '1', '--faults', 'none', '--trouble', '100'],
};

for (const { name, argv, covered } of STAGES.filter((stage) => !SKIPPED.includes(stage.name))) {
  test.serial(`a short run of the ${name} stage passes and reports its coverage`, async (t) => {
    const run = promisify(execFile);
    const args = [...argv(1), ...(SHORTENING[name] ?? [])];
    const { stdout } = await run(process.execPath, args, { cwd: PROJECT });
    const report = JSON.parse(stdout) as StageReport;
    for (const field of covered) t.true(field in report, field);
  });
}

test('the time shares of all stages add up to one', (t) => {
  const total = STAGES.reduce((sum, { share }) => sum + share, 0);
  t.true(Math.abs(total - 1) < 1e-9, `${total}`);
});

test('the raw output of a stage is reported if it is not JSON', (t) => {
  for (const stage of STAGES)
    t.deepEqual(extractCoverage(stage, { output: 'oh' }), { output: 'oh' });
});
