import test from 'ava';
import { queueSystem } from '../../sim/kv-system.ts';
import { runPlan } from '../../sim/run-seed.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';

test('workers finish every job of a queue, although they pause, close and crash', async (t) => {
  const clients = { perConnection: 0, hasLeaseReads: true };
  const missing = new Set(['takeWoken', 'jobRedelivered', 'jobLost', 'deadLetterRetried'] as const);
  // The workload is random, so one seed may lack a situation.
  for (const seed of [1, 2]) {
    const plan = quietPlan(1, { seed, troubleMs: 6000, clients });
    const { violation, coverage } = await runPlan(plan, queueSystem);
    t.is(violation, null);
    for (const point of missing) if (coverage[point] > 0) missing.delete(point);
  }
  t.deepEqual([...missing], []);
});
