/** Runs what `raftmq simulate --seeds 20` runs, with one test for each run. */
import test from 'ava';
import { getScenariosOfSeed } from '../../../lib/scenarios/catalog.ts';
import { Campaign } from '../../../lib/sim/campaign.ts';
import { COVERAGE_POINT_NAMES, type CoveragePoint } from '../../../lib/sim/coverage.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { RunResult } from '../../../lib/sim/run-seed.ts';

const SEEDS = 20;
/** Situations that random runs must reach often, and not just once in a long campaign. */
const COMMON_POINTS: readonly CoveragePoint[] = [
  'flushOverlapped',
  'snapshotOverlapped',
  'sessionReordered',
  'quorumRead',
  'watchReread',
  'machineCalled',
];

const campaign = new Campaign();
const reached: CoveragePoint[] = [];

for (let seed = 1; seed <= SEEDS; seed += 1) {
  test.serial(`the random run of seed ${seed} has no violation`, async (t) => {
    const runs: RunResult[] = [];
    const options = { firstSeed: seed, seeds: 1, shrinkSeconds: 0 };
    const failed = await campaign.run(options, (result) => runs.push(result));
    t.is(failed?.original.violation, undefined);
    // A second run is the one on small disks.
    const { tally, coverage } = runs[0] as RunResult;
    t.true(tally.elections > 0);
    reached.push(...COMMON_POINTS.filter((point) => coverage[point] > 0));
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

test.serial('nearly all kinds of fault take effect in the random runs', (t) => {
  const injected = FAULT_NAMES.filter((name) => campaign.faults[name] > 0);
  t.true(injected.length > 0.8 * FAULT_NAMES.length, `only ${injected}`);
});

test.serial('each common situation occurs in at least two of the random runs', (t) => {
  const isRare = (point: CoveragePoint): boolean =>
    reached.filter((other) => other === point).length < 2;
  t.deepEqual(COMMON_POINTS.filter(isRare), []);
});
