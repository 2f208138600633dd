/**
 * An application that runs the loads of `bench:channels`, with 100-byte values:
 *
 * - `send:N`: N messages are on their way to one subscriber. raftmq is one embedded node.
 * - `put:N` and `get:N`: N writes or reads of a key are outstanding, on the same node.
 * - `fanout:N`: N messages are on their way to 100 subscribers, each of which is a client of its own.
 *   raftmq is three nodes, each with one sender. A message counts when all subscribers have it.
 */
import { createRequire } from 'node:module';
import { createHistogram } from 'node:perf_hooks';
import { type Client, connect } from '../lib/client/client.ts';
import { startNode } from '../streams/index.ts';
import { listProcesses } from './applications.ts';
import type { HostSlice } from './host-process.ts';
import type { RedisServer } from './redis-server.ts';
import { measureSlice, type Slice } from './slices.ts';

type Pids = readonly (number | undefined)[];

export type ChannelBackend =
  | { readonly data: string }
  | { readonly endpoints: readonly string[]; readonly pids: Pids }
  | RedisServer;

type System = {
  /** The server processes that are not children of this one. */
  readonly pids: Pids;
  get(): Promise<unknown>;
  put(value: string): Promise<unknown>;
  /** @param slot Selects the sender, if there are several. */
  send(channel: string, value: string, slot: number): Promise<unknown>;
  subscribe(channel: string, onMessage: (value: string) => void): Promise<void>;
};

/** The part of ioredis that is used here, so that the build does not depend on its types. */
type Redis = new (
  options: object,
) => {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  publish(channel: string, value: string): Promise<unknown>;
  subscribe(channel: string): Promise<unknown>;
  on(event: 'message', listener: (channel: string, value: string) => void): unknown;
};

const VALUE_BYTES = 100;
const FANOUT = 100;

process.once('disconnect', () => process.exit());
const backend: ChannelBackend = JSON.parse(process.argv[2] ?? '');
const system = 'redis' in backend ? useRedis(backend) : await useRaftmq(backend);
const subscribed = new Set<string>();
let onMessage = (_: string): void => {};

process.on('message', async (slice: HostSlice) => process.send?.(await runLoad(slice)));
process.send?.({});

async function useRaftmq(backend: Exclude<ChannelBackend, RedisServer>): Promise<System> {
  const clients: readonly Client[] =
    'data' in backend
      ? [(await startNode({ data: backend.data })).client]
      : backend.endpoints.map((endpoint) => connect({ endpoints: [endpoint] }));
  const clientAt = (slot: number): Client => clients[slot % clients.length] as Client;
  for (const client of clients) await client.put('key', '');
  return {
    pids: 'pids' in backend ? backend.pids : [],
    get: () => clientAt(0).get('key'),
    put: (value) => clientAt(0).put('key', value),
    send: (channel, value, slot) => clientAt(slot).channel(channel).send(value),
    async subscribe(channel, onValue) {
      const client = 'data' in backend ? clientAt(0) : connect({ endpoints: backend.endpoints });
      const onGap = (): never => {
        throw new Error('a subscriber may have missed messages, so the result would be wrong');
      };
      const subscription = client.channel<string>(channel).subscribe({ onGap });
      subscription.subscribe(onValue);
      await subscription.ready;
    },
  };
}

function useRedis({ redis, pid }: RedisServer): System {
  const Redis: Redis = createRequire(import.meta.url)('ioredis');
  const sender = new Redis(redis);
  return {
    pids: [pid],
    get: () => sender.get('key'),
    put: (value) => sender.set('key', value),
    send: (channel, value) => sender.publish(channel, value),
    async subscribe(channel, onValue) {
      const subscriber = new Redis(redis);
      subscriber.on('message', (_, value) => onValue(value));
      await subscriber.subscribe(channel);
    },
  };
}

async function runLoad({ load, seconds }: HostSlice): Promise<Slice> {
  const [kind = '', outstanding] = [load.split(':')[0], Number(load.split(':')[1])];
  const subscribers = kind === 'fanout' ? FANOUT : Number(kind === 'send');
  for (let i = subscribed.has(kind) ? subscribers : 0; i < subscribers; i += 1)
    await system.subscribe(kind, (value) => onMessage(value));
  subscribed.add(kind);
  if (kind === 'get') await system.put('m'.repeat(VALUE_BYTES));
  const latencies = createHistogram();
  // Each value starts with the number of its slot, which has one message on its way at a time.
  const slots = Array.from({ length: outstanding }, () => ({ missing: 0, resolve: () => {} }));
  onMessage = (value) => {
    const slot = slots[Number.parseInt(value, 10)];
    if (slot && --slot.missing === 0) slot.resolve();
  };
  let isRunning = true;
  const loops = slots.map(async (slot, i) => {
    const value = `${i}`.padEnd(VALUE_BYTES, 'm');
    const deliver = (): Promise<void> =>
      new Promise((resolve, reject) => {
        slot.missing = subscribers;
        slot.resolve = resolve;
        system.send(kind, value, i).catch(reject);
      });
    while (isRunning) {
      const startedAt = performance.now();
      if (kind === 'get') await system.get();
      else await (kind === 'put' ? system.put(value) : deliver());
      latencies.record(Math.max(1, Math.round((performance.now() - startedAt) * 1000)));
    }
  });
  const slice = await measureSlice(
    latencies,
    [...listProcesses(process.pid), ...system.pids],
    seconds,
  );
  isRunning = false;
  await Promise.all(loops);
  return slice;
}
