/** Runs the same random calls on three replicas with the Redis adapter, and on three with this one. */
import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter';
import type { ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import type { ServerOptions } from 'socket.io';
import { Prng } from '../../../lib/sim/prng.ts';
import { createAdapter } from '../../../lib/socket-io/index.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { redisTest, startRedisServer } from '../../support/redis-server.ts';
import {
  type Browser,
  type Replica,
  startReplica,
  TIMEOUT_MS,
  waitUntilJoined,
} from './replica.ts';

const SEED = Number(process.env['TEST_SEED'] ?? 1);
const ROUNDS = 150;
const ROOMS = ['red', 'green', 'blue', 'a#b', 'ü'];

type Host = Replica & { readonly index: number; readonly browsers: Browser[] };
type Round = (prng: Prng, hosts: readonly Host[]) => Promise<unknown>;

class Point {
  x = 1;
}

const LEAVES = [
  ...[null, undefined, true, 0, -1.5, 2 ** 40, Number.NaN, '', 'tea \u{1f375}', 'x'.repeat(5000)],
  ...[new Date(1e12), Buffer.from([0, 255]), new Point(), new Set([1]), { toJSON: () => 'json' }],
];

function createValue(prng: Prng, depth = 2): unknown {
  if (depth === 0 || prng.happens(0.5)) return prng.pick(LEAVES.map((leaf) => ({ leaf }))).leaf;
  const [a, b] = [createValue(prng, depth - 1), createValue(prng, depth - 1)];
  return prng.happens(0.5) ? [a, b] : { a: a ?? null, b: b ?? null };
}

const sortByName = <T extends { name: string }>(items: T[]): T[] =>
  items.sort((a, b) => a.name.localeCompare(b.name));

/** Selects sockets by rooms and IDs, from the server or from one of its sockets. */
function select(prng: Prng, host: Host, hosts: readonly Host[]) {
  const rooms = [...ROOMS, prng.pick(prng.pick(hosts).browsers).socket.id];
  const source = prng.happens(0.3) ? prng.pick(host.browsers).socket.broadcast : host.io.to([]);
  const pickRooms = (chance: number) => rooms.filter(() => prng.happens(chance));
  return source.to(pickRooms(0.25)).except(pickRooms(0.08)).timeout(TIMEOUT_MS);
}

/** One replica makes calls without waiting, which fixes their order for every socket. */
const callInOneTick: Round = async (prng, hosts) => {
  const host = prng.pick(hosts);
  const results = Array.from({ length: prng.integer(1, 20) }, (_, n) => {
    const [{ socket }, room, value] = [
      prng.pick(host.browsers),
      prng.pick(ROOMS),
      createValue(prng),
    ];
    const target = select(prng, host, hosts);
    return prng.pick<() => unknown>([
      () => socket.join(room),
      () => socket.leave(room),
      () => socket.emit('direct', n, value),
      () => target.emit('broadcast', n, value),
      () => target.emit('broadcast', n),
      () => target.local.emit('local', n, value),
      () => target.local.socketsJoin(room),
      () => target.emitWithAck('ask', n, value).then(sortByName),
    ])();
  });
  // This call comes last, because the Redis adapter applies it to its own sockets after a round trip.
  select(prng, host, hosts)[prng.pick(['socketsJoin', 'socketsLeave'] as const)](prng.pick(ROOMS));
  await host.flush();
  return Promise.all(results);
};

/** All replicas emit at once, which fixes only the order of each one's events. */
const emitEverywhere: Round = async (prng, hosts) => {
  for (let n = 0; n < 15; n++) {
    const host = prng.pick(hosts);
    select(prng, host, hosts).emit('concurrent', host.index, n, createValue(prng));
  }
  await Promise.all(hosts.map(({ flush }) => flush()));
  for (const { events } of hosts.flatMap(({ browsers }) => browsers))
    events.sort((a, b) => Number(a[1]) - Number(b[1]));
};

/** Each replica emits at the request of the previous one, which fixes an order across replicas. */
const relay: Round = async (prng, hosts) => {
  let host = prng.pick(hosts);
  for (let n = 0; n < 4; n++) {
    const next = prng.pick(hosts.filter((other) => other !== host));
    const signal = `turn ${prng.integer(0, 1e9)}`;
    for (let i = prng.integer(1, 10); i > 0; i--) host.io.emit('relay', n, i, createValue(prng));
    host.io.serverSideEmit(signal);
    await new Promise((resolve) => next.io.sockets.once(signal, resolve));
    host = next;
  }
  await host.flush();
};

const fetchSockets: Round = async (prng, hosts) => {
  const sockets = await select(prng, prng.pick(hosts), hosts).fetchSockets();
  const describe = async (socket: (typeof sockets)[number]) => ({
    name: socket.data.name,
    rooms: [...socket.rooms].filter((room) => room !== socket.id),
    reply: await socket.timeout(TIMEOUT_MS).emitWithAck('fetched'),
  });
  return sortByName(await Promise.all(sockets.map(describe)));
};

const replaceBrowser: Round = async (prng, hosts) => {
  const [caller, home] = [prng.pick(hosts), prng.pick(hosts)];
  const { name, client, socket, events } = home.browsers.shift() as Browser;
  caller.io.to(socket.id).emit('goodbye');
  caller.io.in(socket.id).disconnectSockets(prng.happens(0.5));
  const reason = await new Promise((resolve) => client.once('disconnect', resolve));
  home.browsers.push(await home.visit(name));
  return { reason, events };
};

const ROUND_KINDS = [
  callInOneTick,
  callInOneTick,
  callInOneTick,
  emitEverywhere,
  relay,
  fetchSockets,
  replaceBrowser,
];

/** Returns a function that plays the next round, and returns all that the application can observe. */
async function startApplication(
  t: ExecutionContext,
  adapters: readonly ServerOptions['adapter'][],
) {
  const hosts: Host[] = [];
  for (const [index, adapter] of adapters.entries()) {
    const replica = await startReplica(t, { adapter });
    const browsers = await Promise.all([...'abc'].map((letter) => replica.visit(index + letter)));
    hosts.push({ ...replica, index, browsers });
  }
  await waitUntilJoined(hosts);
  const prng = new Prng(SEED);
  return async () => {
    const result = await prng.pick(ROUND_KINDS)(prng, hosts);
    const browsers = hosts.flatMap((host) => host.browsers);
    return { result, events: browsers.map(({ events }) => events.splice(0)) };
  };
}

redisTest('sockets get the same events in the same order as with the Redis adapter', async (t) => {
  const address = await startRedisServer(t);
  const connectRedis = (): Redis => {
    const redis = new Redis(address);
    t.teardown(async () => void (await redis.quit()));
    return redis;
  };
  const cluster = await startInProcessCluster(t, 3);
  const { nodes } = cluster.config;
  const onError = (error: Error): void => t.fail(error.stack);
  const playWithRedis = await startApplication(
    t,
    nodes.map(() =>
      createRedisAdapter(connectRedis(), connectRedis(), { requestsTimeout: TIMEOUT_MS }),
    ),
  );
  const play = await startApplication(
    t,
    nodes.map(({ client }) => createAdapter(cluster.client({ endpoints: [client] }), { onError })),
  );
  let eventCount = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const [actual, expected] = await Promise.all([play(), playWithRedis()]);
    t.deepEqual(actual, expected, `round ${round} of seed ${SEED}`);
    eventCount += actual.events.flat().length;
  }
  t.true(eventCount > 10 * ROUNDS);
  t.log(`${eventCount} events were compared`);
});
