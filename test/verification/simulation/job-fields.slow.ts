import test from 'ava';
import { checkEveryStep } from '../../sim/scenarios/models/queue-model-run.ts';

// job-fields.test.ts runs the first two seeds.
for (let seed = 3; seed <= 10; seed += 1) {
  test.serial(
    `every field of every job is that of the model after each step of seed ${seed}`,
    (t) => {
      t.notThrows(() => checkEveryStep(seed));
    },
  );
}
