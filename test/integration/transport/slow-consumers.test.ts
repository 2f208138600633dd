import { setImmediate, setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { Dealer, Subscriber } from 'zeromq';
import type { ClientRoute, NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { RETRY_MS_MAX } from '../../../lib/transport/reply-queues.ts';
import { SlowConsumerMetrics } from '../../../lib/transport/slow-consumers.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { createRecordingLogger, type LoggedEvents } from './auth-fixture.ts';
import { addresses, down, LIMITS, open, reader, up } from './network-fixture.ts';
import { dialAndHandshake } from './zmtp.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** The limits count each use of a buffer, so the tests need little memory. */
const MIB = Buffer.alloc(1 << 20);

/** Lets the node measure what ZeroMQ holds. */
async function measure(): Promise<void> {
  await setTimeout(60);
  collectGarbage();
  // The callbacks of the collection run in a later iteration, and the node acts in the next one.
  for (let i = 0; i < 3; i++) await setTimeout(5);
}

async function measureUntil(condition: () => boolean): Promise<void> {
  for (let i = 0; i < 100 && !condition(); i++) await measure();
}

async function openNode(t: ExecutionContext) {
  const [self] = (await addresses(1)) as [NodeEndpoints];
  const logged: LoggedEvents = [];
  const slowConsumers = new SlowConsumerMetrics();
  const logger = createRecordingLogger(logged);
  const network = await openNetwork({ self, limits: LIMITS, logger, slowConsumers });
  t.teardown(() => network.close());
  const requests = reader(network.fromClients);
  return {
    self,
    network,
    requests,
    logged,
    counted: () =>
      slowConsumers.metrics.raftmq_slow_consumers_total.flatMap(([{ action }, count]) =>
        count > 0 ? [`${action} ${count}`] : [],
      ),
    isSlow: (route: ClientRoute) => network.isSlowClient?.(route, 0),
    /** Connects a client that buffers almost nothing, so its unread replies stay in the node. */
    connectClient: async () => {
      const socket = new Dealer({ linger: 0, receiveHighWaterMark: 1, receiveBufferSize: 65_536 });
      t.teardown(() => socket.close());
      socket.connect(self.client);
      await socket.send('?');
      return { socket, route: (await requests.next()).client };
    },
    reply: (route: ClientRoute, mebibytes: number) => {
      for (let i = 0; i < mebibytes; i++) network.toClient(route, [MIB]);
    },
  };
}

test.serial('a client that reads late gets every reply, in order', async (t) => {
  const node = await openNode(t);
  const { socket, route } = await node.connectClient();
  const ids = Array.from({ length: 3000 }, (_, id) => `${id}`);
  for (const id of ids) node.network.toClient(route, [Buffer.from(id), MIB.subarray(0, 10_000)]);
  await measure();
  t.false(node.isSlow(route));
  const received: string[] = [];
  for (const _ of ids) received.push(String((await withTimeout(socket.receive(), 'no reply'))[0]));
  t.deepEqual(received, ids);
  t.deepEqual(node.logged, []);
});

test.serial('a client is slow from 64 MiB of unread replies until it reads them', async (t) => {
  const node = await openNode(t);
  const [slow, other] = [await node.connectClient(), await node.connectClient()];
  node.reply(slow.route, 63);
  t.false(node.isSlow(slow.route));
  node.reply(slow.route, 1);
  t.deepEqual(
    [slow, slow, other].map(({ route }) => node.isSlow(route)),
    [true, true, false],
  );
  t.deepEqual(node.counted(), ['reject-requests 1']);
  t.like(node.logged, [['consumer.slow', { action: 'reject-requests' }]]);
  for (let i = 0; i < 64; i++) await withTimeout(slow.socket.receive(), 'no reply');
  t.false(node.isSlow(slow.route));
});

test.serial(
  'replies inside ZeroMQ count toward the total, until their clients leave',
  async (t) => {
    const node = await openNode(t);
    const healthy = await node.connectClient();
    const stalled: (typeof healthy)[] = [];
    const stall = async (): Promise<void> => {
      const client = await node.connectClient();
      stalled.push(client);
      // ZeroMQ accepts this many messages, so none of them waits in the node's own queue.
      node.reply(client.route, 15);
    };
    const countSlow = () => stalled.filter(({ route }) => node.isSlow(route)).length;
    for (let i = 0; i < 8; i++) await stall();
    t.is(countSlow(), 0);
    // The kernel takes some replies of each client, which stop counting at the next collection.
    while (countSlow() === 0 && stalled.length < 24) {
      await stall().then(measure);
      // The node gives that room to waiting replies at its next retry. If a new client took it first
      // each time, the waiting replies would add up until the node dropped them.
      await setTimeout(RETRY_MS_MAX + 1);
    }
    t.is(countSlow(), stalled.length);
    t.deepEqual(node.counted(), [`reject-requests ${stalled.length}`]);
    t.false(node.isSlow(healthy.route));
    for (const { socket } of stalled) socket.close();
    node.reply(healthy.route, 40);
    // ZeroMQ frees the queue of a closed connection only in a receive, and each disconnect ends one.
    for (let i = 0; i < 100 && node.isSlow(healthy.route); i++) {
      await Promise.all([node.requests.next(), healthy.socket.send('?')]);
      await measure();
    }
    t.false(node.isSlow(healthy.route));
  },
);

test.serial('only the client that overflows the queue loses its replies', async (t) => {
  const node = await openNode(t);
  const [late, hog] = [await node.connectClient(), await node.connectClient()];
  node.reply(late.route, 50);
  node.reply(hog.route, 120);
  t.false(node.isSlow(late.route), 'one client cannot use up the total');
  node.reply(hog.route, 20);
  t.deepEqual(node.counted(), ['drop-replies 1']);
  t.like(node.logged, [['reply.undelivered', { reason: 'full' }]]);
  for (let i = 0; i < 50; i++) await withTimeout(late.socket.receive(), 'no reply');
});

/** Opens a node with a stalled subscriber for each prefix, and one that reads all `kv.` events. */
async function openWithSubscribers(t: ExecutionContext, prefixes: readonly string[]) {
  const node = await openNode(t);
  for (const prefix of prefixes) {
    const stalled = await dialAndHandshake(t, node.self.events, 'SUB');
    stalled.pause();
    stalled.write(Buffer.from([0, prefix.length + 1, 1, ...Buffer.from(prefix)]));
  }
  const healthy = new Subscriber({ linger: 0, reconnectInterval: 10 });
  t.teardown(() => healthy.close());
  healthy.connect(node.self.events);
  healthy.subscribe('kv.');
  const isSubscribed = () => node.network.listSubscriptions('kv.').length > prefixes.length;
  await eventually(isSubscribed, 'no subscriptions');
  /** Publishes events, and checks that the healthy subscriber receives them. */
  const publish = async (topics: readonly string[], body: Uint8Array): Promise<void> => {
    for (const topic of topics) node.network.publish(topic, body);
    const received: string[] = [];
    for (const _ of topics)
      received.push(String((await withTimeout(healthy.receive(), 'no event'))[0]));
    t.deepEqual(received, topics);
  };
  return { ...node, publish };
}

test.serial('stalled subscribers lose their connections at 64 MiB in total', async (t) => {
  const prefixes = ['kv.a', 'kv.b', 'kv.c', 'kv.d'];
  const node = await openWithSubscribers(t, prefixes);
  for (let i = 0; i < 12; i++) await node.publish(prefixes, MIB);
  await measure();
  t.deepEqual(node.counted(), []);
  for (let i = 0; i < 18; i++) await node.publish(prefixes, MIB);
  await measureUntil(() => node.logged.length > 0);
  t.deepEqual(node.counted(), ['reset-subscribers 1']);
  t.like(node.logged, [['consumer.slow', { action: 'reset-subscribers' }]]);
  t.true(node.network.hasSubscriber('kv.z'), 'the subscriptions apply during the reset');
  await node.publish(prefixes, MIB);
  await eventually(() => node.network.listSubscriptions('kv.').length === 1, 'still subscribed');
});

test.serial('events that a stalled subscriber loses are reported once', async (t) => {
  const node = await openWithSubscribers(t, ['kv.a']);
  const warnings: Error[] = [];
  process.on('warning', (warning) => warnings.push(warning));
  const topics = Array.from({ length: 500 }, (_, i) => `kv.a${i}`);
  for (let i = 0; i < 20; i++) await node.publish(topics, MIB.subarray(0, 4000));
  await setImmediate();
  t.deepEqual(node.counted(), ['drop-events 1']);
  t.like(node.logged, [['consumer.slow', { action: 'drop-events' }]]);
  t.deepEqual(warnings, []);
});

test.serial('the link to a peer that does not read is reset at its limit in bytes', async (t) => {
  const nodes = await addresses(2);
  const logged: LoggedEvents = [];
  const network = await openNetwork({
    self: nodes[0] as NodeEndpoints,
    limits: { ...LIMITS, peerMessages: 1024, peerQueueBytes: 32 << 20 },
    logger: createRecordingLogger(logged),
  });
  t.teardown(() => network.close());
  await open(t, nodes, 2);
  network.setPeers(nodes.slice(1));
  const links = reader(network.links);
  t.deepEqual(await links.next(), up(2));
  // The peer's ZeroMQ takes 64 messages, and the kernel takes some more.
  for (let i = 0; i < 200; i++) t.true(network.toPeer(2, [MIB]));
  await measureUntil(() => logged.length > 0);
  t.like(logged, [['link.reset', { peer: 2 }]]);
  t.deepEqual(await links.take(2), [down(2), up(2)]);
});
