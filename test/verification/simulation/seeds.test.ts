import test from 'ava';
import { runSeed } from '../../sim/run-seed.ts';

/** A sample of cheap seeds. coverage.slow.ts runs enough of them to cover most kinds of fault. */
const SEEDS = [5033, 5034];

for (const seed of SEEDS) {
  test.serial(`seed ${seed} runs without a violation`, async (t) => {
    const { violation, tally } = await runSeed(seed, { troubleMs: 700 });
    t.is(violation, null);
    t.true(tally.elections > 0);
  });
}
