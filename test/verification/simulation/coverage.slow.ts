/** Runs what `raftmq simulate --seeds 20` runs, with one test for each run. */
import test from 'ava';
import { Campaign } from '../../../lib/sim/campaign.ts';
import { COVERAGE_POINT_NAMES } from '../../../lib/sim/coverage.ts';
import { getScenariosOfSeed } from '../../../lib/sim/scenarios/catalog.ts';

const SEEDS = 20;
const campaign = new Campaign();

for (let seed = 1; seed <= SEEDS; seed += 1) {
  test.serial(`the random run of seed ${seed} has no violation`, async (t) => {
    const failed = await campaign.run({ firstSeed: seed, seeds: 1, shrinkSeconds: 0 });
    t.is(failed?.original.violation, undefined);
  });

  for (const scenario of getScenariosOfSeed(seed)) {
    test.serial(`seed ${seed}, scenario ${scenario.name}: ${scenario.title}`, async (t) => {
      const before = { ...campaign.coverage };
      t.is((await campaign.runScenarios([scenario], seed, false))?.violation, undefined);
      t.deepEqual(
        scenario.reaches.filter((point) => campaign.coverage[point] === before[point]),
        [],
      );
    });
  }
}

test.serial('twenty seeds reach every coverage point', (t) => {
  t.deepEqual(
    COVERAGE_POINT_NAMES.filter((point) => campaign.coverage[point] === 0),
    [],
  );
});
