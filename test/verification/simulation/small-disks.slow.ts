import test from 'ava';
import { SPACE_SCENARIOS } from '../../../lib/scenarios/scripted/space.ts';
import { getResult } from '../../../lib/sim/run-seed.ts';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';

for (const [title, run] of Object.entries(SPACE_SCENARIOS)) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}

for (let seed = 1; seed <= 10; seed += 1) {
  test.serial(`seed ${seed} runs on small disks without a violation`, async (t) => {
    t.is((await runOnSmallDisks(seed)).violation, null);
  });
}

test.serial('a run does not depend on the paths in stack traces', async (t) => {
  const { hash } = getResult(await runOnSmallDisks(8));
  const { stackTraceLimit } = Error;
  t.teardown(() => void Object.assign(Error, { stackTraceLimit }));
  Error.stackTraceLimit = 0;
  t.is(getResult(await runOnSmallDisks(8)).hash, hash);
});
