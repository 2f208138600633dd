/** An application with an embedded node or with BullMQ, which runs the loads of `bench:bullmq`. */
import { createRequire } from 'node:module';
import type * as Raftmq from '../streams/index.ts';
import { listProcesses } from './applications.ts';
import type { HostSlice } from './host-process.ts';
import type { RedisServer } from './redis-server.ts';
import { runWorkerLoad, type WorkerSystem } from './worker-loads.ts';

export type HostBackend = ({ readonly library: string; readonly data: string } | RedisServer) & {
  /** If set, handlers return a result, and the queue keeps this many completed jobs. */
  readonly keptJobs?: number;
};

/** `rejectsPrefetch` is set for an older build of raftmq, which lacks that option. */
export type HostFeatures = { readonly rejectsPrefetch?: boolean };

type Closable = { close(): Promise<void> };

/** The part of BullMQ that is used here, so that the build does not depend on its types. */
type BullMq = {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Closable & {
    setMaxListeners(count: number): void;
    add(
      name: string,
      data: string,
    ): Promise<{ waitUntilFinished(events: object): Promise<unknown> }>;
  };
  readonly QueueEvents: new (
    name: string,
    options: object,
  ) => { waitUntilReady(): Promise<unknown> };
  readonly Worker: new (name: string, handler: () => Promise<unknown>, options: object) => Closable;
};

/** BullMQ stores JSON, in which a buffer would be several times as long. */
const JOB_TEXT = 'm'.repeat(100);
const RESULT = { status: 'sent' };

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

function run(handler: () => void): unknown {
  handler();
  return backend.keptJobs ? RESULT : undefined;
}

async function useRaftmq(library: string, data: string): Promise<WorkerSystem & HostFeatures> {
  const { startNode }: typeof Raftmq = await import(library);
  const node = await startNode({ data });
  await node.ready;
  const queue = node.client.queue('jobs');
  if (backend.keptJobs) await queue.configure({ keepCompleted: { count: backend.keptJobs } });
  return {
    pids: listProcesses(process.pid),
    // Prefetching came in the same release as `idle`.
    rejectsPrefetch: !('idle' in queue),
    publish: () => queue.publish(JOB_TEXT),
    call: async () => queue.result((await queue.publish(JOB_TEXT)).id),
    work: (handler, options) => queue.work(() => run(handler), options),
  };
}

function useBullMq(connection: RedisServer['redis'], redisPid: number | undefined): WorkerSystem {
  const { Queue, QueueEvents, Worker }: BullMq = createRequire(import.meta.url)('bullmq');
  const removeOnComplete = backend.keptJobs ?? true;
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete } });
  // Each call of `waitUntilFinished` adds a listener, and the warnings would slow BullMQ down.
  queue.setMaxListeners(0);
  // Reading the events costs time, so only a load that waits for results does it.
  let events: InstanceType<typeof QueueEvents> | undefined;
  return {
    pids: [process.pid, redisPid],
    publish: () => queue.add('job', JOB_TEXT),
    async call() {
      if (events === undefined) {
        events = new QueueEvents('jobs', { connection, lastEventId: `${Date.now() - 1}-0` });
        await events.waitUntilReady();
      }
      return (await queue.add('job', JOB_TEXT)).waitUntilFinished(events);
    },
    // BullMQ cannot prefetch, so `prefetch:N` is the same as `drain:N` for it.
    work: (handler, { concurrency }) =>
      new Worker('jobs', async () => run(handler), { connection, concurrency }),
  };
}
