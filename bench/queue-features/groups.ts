/** Measures what the backlog of one group costs the others, and what many groups cost a node. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { median, round3 } from '../../lib/cli/bench/stats.ts';
import type { Queue } from '../../lib/client/client.ts';
import { assert } from '../../lib/util/assert.ts';
import { readMemoryUsage } from '../memory-usage.ts';
import { type CostContext, fill, time } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { runRounds } from '../slices.ts';
import { printFigures, withOwnCluster } from './own-cluster.ts';

const MIB = 1 << 20;
const SAMPLES_PER_ROUND = 25;
/** The time that each job of the tenant with the backlog takes, and about the time between two samples. */
const JOB_MS = 10;

/** Compares the time from a publish until its handler starts, in an empty queue and behind another group's backlog. */
export function measureTenants(harness: Harness, jobs: number): Promise<void> {
  return withOwnCluster(harness, 'tenants', 3, async ({ client }) => {
    const queues = [client.queue('empty'), client.queue('backlog')] as const;
    await fill(queues[1], jobs, JOB_VALUE, () => 'large');
    const sample = () => runRounds(queues, harness.options.rounds, measureDelay);
    await sample(); // Warms up the nodes.
    const [empty_ms = 0, backlog_ms = 0] = (await sample()).map((it) => round3(median(it)));
    assert((await queues[1].info()).held > 0, 'the backlog ended during the measurement');
    printFigures(harness, 'tenants', {
      empty_ms,
      backlog_ms,
      ratio: round3(backlog_ms / empty_ms),
    });
  });
}

async function measureDelay(queue: Queue): Promise<number> {
  let onStarted = (): void => {};
  await using _worker = queue.work(
    ({ group }) => (group === 'large' ? sleep(JOB_MS) : onStarted()),
    { concurrency: 8 },
  );
  const runJob = (): Promise<void> =>
    new Promise((resolve, reject) => {
      onStarted = resolve;
      queue.publish(JOB_VALUE, { group: 'small' }).catch(reject);
    });
  const delays: number[] = [];
  for (let i = 0; i < SAMPLES_PER_ROUND; i += 1) {
    // The pauses differ, so that the samples do not fall into step with the other tenant's jobs.
    await sleep(JOB_MS + (i % JOB_MS));
    delays.push(await time(runJob));
  }
  return median(delays);
}

/** Compares a node that has plain jobs with one that has as many groups of one job each. */
export function measureManyGroups(harness: Harness, jobs: number): Promise<void> {
  return withOwnCluster(harness, 'no-groups', 1, (plain) =>
    withOwnCluster(harness, 'many-groups', 1, async (grouped) => {
      for (const { client } of [plain, grouped])
        await client.queue('jobs').configure({ maxBytes: 1024 * MIB });
      await fill(plain.client.queue('jobs'), jobs, JOB_VALUE);
      await fill(grouped.client.queue('jobs'), jobs, JOB_VALUE, (i) => `tenant-${i}`);
      await compareMemory(harness, [plain, grouped]);
      await compareTakes(harness, [plain, grouped]);
    }),
  );
}

async function compareMemory(harness: Harness, sides: readonly CostContext[]): Promise<void> {
  const { rounds, seconds } = harness.options;
  const samples = await runRounds(sides, rounds, async ({ cluster }) => {
    await sleep(seconds * 500);
    return readMemoryUsage(cluster.pid(1));
  });
  for (const kind of ['anonymous', 'resident'] as const) {
    const [plain_mib = 0, groups_mib = 0] = samples.map((side) =>
      Math.round(median(side.map((it) => it[kind])) / MIB),
    );
    printFigures(harness, 'many-groups', {
      kind,
      plain_mib,
      groups_mib,
      ratio: round3(groups_mib / plain_mib),
    });
  }
}

async function compareTakes(harness: Harness, sides: readonly CostContext[]): Promise<void> {
  const takers = await Promise.all(
    sides.map(async ({ client }) => ({ client, lease: await client.lease(60_000) })),
  );
  const samples = await runRounds(
    takers,
    harness.options.rounds * SAMPLES_PER_ROUND,
    async ({ client, lease }) => {
      const startedAt = performance.now();
      const { claim, jobs } = await client.request('queue.take', {
        queue: 'jobs',
        lease: lease.id,
      });
      const take = performance.now() - startedAt;
      const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
      return {
        take,
        ack: await time(() => client.request('queue.ack', { queue: 'jobs', claim, ids })),
      };
    },
  );
  for (const kind of ['take', 'ack'] as const) {
    const [plain_ms = 0, groups_ms = 0] = samples.map((side) =>
      round3(median(side.map((it) => it[kind]))),
    );
    printFigures(harness, 'many-groups', {
      kind,
      plain_ms,
      groups_ms,
      ratio: round3(groups_ms / plain_ms),
    });
  }
}
