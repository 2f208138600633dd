import { createRequire } from 'node:module';
import type { BackendOf, Driver, JobValue } from './driver.ts';

type Emitter = { on(event: 'error', listener: () => void): unknown };
type Job = { readonly data: JobValue; readonly attemptsMade: number };

/** The parts of ioredis and BullMQ that are used here, so that the build does not depend on their types. */
type Redis = new (
  options: object,
) => Emitter & { set(key: string, value: string): Promise<unknown> };
type BullMq = {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Emitter & {
    add(name: string, data: JobValue, options: object): Promise<unknown>;
    addBulk(jobs: readonly object[]): Promise<unknown>;
  };
  readonly Worker: new (
    name: string,
    handler: (job: Job) => Promise<void>,
    options: object,
  ) => { close(): Promise<void> };
};

/** These match the queues of raftmq. */
const JOB_OPTIONS = {
  removeOnComplete: true,
  attempts: 5,
  backoff: { type: 'exponential', delay: 200 },
};

/** Uses BullMQ for jobs, and plain Redis for keys. */
export function connectToRedis({ host, port }: BackendOf<'redis'>): Driver {
  const require = createRequire(import.meta.url);
  const { Queue, Worker }: BullMq = require('bullmq');
  const Connection: Redis = require('ioredis');
  const connection = new Connection({ host, port, maxRetriesPerRequest: null });
  // The connection breaks while Redis restarts, and ioredis restores it.
  connection.on('error', () => {});
  return {
    put: (key, value) => connection.set(key, value),
    async openQueue(name) {
      const queue = new Queue(name, { connection, defaultJobOptions: JOB_OPTIONS });
      queue.on('error', () => {});
      return {
        publish: (value, { key, delayMs }) =>
          queue.add('job', value, { jobId: key, delay: delayMs }),
        publishAll: (values) => queue.addBulk(values.map((data) => ({ name: 'job', data }))),
        work: (handler, concurrency) =>
          new Worker(name, async (job) => handler(job.data, job.attemptsMade + 1), {
            connection,
            concurrency,
          }),
      };
    },
  };
}
