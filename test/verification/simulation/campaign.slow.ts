import test from 'ava';
import type { CoveragePoint } from '../../../lib/sim/coverage.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { PlanChanges } from '../../../lib/sim/plan.ts';
import { runSeed } from '../../../lib/sim/run-seed.ts';

/** A shortened fault phase, because this file runs many seeds. */
const SHORT: PlanChanges = { troubleMs: 700 };
const FIRST_SEED = 5029;
const SEEDS = 16;

/** Situations that random runs must reach often, and not just once in a long campaign. */
const COMMON_POINTS: readonly CoveragePoint[] = [
  'flushOverlapped',
  'snapshotOverlapped',
  'sessionReordered',
  'quorumRead',
  'watchReread',
  'machineCalled',
];

const injected = new Set<string>();
const reached: CoveragePoint[] = [];

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
  test.serial(`seed ${seed} runs without a violation`, async (t) => {
    const { violation, tally, faults, coverage } = await runSeed(seed, SHORT);
    t.is(violation, null);
    t.true(tally.elections > 0);
    for (const name of FAULT_NAMES) if (faults[name] > 0) injected.add(name);
    reached.push(...COMMON_POINTS.filter((point) => coverage[point] > 0));
  });
}

test.serial('nearly all kinds of fault take effect in the sampled seeds', (t) => {
  t.true(injected.size > 0.8 * FAULT_NAMES.length, `only ${[...injected]}`);
});

test.serial('each common situation occurs in at least two of the sampled seeds', (t) => {
  const isRare = (point: CoveragePoint): boolean =>
    reached.filter((other) => other === point).length < 2;
  t.deepEqual(COMMON_POINTS.filter(isRare), []);
});
