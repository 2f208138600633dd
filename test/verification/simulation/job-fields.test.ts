import test from 'ava';
import { checkEveryStep } from '../../sim/scenarios/models/queue-model-run.ts';

for (let seed = 1; seed <= 2; seed += 1) {
  test.serial(
    `every field of every job is that of the model after each step of seed ${seed}`,
    (t) => {
      t.notThrows(() => checkEveryStep(seed));
    },
  );
}
