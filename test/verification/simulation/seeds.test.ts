import test from 'ava';
import type { CoveragePoint } from '../../../lib/sim/coverage.ts';
import { EXPIRY_COVERAGE_POINTS } from '../../../lib/sim/expiry-coverage.ts';
import { QUEUE_COVERAGE_POINTS } from '../../../lib/sim/queue-coverage.ts';
import { runSeed } from '../../../lib/sim/run-seed.ts';

/** A sample of cheap seeds. campaign.slow.ts runs enough of them to cover most kinds of fault. */
const SEEDS = [5033, 5034];
const QUEUE_SEED = 3;

/** workloads.test.ts asserts these. */
const MACHINE_POINTS: readonly CoveragePoint[] = ['longTimerFired', 'idempotencyKeyExpired'];
const QUEUE_SEED_POINTS: readonly CoveragePoint[] = [
  ...(Object.keys({ ...QUEUE_COVERAGE_POINTS, ...EXPIRY_COVERAGE_POINTS }) as CoveragePoint[]),
  ...(['publishesBatched', 'keyedJobsDrained', 'workersDeployed', 'crashedDuringRetries'] as const),
].filter((point) => !MACHINE_POINTS.includes(point));

for (const seed of SEEDS) {
  test.serial(`seed ${seed} runs without a violation`, async (t) => {
    const { violation, tally } = await runSeed(seed, { troubleMs: 700 });
    t.is(violation, null);
    t.true(tally.elections > 0);
  });
}

test.serial(
  'a seed with queues really performs every operation, and everything in it expires',
  async (t) => {
    const { violation, coverage } = await runSeed(QUEUE_SEED, { size: 1, troubleMs: 700 });
    t.is(violation, null);
    t.deepEqual(
      QUEUE_SEED_POINTS.filter((point) => coverage[point] === 0),
      [],
    );
  },
);
