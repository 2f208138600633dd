import type * as Library from '../../lib/client/client.ts';
import type * as NodeLibrary from '../../streams/index.ts';
import { useGeneratedSecret } from '../generated-secret.ts';
import type { BackendOf, Driver, JobQueue, JobValue } from './driver.ts';

/** The rows measure costs and not latency, so a slow reply on a busy host is no failure. */
const PATIENT = { timeoutMs: 120_000 };

export async function embedNode({
  library,
  data,
  settings,
}: BackendOf<'embedded'>): Promise<Driver> {
  const { startNode }: typeof NodeLibrary = await import(library);
  useGeneratedSecret();
  let node = await startNode({ data, settings });
  await node.ready;
  return {
    put: (key, value) => node.client.put(key, value, PATIENT),
    openQueue: (name) => openQueue(node.client, name),
    async restart() {
      await node.stop();
      node = await startNode({ data, settings });
      await node.ready;
    },
  };
}

export async function connectToNodes({
  library,
  endpoints,
}: BackendOf<'cluster'>): Promise<Driver> {
  const { connect }: typeof Library = await import(library);
  const open = (): Library.Client => connect({ endpoints, timeoutMs: 60_000, silenceMs: 3000 });
  const client = open();
  return {
    put: (key, value) => client.put(key, value, PATIENT),
    openQueue: (name) => openQueue(client, name),
    async openLocker() {
      const own = open();
      return async (name) => void (await (await own.lock(name, { ttlMs: 30_000 })).release());
    },
  };
}

async function openQueue(client: Library.Client, name: string): Promise<JobQueue> {
  const queue = client.queue<JobValue>(name);
  await queue.configure({ backoffMs: 200, maxBytes: 2 ** 30 }, PATIENT);
  return {
    publish: (value, options) => queue.publish(value, { ...options, ...PATIENT }),
    publishAll: (values) => Promise.all(values.map((value) => queue.publish(value, PATIENT))),
    // Some jobs fail on purpose, and printing their errors would add to the CPU time.
    work: (handler, concurrency) =>
      queue.work((job) => handler(job.value, job.attempt), { concurrency, onError() {} }),
  };
}
