/** An application for `compareBesideWaiting`. Its queue has groups that wait, and its load publishes to others. */
import { assert } from '../../lib/util/assert.ts';
import { startNode } from '../../streams/index.ts';
import { listProcesses } from '../applications.ts';
import { useGeneratedSecret } from '../generated-secret.ts';
import type { HostSlice } from '../host-process.ts';
import { fill } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { runWorkerLoad, type WorkerSystem } from '../worker-loads.ts';

export type WaitingBackend = {
  readonly data: string;
  readonly cause: 'paused' | 'limited';
  /** The number of groups that wait. */
  readonly groups: number;
};

const RATE_LIMIT = { count: 10, periodMs: 3_600_000 };
const WAITING_JOBS = 2;
const ACTIVE_GROUPS = 1000;

process.once('disconnect', () => process.exit());
const { data, cause, groups }: WaitingBackend = JSON.parse(process.argv[2] ?? '');
useGeneratedSecret();
const node = await startNode({ data });
await node.ready;
const queue = node.client.queue('jobs');
const nameWaiting = (i: number): string => `waiting-${i % groups}`;

if (cause === 'limited') await useUpRates();
else
  await Promise.all(
    Array.from({ length: groups }, (_, i) => queue.pause({ group: nameWaiting(i) })),
  );
if (groups > 0) await fill(queue, groups * WAITING_JOBS, JOB_VALUE, nameWaiting);

let published = 0;
const system: WorkerSystem = {
  pids: listProcesses(process.pid),
  publish: () => queue.publish(JOB_VALUE, { group: nameActive(published++) }),
  call: () => Promise.reject(new Error('this load waits for no results')),
  work: (handler, options) => queue.work(handler, options),
};
process.on('message', async ({ load, seconds }: HostSlice) => {
  const slice = await runWorkerLoad(system, load, seconds);
  const { held } = await queue.info();
  assert(held === groups * WAITING_JOBS, `${held} jobs of ${groups} ${cause} groups are held`);
  process.send?.(slice);
});
process.send?.({});

async function useUpRates(): Promise<void> {
  await queue.configure({ rateLimitPerGroup: RATE_LIMIT });
  if (groups === 0) return;
  await fill(queue, groups * RATE_LIMIT.count, JOB_VALUE, nameWaiting);
  await using _worker = queue.work(() => {}, { concurrency: 1000 });
  await queue.idle();
}

/** The limit applies to every group, so a new one takes the place of each that has had its share. */
function nameActive(serial: number): string {
  const generation = Math.floor(serial / (ACTIVE_GROUPS * RATE_LIMIT.count));
  return `active-${generation}-${serial % ACTIVE_GROUPS}`;
}
