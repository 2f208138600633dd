import ava from 'ava';
import type { Client, ClientOptions } from '../../../lib/client/client.ts';
import { asUpkeep } from '../../../lib/gateway/operation.ts';
import { createMember } from '../../../lib/sim/identity.ts';
import { LibraryProcess } from '../../sim/library/process.ts';
import { ScriptedCluster } from '../../sim/scenarios/cluster.ts';
import { getOutcome } from '../../sim/scenarios/library.ts';

/** The simulations share one thread, so concurrent tests would each report the time of all. */
const test = ava.serial;

/** All times are simulated. The value takes four seconds on the slow link. */
const VALUE = 'x'.repeat(40_000);
const BYTES_PER_MS = 10;
const PATIENT = { timeoutMs: 30_000 };

async function start(size: number, options: Partial<ClientOptions> = {}, seed = 1) {
  const cluster = new ScriptedCluster(size, { seed });
  cluster.start(...cluster.ids);
  const leader = await cluster.leader();
  const process = new LibraryProcess(cluster.sim, 500, 60_000);
  const defaults = { session: true, timeoutMs: undefined, silenceMs: undefined };
  const connect = (): Client => process.connect({ ...defaults, ...options });
  const client = connect();
  await cluster.complete(client.put('large', VALUE));
  await cluster.run(3000);
  const ops: string[] = [];
  process.onRequest = ({ op }) => void ops.push(op);
  const links = [...process.links];
  const count = (op: string): number => ops.filter((it) => it === op).length;
  const throttle = (): void => {
    for (const link of links) link.throttle(BYTES_PER_MS);
  };
  /** Resolves to the simulated time that a call takes. */
  const time = async (call: Promise<unknown>): Promise<number> => {
    const startedAt = cluster.now;
    return (await cluster.complete(call.then(() => cluster.now))) - startedAt;
  };
  return { cluster, leader, process, client, connect, links, count, throttle, time };
}

for (const size of [1, 3]) {
  test(`a slow download or upload is sent once, in a cluster of ${size}`, async (t) => {
    const { client, count, throttle, time } = await start(size);
    throttle();
    t.true((await time(client.get('large'))) > 3000);
    t.true((await time(client.put('copy', VALUE, PATIENT))) > 3000);
    t.true((await time(client.channel('a').send('x'.repeat(65_000), PATIENT))) > 6000);
    t.deepEqual(['get', 'put', 'channel.send'].map(count), [1, 1, 1]);
  });

  test(`a lock outlasts slow transfers, in a cluster of ${size}`, async (t) => {
    const { cluster, client, throttle } = await start(size);
    const lock = await cluster.complete(client.lock('a', { ttlMs: 1500 }));
    throttle();
    await cluster.complete(client.get('large', PATIENT));
    await cluster.complete(client.put('copy', VALUE, PATIENT));
    t.is(lock.signal.reason, undefined);
  });

  test(`a relayed acknowledgement overtakes a slow transfer, and applies once, in a cluster of ${size}`, async (t) => {
    const { cluster, client, throttle, time } = await start(size);
    const options = asUpkeep({ builtIn: true });
    const relay = (op: string, args: Record<string, unknown>) => client.request(op, args, options);
    const queue = 'jobs';
    await cluster.complete(relay('queue.publish', { queue, values: [1, 2] }));
    const { lease } = await cluster.complete(relay('lease.grant', { ttl: 60_000 }));
    const { claim } = await cluster.complete(relay('queue.take', { queue, lease, limit: 2 }));
    throttle();
    const transfers = [
      () => client.put('copy', VALUE, PATIENT),
      () => client.get('large', PATIENT),
    ];
    for (const [i, transfer] of transfers.entries()) {
      const transferred = transfer();
      await cluster.run(100);
      const acknowledged = relay('queue.ack', { queue, claim, ids: [i + 1] });
      const counted = relay('increment', { key: 'count' });
      t.true((await time(acknowledged)) < 2000);
      t.like(await acknowledged, { lost: [] });
      await time(Promise.all([transferred, counted]));
    }
    await cluster.run(1000);
    t.like(await cluster.complete(client.get('count')), { value: 2 });
  });

  test(`an upload does not hide that a NAT forgot the connection, in a cluster of ${size}`, async (t) => {
    const { client, links, time } = await start(size);
    await time(client.put('a', 1));
    for (const link of links) link.forget();
    t.true((await time(client.put('a', VALUE))) < 2000);
  });

  test(`a client leaves a connection that loses only replies, in a cluster of ${size}`, async (t) => {
    const { client, links, time } = await start(size);
    for (const link of links) link.sendToClient = () => {};
    t.true((await time(client.increment('n'))) < 2000);
  });

  test(`a client replaces the connections that a NAT forgot, in a cluster of ${size}`, async (t) => {
    const { client, links, time } = await start(size);
    for (const link of links) link.forget();
    t.true((await time(client.put('a', 1))) < 2000);
  });
}

test('a timeout names a slow link, and the abandoned reply delays no later call', async (t) => {
  const { cluster, client, links, time } = await start(1);
  for (const link of links) link.throttle(1);
  const error = await cluster.complete(client.get('large').catch(String));
  t.regex(String(error), /is running, but the link to it is too slow/);
  t.true((await time(client.get('a'))) < 2000);
});

test('a request is not repeated if one queue delays every connection of the client', async (t) => {
  // The seed decides which connection recovers first.
  for (let seed = 1; seed <= 6; seed++) {
    const { cluster, client, process, count, time } = await start(3, {}, seed);
    const untilMs = cluster.now + 3000;
    process.lagMs = (to) => (to === 'toClient' ? Math.max(0, untilMs - cluster.now) : 0);
    await time(Promise.all([client.put('a', 1), client.get('large', { read: 'stale' })]));
    t.deepEqual(['get', 'put'].map(count), [1, 1], `seed ${seed}`);
  }
});

test('a client leaves a frozen follower after the node timeout, also during an upload', async (t) => {
  const { cluster, leader, process, time } = await start(3);
  const follower = (leader % 3) + 1;
  const endpoints = [createMember(follower).client];
  const client = process.connect({ endpoints, session: true, silenceMs: 1000, ...PATIENT });
  await time(client.put('a', 1));
  await cluster.run(500);
  cluster.node(follower).host.pause(10_000);
  const tookMs = await time(client.put('a', VALUE));
  t.true(tookMs > 900 && tookMs < 1400, `${tookMs}`);
});

test('a subscription waits for a slow event, and reports a broken connection', async (t) => {
  const { cluster, client, process, links } = await start(1);
  const seen: unknown[] = [];
  const channel = client.channel('a');
  const subscription = channel.subscribe({ onGap: () => seen.push('gap') });
  subscription.subscribe((message) => void seen.push(message));
  await cluster.complete(subscription.ready);
  const feed = [...process.links].find((link) => !links.includes(link));
  const resume = feed?.stall();
  await cluster.complete(channel.send('slow'));
  await cluster.run(30_000);
  resume?.();
  await cluster.run(1000);
  t.deepEqual(seen, ['slow']);
  t.is(process.links.size, links.length + 1, 'the second connection has closed');
  feed?.forget();
  await cluster.run(13_000);
  t.deepEqual(seen.slice(0, 2), ['slow', 'gap']);
});

test('a watch fetches a page that takes longer than the timeout of a request', async (t) => {
  const { cluster, client, process } = await start(1, { timeoutMs: 1000 });
  process.onRequest = ({ op }) => {
    if (op !== 'status') for (const link of process.links) link.throttle(BYTES_PER_MS);
  };
  const mirror = await cluster.complete(client.mirror('large'));
  t.is(mirror.get('large'), VALUE);
});

test('messages go to a near node instead of a far leader', async (t) => {
  const { cluster, leader, process, connect, time } = await start(3);
  const speed = { delayMs: 200, bytesPerMs: Number.POSITIVE_INFINITY };
  cluster.sim.network.connections.slowDown([[leader, process.address]], speed);
  const client = connect();
  await cluster.run(3000);
  t.true((await time(client.put('a', 1))) > 200);
  t.true((await time(client.channel('a').send(1))) < 100);
});

for (const timeoutMs of [undefined, 1000]) {
  test(`a blocked event loop fails no call before its first attempt, with timeoutMs ${timeoutMs}`, async (t) => {
    const { cluster, client: connected, connect, process } = await start(3);
    const options = { timeoutMs };
    const calls = [connected, connect()].flatMap((client, i) => [
      client.get('a', options),
      client.put('b', 1, options),
      client.put('c', 1, { ttlMs: 60_000, ...options }),
      client.update(`d${i}`, () => 1, options),
      client.channel('e').send(1, options),
      client.queue('f').publish(1, options),
      client.lock(`g${i}`, options),
    ]);
    process.host.block(6000);
    const outcomes = await cluster.complete(Promise.all(calls.map(getOutcome)));
    t.deepEqual(outcomes, Array(calls.length).fill('ok'));
  });
}

test('a call still times out after a block if no node can be reached', async (t) => {
  const { cluster, client, process, links, time } = await start(1);
  for (const link of links) link.refuse();
  await cluster.run(100);
  const outcome = getOutcome(client.put('a', 1, { timeoutMs: 1000 }));
  process.host.block(6000);
  t.true((await time(outcome)) < 7100);
  t.is(await outcome, 'UNREACHABLE rejected');
});
