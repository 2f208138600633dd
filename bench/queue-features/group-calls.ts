/** Measures the calls for one group in a short and in a long queue. Each has a node of its own. */
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { median, round3 } from '../../lib/cli/bench/stats.ts';
import type { Client, Queue } from '../../lib/client/client.ts';
import { assert } from '../../lib/util/assert.ts';
import { fill, time } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { runRounds } from '../slices.ts';
import { printFigures, withOwnCluster } from './own-cluster.ts';

const FEW_JOBS = 1000;
const SAMPLES_PER_ROUND = 10;
const TAKEN_JOBS_MAX = 1000;
/** Its name sorts into the middle of the other groups. It has `PROBE_JOBS` jobs before and after each call. */
const PROBE = 'tenant-5x';
const PROBE_JOBS = 3;

type Side = { readonly client: Client; readonly lease: number; readonly jobs: number };
/** `large` is the group that reads and pauses name. The calls that remove or retry jobs name the probe. */
type Target = Side & { readonly queue: Queue; readonly large: string };

/** Each returns the time of its call, without that of its preparation. */
const CALLS: Readonly<Record<string, (target: Target) => Promise<number>>> = {
  groups: ({ client, queue }) =>
    time(() => client.request('queue.groups', { queue: queue.name, limit: 100 })),
  prefix: ({ queue }) => timeListing(queue.groups({ prefix: PROBE }), 1),
  info: ({ queue, large: group }) => time(() => queue.info({ group })),
  list: ({ queue, large: group }) =>
    timeListing(queue.list({ group, limit: PROBE_JOBS }), PROBE_JOBS),
  async pause({ queue, large: group }) {
    const ms = await time(() => queue.pause({ group }));
    await queue.resume({ group });
    return ms;
  },
  async resume({ queue, large: group }) {
    await queue.pause({ group });
    return time(() => queue.resume({ group }));
  },
  async purge({ queue }) {
    const ms = await time(async () => expect((await queue.purge({ group: PROBE })).purged));
    await publishProbe(queue);
    return ms;
  },
  async 'list-dead'(target) {
    const { queue } = target;
    await failJobs(target, PROBE_JOBS, 1);
    const ms = await timeListing(queue.list({ group: PROBE, state: 'dead' }), PROBE_JOBS);
    await queue.retryDead({ group: PROBE });
    return ms;
  },
  async retryDead(target) {
    await failJobs(target, PROBE_JOBS, 1);
    return time(async () => expect((await target.queue.retryDead({ group: PROBE })).retried));
  },
};

/** Fills the long queue with groups of one job, then makes those dead letters, and then fills another with one group. */
export function measureGroupCalls(harness: Harness, jobs: number): Promise<void> {
  return withOwnCluster(harness, 'calls-few', 1, (few) =>
    withOwnCluster(harness, 'calls-many', 1, async (many) => {
      const sides = [await openSide(few.client, FEW_JOBS), await openSide(many.client, jobs)];
      const ofGroups = await createTargets(sides, 'groups', PROBE, (i) => `tenant-${i}`);
      await compareCalls(harness, 'groups', ofGroups);
      for (const target of ofGroups) {
        await target.queue.purge({ group: PROBE });
        await failJobs(target, target.jobs, TAKEN_JOBS_MAX);
        await publishProbe(target.queue);
      }
      await compareCalls(harness, 'dead', ofGroups);
      await compareCalls(
        harness,
        'jobs',
        await createTargets(sides, 'jobs', 'large', () => 'large'),
      );
    }),
  );
}

async function openSide(client: Client, jobs: number): Promise<Side> {
  const { lease } = await client.request('lease.grant', { ttl: 3_600_000 });
  return { client, jobs, lease: Number(lease) };
}

async function createTargets(
  sides: readonly Side[],
  name: string,
  large: string,
  groupOf: (i: number) => string,
): Promise<readonly Target[]> {
  const targets = sides.map((side) => ({ ...side, queue: side.client.queue(name), large }));
  for (const { queue, jobs } of targets) {
    await queue.configure({ maxBytes: 2 ** 30 });
    await fill(queue, jobs, JOB_VALUE, groupOf);
    await publishProbe(queue);
  }
  return targets;
}

/** The priority lets a take find these jobs first. */
async function publishProbe(queue: Queue): Promise<void> {
  const options = { group: PROBE, priority: 9 };
  await Promise.all(Array.from({ length: PROBE_JOBS }, () => queue.publish(JOB_VALUE, options)));
}

async function failJobs(
  { client, lease, queue }: Target,
  count: number,
  limit: number,
): Promise<void> {
  for (let failed = 0; failed < count;) {
    const { claim, jobs } = await client.request('queue.take', { queue: queue.name, lease, limit });
    const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
    await client.request('queue.release', { queue: queue.name, claim, ids, as: 'dead' });
    failed += ids.length;
  }
}

async function compareCalls(
  harness: Harness,
  shape: string,
  targets: readonly Target[],
): Promise<void> {
  for (const [call, measure] of Object.entries(CALLS)) {
    const sample = () => runRounds(targets, harness.options.rounds * SAMPLES_PER_ROUND, measure);
    await sample(); // Warms up the node that has done little work.
    const [few_ms = 0, many_ms = 0] = (await sample()).map((times) => round3(median(times)));
    printFigures(harness, 'group-calls', {
      shape,
      call,
      few_ms,
      many_ms,
      ratio: round3(many_ms / few_ms),
    });
  }
}

function timeListing(items: AsyncIterable<unknown>, count: number): Promise<number> {
  return time(async () => expect((await Array.fromAsync(items)).length, count));
}

function expect(actual: number, expected: number = PROBE_JOBS): void {
  assert(actual === expected, `a call found ${actual} jobs or groups instead of ${expected}`);
}
