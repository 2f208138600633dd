import test from 'ava';
import type { CoveragePoint } from '../../sim/coverage.ts';
import { EXPIRY_COVERAGE_POINTS } from '../../sim/expiry-coverage.ts';
import { queueSystem } from '../../sim/kv-system.ts';
import { QUEUE_COVERAGE_POINTS } from '../../sim/queue-coverage.ts';
import { runPlan, runSeed } from '../../sim/run-seed.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';

const QUEUE_SEED = 6;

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
