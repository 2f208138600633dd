import test from 'ava';
import { getFullResult } from '../../sim/run-seed.ts';
import { SPACE_SCENARIOS } from '../../sim/scenarios/scripted/space.ts';
import { runOnSmallDisks } from '../../sim/small-disks/run.ts';

for (const [title, run] of Object.entries(SPACE_SCENARIOS)) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}

for (const seed of [3, 4, 7]) {
  test.serial(`seed ${seed} runs on small disks without a violation`, async (t) => {
    t.is((await runOnSmallDisks(seed)).violation, null);
  });
}

test.serial('a run does not depend on the paths in stack traces', async (t) => {
  const { hash, violation } = getFullResult(await runOnSmallDisks(8));
  t.is(violation, null);
  const { stackTraceLimit } = Error;
  t.teardown(() => void Object.assign(Error, { stackTraceLimit }));
  Error.stackTraceLimit = 0;
  t.is(getFullResult(await runOnSmallDisks(8)).hash, hash);
});
