/** Scenarios for the workers of a queue that has a limit. They check waiting, which the model does not cover. */

import type { Queue } from '../../../../lib/client/client.ts';
import { sleep } from '../../../../lib/client/time/clock.ts';
import type { NodeId } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

type Start = { readonly node: NodeId; readonly atMs: number };

const JOBS = 12;
const DEADLINE_MS = 60_000;
/** The time by which one delivery can take longer than another to reach its worker. */
const JITTER_MS = 30;

/** Starts a worker on each node, and publishes jobs once all of them are waiting. */
async function startWorkers(
  cluster: ScriptedCluster,
  settings: Parameters<Queue['configure']>[0],
  jobMs = 0,
): Promise<readonly Start[]> {
  const queue = startApplication(cluster).client.queue('q');
  await cluster.complete(queue.configure(settings));
  const starts: Start[] = [];
  for (const node of cluster.ids) {
    const endpoints = [createMember(node).client];
    const { client, process } = startApplication(cluster, node, { endpoints, follow: false });
    const handler = (): Promise<void> => {
      starts.push({ node, atMs: cluster.now });
      return sleep(process.host.clock, jobMs);
    };
    client.queue('q').work(handler, { concurrency: 4, prefetch: 10, onError() {} });
  }
  await cluster.run(500);
  await cluster.complete(Promise.all(Array.from({ length: JOBS }, (_, i) => queue.publish(i))));
  return starts;
}

function waitForStarts(
  cluster: ScriptedCluster,
  starts: readonly Start[],
  count: number,
): Promise<void> {
  return cluster.waitFor(() => starts.length >= count, `${count} jobs start`, DEADLINE_MS);
}

function expectGaps(starts: readonly Start[], minMs: number, maxMs: number): void {
  const gaps = starts.slice(1).map(({ atMs }, i) => Math.round(atMs - Number(starts[i]?.atMs)));
  expect(
    gaps.every((ms) => ms >= minMs && ms <= maxMs),
    `jobs start ${minMs} to ${maxMs} ms apart, not ${gaps}`,
  );
}

/** Checks that the workers of all nodes get jobs, one in each `gapMs`, and that no take is wasted. */
async function shareLimit(
  seed: number,
  limit: 'rateLimit' | 'maxRunning',
  gapMs: number,
): Promise<void> {
  const { cluster } = await startCluster(3, seed);
  const starts = await (limit === 'rateLimit'
    ? startWorkers(cluster, { rateLimit: { count: 1, periodMs: gapMs } })
    : startWorkers(cluster, { maxRunning: 1 }, gapMs));
  await waitForStarts(cluster, starts, JOBS);
  expectGaps(starts, gapMs - JITTER_MS, gapMs + 2 * JITTER_MS);
  const shares = cluster.ids.map((id) => starts.filter(({ node }) => node === id).length);
  expect(
    Math.min(...shares) >= JOBS / 4,
    `each worker gets at least a quarter of the jobs, not ${shares}`,
  );
  const requests = cluster.sim.committed.map(({ ask }) => ask as KvRequest | null);
  const takes = requests.filter((request) => request?.op === 'queue.take');
  expectEqual(takes.length, JOBS, 'the number of takes in the log');
  cluster.checkHistory();
}

async function keepPeriod(seed: number): Promise<void> {
  const { cluster, leader } = await startCluster(3, seed);
  const periodMs = 4000;
  const starts = await startWorkers(cluster, { rateLimit: { count: 1, periodMs } });
  for (const [i, nodes] of [[leader], cluster.ids].entries()) {
    await waitForStarts(cluster, starts, i + 1);
    await cluster.run(200);
    cluster.crash(...nodes);
    await cluster.run(500);
    cluster.start(...nodes);
  }
  await waitForStarts(cluster, starts, 3);
  expectGaps(starts, periodMs - JITTER_MS, periodMs * 1.5);
  cluster.checkHistory();
}

export const QUEUE_LIMIT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'the workers of all nodes share a rate limit with a short period': (seed) =>
    shareLimit(seed, 'rateLimit', 60),
  'the workers of all nodes share a rate limit with a long period': (seed) =>
    shareLimit(seed, 'rateLimit', 1200),
  'the workers of all nodes share maxRunning': (seed) => shareLimit(seed, 'maxRunning', 400),
  'neither a failover nor a restart resets the period of a rate limit': keepPeriod,
};
