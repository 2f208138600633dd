import test from 'ava';
import type { CoveragePoint } from '../../sim/coverage.ts';
import { EXPIRY_COVERAGE_POINTS } from '../../sim/expiry-coverage.ts';
import { queueSystem } from '../../sim/kv-system.ts';
import { QUEUE_COVERAGE_POINTS } from '../../sim/queue-coverage.ts';
import { runPlan, runSeed } from '../../sim/run-seed.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';

/** The workload is random, so a later seed supplies a situation that the first one lacks. */
const QUEUE_SEEDS = [6, 14];

/** workloads.test.ts asserts these. */
const MACHINE_POINTS: readonly CoveragePoint[] = ['longTimerFired', 'idempotencyKeyExpired'];
const QUEUE_SEED_POINTS: readonly CoveragePoint[] = [
  ...(Object.keys({ ...QUEUE_COVERAGE_POINTS, ...EXPIRY_COVERAGE_POINTS }) as CoveragePoint[]),
  ...([
    'publishesBatched',
    'keyedJobsDrained',
    'groupsDrained',
    'workersDeployed',
    'crashedDuringRetries',
  ] as const),
].filter((point) => !MACHINE_POINTS.includes(point));

test.serial(
  'seeds with queues really perform every operation, and everything in them expires',
  async (t) => {
    let missing = QUEUE_SEED_POINTS;
    for (const seed of QUEUE_SEEDS) {
      const { violation, coverage } = await runSeed(seed, { size: 1, troubleMs: 700 });
      t.is(violation, null);
      missing = missing.filter((point) => coverage[point] === 0);
      if (missing.length === 0) break;
    }
    t.deepEqual(missing, []);
  },
);

test('long delays end on time although clocks jumped apart during the faults', async (t) => {
  const actions = [1, 2].map((id) => ({
    at: 10,
    fault: 'jump' as const,
    whom: { id, leader: false },
    ms: (3 - id) * 7_200_000,
  }));
  const plan = quietPlan(3, { seed: 5, troubleMs: 100, actions, clients: { perConnection: 0 } });
  const { violation, coverage } = await runPlan(plan, queueSystem);
  t.is(violation, null);
  t.true(coverage.longDelayEnded > 0 && coverage.longBackoffEnded > 0);
});
