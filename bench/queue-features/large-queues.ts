/** Measures what a long backlog or history costs one node. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { median, round3 } from '../../lib/cli/bench/stats.ts';
import type { Client, Queue } from '../../lib/client/client.ts';
import { assert } from '../../lib/util/assert.ts';
import { readMemoryUsage } from '../memory-usage.ts';
import { fill, time } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { runRounds } from '../slices.ts';
import { printFigures, withOwnCluster } from './own-cluster.ts';

type State = 'ready' | 'completed';

const FEW_JOBS = 1000;
const PAGE_JOBS = 10;
const PAGES_PER_ROUND = 25;
const MIB = 1 << 20;

async function createBacklog(client: Client, name: string, count: number): Promise<Queue> {
  const queue = client.queue(name);
  await queue.configure({ maxBytes: 1024 * MIB, keepCompleted: { count } });
  await fill(queue, count, JOB_VALUE);
  return queue;
}

async function completeAll(queue: Queue): Promise<void> {
  await using _worker = queue.work(() => ({ status: 'sent' }), { concurrency: 1000 });
  await queue.idle();
  const { completed, published } = await queue.info();
  assert(completed === published, `the queue kept only ${completed} of ${published} jobs`);
}

async function readPage(queue: Queue, state: State, reverse: boolean): Promise<void> {
  let count = 0;
  for await (const _ of queue.list({ state, reverse, limit: PAGE_JOBS })) count += 1;
  assert(count === PAGE_JOBS, `a page had ${count} jobs instead of ${PAGE_JOBS}`);
}

/** Reads pages of a short and a long queue alternately. Each has a node, and so a database, of its own. */
export function measurePages(harness: Harness, jobs: number): Promise<void> {
  return withOwnCluster(harness, 'pages-few', 1, (few) =>
    withOwnCluster(harness, 'pages-many', 1, async (many) => {
      const queues = [
        await createBacklog(few.client, 'pages', FEW_JOBS),
        await createBacklog(many.client, 'pages', jobs),
      ];
      await comparePages(harness, queues, 'ready');
      for (const queue of queues) await completeAll(queue);
      await comparePages(harness, queues, 'completed');
    }),
  );
}

async function comparePages(
  harness: Harness,
  queues: readonly Queue[],
  state: State,
): Promise<void> {
  for (const page of ['first', 'last']) {
    const sample = () =>
      runRounds(queues, harness.options.rounds * PAGES_PER_ROUND, (queue) =>
        time(() => readPage(queue, state, page === 'last')),
      );
    await sample(); // Warms up the node that has done little work.
    const [few_ms = 0, many_ms = 0] = (await sample()).map((times) => round3(median(times)));
    printFigures(harness, 'pages', {
      state,
      page,
      few_ms,
      many_ms,
      ratio: round3(many_ms / few_ms),
    });
  }
}

/** Compares two new nodes, by the median of one sample in each round after their last write. */
export async function measureMemory(harness: Harness, jobs: number): Promise<void> {
  const { rounds, seconds } = harness.options;
  const measure = (state: State) =>
    withOwnCluster(harness, `memory-${state}`, 1, async ({ client, cluster }) => {
      const queue = await createBacklog(client, 'memory', jobs);
      if (state === 'completed') await completeAll(queue);
      const [samples = []] = await runRounds(cluster.addresses, rounds, async ({ id }) => {
        await sleep(seconds * 1000);
        return readMemoryUsage(cluster.pid(id));
      });
      return samples;
    });
  const sides = [await measure('ready'), await measure('completed')];
  for (const kind of ['anonymous', 'resident'] as const) {
    const [ready_mib = 0, completed_mib = 0] = sides.map((samples) =>
      Math.round(median(samples.map((it) => it[kind])) / MIB),
    );
    printFigures(harness, 'memory', {
      kind,
      ready_mib,
      completed_mib,
      ratio: round3(completed_mib / ready_mib),
    });
  }
}
