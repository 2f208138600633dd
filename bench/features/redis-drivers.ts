/** Redis stores values as JSON. Scripts make the writes atomic that it has no command for. */
import { randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import type { RedisServer } from '../redis-server.ts';
import { type Driver, KEPT_RESULTS, type OnValue, requireSuccess, type Stop } from './driver.ts';
import { openPipe, runOnce } from './processes.ts';

type Address = RedisServer['redis'];
type Command = (...args: readonly (string | number)[]) => Promise<unknown>;
type Closable = { close(): Promise<void> };

/** The parts of ioredis and BullMQ that are used here, so that the build does not depend on their types. */
type Redis = new (
  address: Address,
) => {
  call: Command;
  subscribe(channel: string): Promise<unknown>;
  disconnect(): void;
  on(event: 'message', listener: (channel: string, value: string) => void): unknown;
};
type Queue = Closable & {
  setMaxListeners(count: number): void;
  obliterate(): Promise<void>;
  add(
    name: string,
    data: unknown,
    options: object,
  ): Promise<{ waitUntilFinished(events: unknown): Promise<unknown> }>;
};
type BullMq = {
  readonly Queue: new (name: string, options: object) => Queue;
  readonly QueueEvents: new (name: string, options: object) => Closable;
  readonly Worker: new (
    name: string,
    handler: (job: { data: unknown }) => Promise<unknown>,
    options: object,
  ) => Closable;
};

const SCRIPTS = {
  cas: `if (redis.call('hget', KEYS[1], 'rev') or '0') ~= ARGV[1] then return 0 end redis.call('hset', KEYS[1], 'value', ARGV[2]) return redis.call('hincrby', KEYS[1], 'rev', 1)`,
  txn: `if redis.call('exists', KEYS[1]) == 1 then return 0 end redis.call('mset', KEYS[2], ARGV[1], KEYS[3], 1) return 1`,
  announce: `redis.call('set', KEYS[1], ARGV[2]) return redis.call('publish', ARGV[1], ARGV[2])`,
  unlock: `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`,
};
const LOCK_TTL_MS = 10_000;
const json = JSON.stringify;
const require = createRequire(import.meta.url);

/** A hash stands for a prefix, and a list for a queue. */
function useCommands(command: Command): Driver {
  return {
    put: (key, value) => command('set', key, json(value)),
    get: (key) => command('get', key),
    delete: (key) => command('del', key),
    putWithTtl: (key, value, seconds) => command('set', key, json(value), 'ex', seconds),
    async cas(key, rev, value) {
      const next = Number(await command('eval', SCRIPTS.cas, 1, key, rev, json(value)));
      requireSuccess(next, 'a cas');
      return next;
    },
    async txn(absent, key, value, other) {
      const reply = await command('eval', SCRIPTS.txn, 3, absent, key, other, json(value));
      requireSuccess(Number(reply), 'a txn');
    },
    increment: (key) => command('incr', key),
    addItem: (prefix, name, value) => command('hset', prefix, name, json(value)),
    list: (prefix) => command('hgetall', prefix),
    putWatched: (prefix, name, value) =>
      command('eval', SCRIPTS.announce, 1, prefix + name, prefix, json(value)),
    publish: (queue, value) => command('lpush', queue, json(value)),
    deleteQueue: (queue) => command('del', queue),
    send: (channel, value) => command('publish', channel, json(value)),
  };
}

export function useIoredis(address: Address): Driver {
  const Redis: Redis = require('ioredis');
  const redis = new Redis(address);
  const subscribe = async (channel: string, onValue: OnValue): Promise<Stop> => {
    const subscriber = new Redis(address);
    subscriber.on('message', (_, value) => onValue(JSON.parse(value)));
    await subscriber.subscribe(channel);
    return () => subscriber.disconnect();
  };
  return {
    ...useCommands((...args) => redis.call(...args)),
    ...useBullMq(address),
    get: async (key) => JSON.parse((await redis.call('get', key)) as string),
    list: async (prefix) =>
      ((await redis.call('hvals', prefix)) as string[]).map((it) => JSON.parse(it)),
    async lock(name) {
      const token = randomUUID();
      requireSuccess(await redis.call('set', name, token, 'nx', 'px', LOCK_TTL_MS), 'a lock');
      await redis.call('eval', SCRIPTS.unlock, 1, name, token);
    },
    watch: subscribe,
    subscribe,
  };
}

function useBullMq(connection: Address): Driver {
  const { Queue, QueueEvents, Worker }: BullMq = require('bullmq');
  const queues = new Map<string, Queue>();
  const open = (name: string): Queue =>
    queues.getOrInsertComputed(name, () => new Queue(name, { connection }));
  let events: Closable | undefined;
  return {
    publish: (queue, value) => open(queue).add('job', value, { removeOnComplete: true }),
    async work(queue, concurrency, onValue) {
      const handler = async ({ data }: { data: unknown }): Promise<void> => onValue(data);
      const worker = new Worker(queue, handler, { connection, concurrency });
      return () => worker.close();
    },
    async serve(queue, concurrency) {
      // Each call of `waitUntilFinished` adds a listener, and the warnings would slow BullMQ down.
      open(queue).setMaxListeners(0);
      events = new QueueEvents(queue, { connection, lastEventId: '0-0' });
      const worker = new Worker(queue, async ({ data }) => data, { connection, concurrency });
      return () =>
        Promise.all([worker.close(), events?.close()]).then(() => open(queue).obliterate());
    },
    async call(queue, value) {
      const job = await open(queue).add('job', value, { removeOnComplete: KEPT_RESULTS });
      return await job.waitUntilFinished(events);
    },
    deleteQueue: (queue) => open(queue).obliterate(),
  };
}

function createArgv({ host, port }: Address, ...args: readonly (string | number)[]): string[] {
  return ['redis-cli', '-e', '-h', host, '-p', port, ...args].map(String);
}

/** Starts a process for each operation. */
export function useRedisCli(address: Address): Driver {
  return useCommands((...args) => runOnce(createArgv(address, ...args)));
}

/** Writes lines to one `redis-cli`, which runs them one at a time. With `--csv`, a reply is one line. */
export function useRedisPipe(address: Address): Driver {
  const pipe = openPipe(createArgv(address, '--csv'));
  const subscribe = async (channel: string, onValue: OnValue): Promise<Stop> => {
    const ready = Promise.withResolvers<void>();
    const subscriber = openPipe(createArgv(address, '--csv', 'subscribe', channel), (line) => {
      if (line.startsWith('"message"')) onValue(line);
      else if (line.startsWith('"subscribe"')) ready.resolve();
    });
    await ready.promise;
    return subscriber.close;
  };
  const command: Command = async (...args) => {
    const reply = await pipe.ask(args.map((arg) => json(arg)).join(' '));
    requireSuccess(!reply.startsWith('ERROR'), reply.slice(0, 200));
    return reply;
  };
  return { ...useCommands(command), watch: subscribe, subscribe };
}
