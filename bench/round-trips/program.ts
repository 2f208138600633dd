/** An application on one host of the network. Its argument is the checkout whose library it uses. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Library from '../../lib/client/client.ts';
import type * as NodeLibrary from '../../streams/index.ts';
import { findLibrary, findNodeLibrary } from '../other-build.ts';
import { BURSTS, PATIENT } from './bursts.ts';
import { type CommonClient, connectEtcd } from './etcd-client.ts';
import { COMMON_OPERATIONS, RAFTMQ_OPERATIONS, type Sample } from './operations.ts';

export type Tasks = typeof TASKS;
/** The URL of an etcd member, or the options of a raftmq client. */
export type Target = string | Library.ClientOptions;

const PAUSE_MS = 150;
const [checkout = ''] = process.argv.slice(2);
let client: CommonClient | Library.Client;

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

const TASKS = {
  async embed(options: Parameters<typeof NodeLibrary.startNode>[0]): Promise<void> {
    const { startNode }: typeof NodeLibrary = await import(findNodeLibrary(checkout));
    const node = await startNode(options);
    await node.ready;
    client = node.client;
  },

  async lead(id: number): Promise<void> {
    const raftmq = client as Library.Client;
    while ((await raftmq.status()).leader !== id)
      await raftmq.request('transfer', { to: id }).catch(() => sleep(PAUSE_MS));
  },

  /** Returns the time that a new client needs for its first put. */
  async connect(target: Target): Promise<number> {
    const { connect }: typeof Library = await import(findLibrary(checkout));
    await client?.close();
    return await measureMs(() => {
      client = typeof target === 'string' ? connectEtcd(target) : connect(target);
      return client.put('first', 'v');
    });
  },

  /** Returns the shortest time of each row in a group of operations. */
  async sample(group: string, samples: number, rttMs: number): Promise<Record<string, number>> {
    const shortest: Record<string, number> = {};
    const time: Sample['time'] = async (row, work) => {
      const startedAt = performance.now();
      const result = await work();
      shortest[row] = Math.min(performance.now() - startedAt, shortest[row] ?? Infinity);
      return result;
    };
    await client.put('first', 'v');
    for (let i = 0; i < samples; i += 1) {
      const sample = { name: randomUUID(), isFirst: i === 0, rttMs, time };
      await COMMON_OPERATIONS[group]?.(client, sample);
      if ('queue' in client) await RAFTMQ_OPERATIONS[group]?.(client, sample);
    }
    return shortest;
  },

  /** Returns the time of one burst. */
  async burst(row: string): Promise<number> {
    const { count, call, holdsLock } = BURSTS[row] as (typeof BURSTS)[string];
    const lock = holdsLock && (await client.lock(row));
    await sleep(PAUSE_MS);
    const start = (_: unknown, i: number) => call(client as Library.Client, i);
    const ms = await measureMs(() => Promise.all(Array.from({ length: count }, start)));
    await lock?.release();
    return ms;
  },

  /** Takes a snapshot, and returns its size in bytes. */
  async snapshot(): Promise<number> {
    return Number((await (client as Library.Client).snapshot(PATIENT)).bytes);
  },
};

// An error ends this process, which fails the benchmark.
process.on('message', async ([task, ...args]: [keyof Tasks, ...unknown[]]) => {
  process.send?.({ result: await Reflect.apply(TASKS[task], null, args) });
});
