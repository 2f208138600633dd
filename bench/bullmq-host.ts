/** An application with an embedded node, BullMQ or GroupMQ, which runs the loads of `npm run benchmark -- bullmq`. */

import { createRequire } from 'node:module';
import type * as Raftmq from '../streams/index.ts';
import { listProcesses } from './applications.ts';
import { useGeneratedSecret } from './generated-secret.ts';
import type { HostSlice } from './host-process.ts';
import { listRejectedLoads } from './queue-loads.ts';
import type { RedisServer } from './redis-server.ts';
import { runWorkerLoad, type WorkerSystem } from './worker-loads.ts';

export type HostBackend = ({ readonly library: string; readonly data: string } | RedisServer) & {
  /** If set, handlers return a result, and the queue keeps this many completed jobs. */
  readonly keptJobs?: number;
  /** Selects GroupMQ instead of BullMQ. */
  readonly isGroupMq?: boolean;
};

/** The kinds of load whose options the system lacks. */
export type HostFeatures = { readonly rejectedLoads: readonly string[] };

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
      options?: object,
    ): Promise<{ waitUntilFinished(events: object): Promise<unknown> }>;
  };
  readonly QueueEvents: new (
    name: string,
    options: object,
  ) => { waitUntilReady(): Promise<unknown> };
  readonly Worker: new (name: string, handler: () => Promise<unknown>, options: object) => Closable;
};

type GroupMq = {
  readonly Queue: new (options: object) => { add(job: object): Promise<unknown> };
  readonly Worker: new (options: object) => Closable & { run(): Promise<void> };
};

/** BullMQ stores JSON, in which a buffer would be several times as long. */
const JOB_TEXT = 'm'.repeat(100);
/** The compiler loads no types for a name in a constant. */
const GROUPMQ: string = 'groupmq';
const RESULT = { status: 'sent' };

process.once('disconnect', () => process.exit());
const backend: HostBackend = JSON.parse(process.argv[2] ?? '');
const system: WorkerSystem & HostFeatures =
  'redis' in backend
    ? await (backend.isGroupMq ? useGroupMq : useBullMq)(backend.redis, backend.pid)
    : await useRaftmq(backend.library, backend.data);

process.on('message', async ({ load, seconds }: HostSlice) => {
  process.send?.(await runWorkerLoad(system, load, seconds));
});
process.send?.({ rejectedLoads: system.rejectedLoads } satisfies HostFeatures);

function run(handler: () => void): unknown {
  handler();
  return backend.keptJobs ? RESULT : undefined;
}

async function useRaftmq(library: string, data: string): Promise<WorkerSystem & HostFeatures> {
  const { startNode }: typeof Raftmq = await import(library);
  useGeneratedSecret();
  const node = await startNode({ data });
  await node.ready;
  const queue = node.client.queue('jobs');
  if (backend.keptJobs) await queue.configure({ keepCompleted: { count: backend.keptJobs } });
  return {
    pids: listProcesses(process.pid),
    // Prefetching came in the same release as `idle`.
    rejectedLoads: [
      ...(await listRejectedLoads(node.client)),
      ...('idle' in queue ? [] : ['prefetch']),
    ],
    publish: (options) => queue.publish(JOB_TEXT, options),
    call: async () => queue.result((await queue.publish(JOB_TEXT)).id),
    work: (handler, options) => queue.work(() => run(handler), options),
  };
}

function useBullMq(
  connection: RedisServer['redis'],
  redisPid: number | undefined,
): WorkerSystem & HostFeatures {
  const { Queue, QueueEvents, Worker }: BullMq = createRequire(import.meta.url)('bullmq');
  const removeOnComplete = backend.keptJobs ?? true;
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete } });
  // Each call of `waitUntilFinished` adds a listener, and the warnings would slow BullMQ down.
  queue.setMaxListeners(0);
  // Reading the events costs time, so only a load that waits for results does it.
  let events: InstanceType<typeof QueueEvents> | undefined;
  return {
    pids: [process.pid, redisPid],
    rejectedLoads: ['groups', 'ordered'],
    publish: (options) => queue.add('job', JOB_TEXT, options && { jobId: options.key }),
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

/** GroupMQ keeps no completed jobs by default. Its `autoBatch` stays off, because its manual says that it can lose jobs. */
async function useGroupMq(
  connection: RedisServer['redis'],
  redisPid: number | undefined,
): Promise<WorkerSystem & HostFeatures> {
  const require = createRequire(import.meta.url);
  const { Queue, Worker }: GroupMq = await import(GROUPMQ);
  const { Redis } = require('ioredis');
  const queue = new Queue({ redis: new Redis(connection), namespace: 'jobs' });
  return {
    pids: [process.pid, redisPid],
    rejectedLoads: ['jobs', 'keyed', 'drain', 'prefetch'],
    publish: (options) => queue.add({ groupId: options?.group, data: JOB_TEXT }),
    call: () => Promise.reject(new Error('no load waits for the results of GroupMQ')),
    work(handler, { concurrency }) {
      const worker = new Worker({ queue, concurrency, handler: async () => run(handler) });
      void worker.run();
      return worker;
    },
  };
}
