import type * as Raftmq from '../../lib/client/client.ts';
import type * as RaftmqNode from '../../streams/index.ts';
import { abort, type Driver, KEPT_RESULTS, requireSuccess } from './driver.ts';

/** The node generates its own secret even with `--open`, because that is its default. */
export async function embed(library: string, data: string): Promise<Driver> {
  const { startNode }: typeof RaftmqNode = await import(library);
  delete process.env['RAFTMQ_SECRET'];
  const node = await startNode({ data });
  await node.ready;
  return useClient(node.client);
}

export async function connectTo(library: string, endpoints: readonly string[]): Promise<Driver> {
  const { connect }: typeof Raftmq = await import(library);
  return useClient(connect({ endpoints }));
}

function useClient(client: Raftmq.Client): Driver {
  return {
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key)).value,
    delete: (key) => client.delete(key),
    putWithTtl: (key, value, seconds) => client.put(key, value, { ttlMs: seconds * 1000 }),
    async cas(key, rev, value) {
      const result = await client.cas(key, rev === 0 ? { absent: true } : { rev }, value);
      requireSuccess(result.swapped, 'a cas');
      return result.rev;
    },
    async txn(absent, key, value, other) {
      requireSuccess((await client.txn(createTxn(absent, key, value, other))).succeeded, 'a txn');
    },
    increment: (key) => client.increment(key, 1),
    list: (prefix) => client.prefix(prefix),
    async watch(prefix, onValue) {
      const watch = client.watch({ prefix });
      watch.subscribe(({ value }) => onValue(value));
      await watch.ready;
      return () => watch.close();
    },
    lock: async (name) => (await client.lock(name)).release(),
    ...useQueues(client),
    send: (channel, value) => client.channel(channel).send(value),
    async subscribe(channel, onValue) {
      const subscription = client.channel(channel).subscribe({ onGap: () => abort('a gap') });
      subscription.subscribe(onValue);
      await subscription.ready;
      return () => subscription.close();
    },
  };
}

function useQueues(client: Raftmq.Client): Driver {
  return {
    publish: (queue, value) => client.queue(queue).publish(value),
    async work(queue, concurrency, onValue) {
      const worker = client.queue(queue).work((job) => void onValue(job.value), { concurrency });
      return () => worker.close();
    },
    async serve(name, concurrency) {
      const queue = client.queue(name);
      await queue.configure({ keepCompleted: { count: Math.max(KEPT_RESULTS, 4 * concurrency) } });
      const worker = queue.work((job) => job.value, { concurrency });
      return () => worker.close();
    },
    async call(name, value) {
      const queue = client.queue(name);
      return await queue.result((await queue.publish(value)).id);
    },
    deleteQueue: (queue) => client.queue(queue).delete(),
  };
}

/** Returns the arguments of `Operations.txn` in raftmq's protocol. */
export function createTxn(absent: string, key: string, value: unknown, other: string) {
  const steps = [
    { op: 'put', key, value },
    { op: 'put', key: other, value: 1 },
  ] as const;
  // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
  return { if: [{ key: absent, expect: { absent: true } }], then: steps } as const;
}
