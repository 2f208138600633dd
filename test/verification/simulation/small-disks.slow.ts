import test from 'ava';
import { SPACE_SCENARIOS } from '../../../lib/sim/scenarios/scripted/space.ts';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';

for (const [title, run] of Object.entries(SPACE_SCENARIOS)) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}

for (let seed = 1; seed <= 10; seed += 1) {
  test.serial(`seed ${seed} runs on small disks without a violation`, async (t) => {
    t.is((await runOnSmallDisks(seed)).violation, null);
  });
}
