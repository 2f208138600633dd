/** An application with an embedded node or with BullMQ, which runs the loads of `bench:bullmq`. */
import { createRequire } from 'node:module';
import type * as Raftmq from '../streams/index.ts';
import { listProcesses } from './applications.ts';
import type { HostSlice } from './host-process.ts';
import type { RedisServer } from './redis-server.ts';
import { runWorkerLoad, type WorkerSystem } from './worker-loads.ts';

export type HostBackend = { readonly library: string; readonly data: string } | RedisServer;

/** `rejectsPrefetch` is set for an older build of raftmq, which lacks that option. */
export type HostFeatures = { readonly rejectsPrefetch?: boolean };

type Closable = { close(): Promise<void> };

/** The part of BullMQ that is used here, so that the build does not depend on its types. */
type BullMq = {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Closable & { add(name: string, data: string): Promise<unknown> };
  readonly Worker: new (name: string, handler: () => Promise<void>, options: object) => Closable;
};

/** BullMQ stores JSON, in which a buffer would be several times as long. */
const JOB_TEXT = 'm'.repeat(100);

process.once('disconnect', () => process.exit());
const backend: HostBackend = JSON.parse(process.argv[2] ?? '');
const system: WorkerSystem & HostFeatures =
  'redis' in backend
    ? useBullMq(backend.redis, backend.pid)
    : await useRaftmq(backend.library, backend.data);

process.on('message', async ({ load, seconds }: HostSlice) => {
  process.send?.(await runWorkerLoad(system, load, seconds));
});
process.send?.({ rejectsPrefetch: system.rejectsPrefetch ?? false } satisfies HostFeatures);

async function useRaftmq(library: string, data: string): Promise<WorkerSystem & HostFeatures> {
  const { startNode }: typeof Raftmq = await import(library);
  const node = await startNode({ data });
  await node.ready;
  const queue = node.client.queue('jobs');
  return {
    pids: listProcesses(process.pid),
    // Prefetching came in the same release as `idle`.
    rejectsPrefetch: !('idle' in queue),
    publish: () => queue.publish(JOB_TEXT),
    work: (handler, options) => queue.work(handler, options),
  };
}

function useBullMq(connection: RedisServer['redis'], redisPid: number | undefined): WorkerSystem {
  const { Queue, Worker }: BullMq = createRequire(import.meta.url)('bullmq');
  // raftmq keeps no completed jobs either.
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  return {
    pids: [process.pid, redisPid],
    publish: () => queue.add('job', JOB_TEXT),
    // BullMQ cannot prefetch, so `prefetch:N` is the same as `drain:N` for it.
    work: (handler, { concurrency }) =>
      new Worker('jobs', async () => handler(), { connection, concurrency }),
  };
}
