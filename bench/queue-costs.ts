import { setTimeout as sleep } from 'node:timers/promises';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { median, round3 } from '../lib/cli/bench/stats.ts';
import { type Client, connect, type Queue } from '../lib/client/client.ts';
import { assert } from '../lib/util/assert.ts';
import { readMemoryUsage } from './memory-usage.ts';
import { JOB_VALUE } from './queue-loads.ts';

export type CostContext = { readonly client: Client; readonly cluster: RaftmqCluster };
type Figures = Readonly<Record<string, number>>;

/** The measurements that concern only raftmq, by their names in `--loads`. */
export const QUEUE_COSTS: Readonly<Record<string, (context: CostContext) => Promise<Figures>>> = {
  latency: measureLatency,
  backlog: measureBacklog,
  idle: measureIdleWorkers,
  memory: measureMemory,
};

const SAMPLES = 300;
const MIB = 1 << 20;
const PATIENT = { timeoutMs: 120_000 };

export async function time(action: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await action();
  return performance.now() - startedAt;
}

/** Compares the time from a publish until an idle worker starts the job with that of a put. */
async function measureLatency({ client, cluster }: CostContext): Promise<Figures> {
  await using other = connect({ endpoints: cluster.addresses.map((node) => node.client) });
  const jobs = other.queue('latency').jobs();
  const [puts, starts]: [number[], number[]] = [[], []];
  for (let i = 0; i < SAMPLES; i += 1) {
    puts.push(await time(() => client.put('latency', JOB_VALUE)));
    const startedAt = performance.now();
    const published = client.queue('latency').publish(JOB_VALUE);
    const { value: job } = await jobs.next();
    starts.push(performance.now() - startedAt);
    await Promise.all([published, job?.ack()]);
  }
  const [put_ms, start_ms] = [round3(median(puts)), round3(median(starts))];
  return { put_ms, start_ms, ratio: round3(start_ms / put_ms) };
}

/** @param groupOf Returns the group of the job with a sequence number. */
export async function fill(
  queue: Queue,
  count: number,
  value: Buffer,
  groupOf?: (i: number) => string,
): Promise<void> {
  const batch = Math.min(count, 10_000, Math.ceil((8 * MIB) / value.length));
  for (let done = 0; done < count; done += batch) {
    const length = Math.min(batch, count - done);
    await Promise.all(
      Array.from({ length }, (_, i) =>
        queue.publish(value, { ...PATIENT, group: groupOf?.(done + i) }),
      ),
    );
  }
}

/** Compares `take`, `get` and `remove` with ten jobs in the queue and with a million. */
async function measureBacklog({ client }: CostContext): Promise<Figures> {
  const sides = [10, 1_000_000].map((count) => {
    const times = { take: [] as number[], get: [] as number[], remove: [] as number[] };
    return { count, queue: client.queue(`backlog-${count}`), times, lastId: 0 };
  });
  for (const side of sides) {
    await fill(side.queue, side.count - 1, JOB_VALUE);
    side.lastId = (await side.queue.publish(JOB_VALUE)).id;
  }
  await using lease = await client.lease(60_000);
  for (let i = 0; i < SAMPLES; i += 1) {
    for (const side of sides) {
      const { queue, times, count, lastId } = side;
      const args = { queue: queue.name, lease: lease.id };
      const startedAt = performance.now();
      const { claim, jobs } = await client.request('queue.take', args);
      times.take.push(performance.now() - startedAt);
      const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
      await client.request('queue.ack', { queue: queue.name, claim, ids });
      await queue.publish(JOB_VALUE);
      const newest = await queue.publish(JOB_VALUE);
      // In the long queue, each sample uses a job from another part of it.
      const id = count > SAMPLES ? lastId - i * Math.floor(count / SAMPLES / 2) : newest.id;
      times.get.push(await time(() => queue.get(id)));
      times.remove.push(
        await time(async () =>
          assert((await queue.remove([id])).removed === 1, 'a job was missing'),
        ),
      );
    }
  }
  for (const { queue } of sides) await queue.delete();
  const figures = (['take', 'get', 'remove'] as const).flatMap((op) =>
    sides.map(({ count, times }) => [`${op}_${count}_ms`, round3(median(times[op]))]),
  );
  return Object.fromEntries(figures);
}

/** Counts the log entries while a thousand workers wait. Each renews its lease every ten seconds. */
async function measureIdleWorkers({ client }: CostContext): Promise<Figures> {
  const [count, seconds] = [1000, 20];
  const workers = Array.from({ length: count }, () => client.queue('idle').work(() => {}));
  await sleep(5000);
  const before = await client.status();
  await sleep(seconds * 1000);
  const entries = (await client.status()).last - before.last;
  await Promise.all(workers.map((worker) => worker.close()));
  return { workers: count, seconds, renewals: (count * seconds) / 10, entries };
}

/** Reports the highest memory use of any node while a queue is filled to 1 GiB and drained. */
async function measureMemory({ client, cluster }: CostContext): Promise<Figures> {
  const peak = { resident: 0, anonymous: 0 };
  const sampler = setInterval(() => {
    for (const { id } of cluster.addresses) {
      const { resident, anonymous } = readMemoryUsage(cluster.pid(id));
      peak.resident = Math.max(peak.resident, resident);
      peak.anonymous = Math.max(peak.anonymous, anonymous);
    }
  }, 100).unref();
  // With its header, each value takes 1,000 bytes.
  const [queue, value, count] = [client.queue('memory'), Buffer.alloc(997), 1_073_741];
  const { term } = await client.status();
  await queue.configure({ maxBytes: 1024 * MIB });
  const fillMs = await time(() => fill(queue, count, value));
  const filled_mib = Math.round(peak.resident / MIB);
  const drainMs = await time(async () => {
    await using _worker = queue.work(() => {}, { concurrency: 1000 });
    while ((await queue.info(PATIENT)).bytes > 0) await sleep(200);
  });
  clearInterval(sampler);
  return {
    fill_s: Math.round(fillMs / 1000),
    drain_s: Math.round(drainMs / 1000),
    filled_mib,
    resident_mib: Math.round(peak.resident / MIB),
    anonymous_mib: Math.round(peak.anonymous / MIB),
    elections: (await client.status()).term - term,
  };
}
