/**
 * An application that runs the loads of `npm run benchmark -- channels`, with 100-byte values:
 *
 * - `send:N`: N messages are on their way to one subscriber. raftmq is one embedded node.
 * - `spread:N`: the same, but each message has a channel of its own.
 * - `leave:N` and `unwatch:N`: subscribers disconnect beside N channels or N watched prefixes. Only the
 *   CPU time of the server counts. Redis watches with patterns.
 * - `put:N` and `get:N`: N writes or reads of a key are outstanding, on the same node.
 * - `fanout:N`: N messages are on their way to 100 subscribers, each of which is a client of its own.
 *   raftmq is three nodes, each with one sender. A message counts when all subscribers have it.
 */
import { randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import type { Client } from '../lib/client/client.ts';
import { listProcesses } from './applications.ts';
import { useGeneratedSecret } from './generated-secret.ts';
import type { HostSlice } from './host-process.ts';
import type { RedisServer } from './redis-server.ts';
import { measureSlice, type Slice } from './slices.ts';

type Pids = readonly (number | undefined)[];

/** `dist` is the URL of the build that runs the clients, and the embedded node if there is one. */
export type ChannelBackend =
  | { readonly data: string; readonly dist: string }
  | { readonly endpoints: readonly string[]; readonly pids: Pids; readonly dist: string }
  | RedisServer;

type System = {
  /** The server processes that are not children of this one. */
  readonly pids: Pids;
  get(): Promise<unknown>;
  put(value: string): Promise<unknown>;
  /** @param slot Selects the sender, if there are several. */
  send(channel: string, value: string, slot: number): Promise<unknown>;
  subscribe(channel: string, onMessage: (value: string) => void): Promise<void>;
  watch(prefix: string): Promise<unknown>;
  /** Connects another subscriber, and resolves to the function that disconnects it. */
  visit(): Promise<() => unknown>;
};

/** The part of ioredis that is used here, so that the build does not depend on its types. */
type Redis = new (
  options: object,
) => {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  publish(channel: string, value: string): Promise<unknown>;
  subscribe(channel: string): Promise<unknown>;
  psubscribe(pattern: string): Promise<unknown>;
  disconnect(): void;
  on(event: 'message', listener: (channel: string, value: string) => void): unknown;
};

const VALUE_BYTES = 100;
const FANOUT = 100;
const VISITORS = 20;
/** The time in which a server finishes its work for connections that have opened or closed. */
const SETTLE_MS = 100;

process.once('disconnect', () => process.exit());
const backend: ChannelBackend = JSON.parse(process.argv[2] ?? '');
const system = 'redis' in backend ? useRedis(backend) : await useRaftmq(backend);
let subscribing: Promise<readonly string[]> | undefined;
let onMessage = (_: string): void => {};

process.on('message', async (slice: HostSlice) => process.send?.(await runLoad(slice)));
process.send?.({});

async function useRaftmq(backend: Exclude<ChannelBackend, RedisServer>): Promise<System> {
  const { dist } = backend;
  const { connect }: typeof import('../lib/client/client.ts') = await import(
    `${dist}lib/client/client.js`
  );
  const { startNode }: typeof import('../streams/index.ts') = await import(
    `${dist}streams/index.js`
  );
  if ('data' in backend) useGeneratedSecret();
  const target = 'data' in backend ? { data: backend.data } : { endpoints: backend.endpoints };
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
      const client = 'data' in backend ? clientAt(0) : connect(target);
      const onGap = (): never => {
        throw new Error('a subscriber may have missed messages, so the result would be wrong');
      };
      const subscription = client.channel<string>(channel).subscribe({ onGap });
      subscription.subscribe(onValue);
      await subscription.ready;
    },
    watch: (prefix) => clientAt(0).watch({ prefix }).ready,
    async visit() {
      const client = connect(target);
      await client.channel('visitors').subscribe().ready;
      return () => client.close();
    },
  };
}

function useRedis({ redis, pid }: RedisServer): System {
  const Redis: Redis = createRequire(import.meta.url)('ioredis');
  const sender = new Redis(redis);
  let subscriber: InstanceType<Redis> | undefined;
  return {
    pids: [pid],
    get: () => sender.get('key'),
    put: (value) => sender.set('key', value),
    send: (channel, value) => sender.publish(channel, value),
    async subscribe(channel, onValue) {
      if (subscriber === undefined || channel === 'fanout') {
        subscriber = new Redis(redis);
        subscriber.on('message', (_, value) => onValue(value));
      }
      await subscriber.subscribe(channel);
    },
    watch(prefix) {
      subscriber ??= new Redis(redis);
      return subscriber.psubscribe(`${prefix}*`);
    },
    async visit() {
      const visitor = new Redis(redis);
      await visitor.subscribe('visitors');
      return () => visitor.disconnect();
    },
  };
}

/** Makes the subscriptions of a load, and returns their names. */
async function subscribeAll(kind: string, count: number): Promise<readonly string[]> {
  const onValue = (value: string): void => onMessage(value);
  if (kind === 'put' || kind === 'get') return [];
  if (kind === 'send' || kind === 'fanout') {
    for (let i = kind === 'send' ? 1 : FANOUT; i > 0; i -= 1) await system.subscribe(kind, onValue);
    return [kind];
  }
  const names = Array.from({ length: count }, () => `user/${randomUUID()}`);
  await Promise.all(
    names.map((name) =>
      kind === 'unwatch' ? system.watch(name) : system.subscribe(name, onValue),
    ),
  );
  return names;
}

/** The rate is that of a server that does nothing else, and the latency is that of the next read. */
async function measureDisconnects(seconds: number): Promise<Slice> {
  const servers = [...listProcesses(process.pid).slice(1), ...system.pids];
  const readCpu = (): number => servers.reduce((sum: number, pid) => sum + readCpuMicros(pid), 0);
  const latencies = createHistogram();
  let cpuMicros = 0;
  for (const endAt = performance.now() + seconds * 1000; performance.now() < endAt;) {
    const visitors = await Promise.all(Array.from({ length: VISITORS }, () => system.visit()));
    await sleep(SETTLE_MS);
    cpuMicros -= readCpu();
    await Promise.all(visitors.map((leave) => leave()));
    const leftAt = performance.now();
    await system.get();
    latencies.record(Math.ceil((performance.now() - leftAt) * 1000));
    await sleep(SETTLE_MS);
    await system.get();
    cpuMicros += readCpu();
  }
  const micros = cpuMicros / (latencies.count * VISITORS);
  return {
    ops_per_s: 1e6 / micros,
    p50_ms: latencies.percentile(50) / 1000,
    p99_ms: latencies.percentile(99) / 1000,
    server_us: micros,
  };
}

/** A process runs only one load, because the subscriptions of one would affect the next. */
async function runLoad({ load, seconds }: HostSlice): Promise<Slice> {
  const [kind = '', outstanding] = [load.split(':')[0], Number(load.split(':')[1])];
  subscribing ??= subscribeAll(kind, outstanding);
  const channels = await subscribing;
  if (kind === 'leave' || kind === 'unwatch') return measureDisconnects(seconds);
  const subscribers = kind === 'fanout' ? FANOUT : 1;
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
        system.send(channels[i] ?? kind, value, i).catch(reject);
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
