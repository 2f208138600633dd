import { connect as connectTcp } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { Context, Dealer, Request, Router, Subscriber } from 'zeromq';
import { generateKeyPair } from '../../../lib/auth/curve.ts';
import { diagnoseEndpoint } from '../../../lib/client/platform/probe.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import { Authenticator } from '../../../lib/transport/authenticator.ts';
import { ConnectionGate } from '../../../lib/transport/connection-gate.ts';
import { listenAt } from '../../../lib/transport/listen.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { clientPortOptions } from '../../../lib/transport/sockets.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { eventually } from '../../support/wait.ts';
import {
  ALICE,
  BOB,
  CLUSTER,
  connect,
  connectAndSend,
  EVE,
  KEYRING,
  type LoggedEvents,
  openWithKeys,
} from './auth-fixture.ts';
import { addresses, LIMITS, reader, text, waitForLinks } from './network-fixture.ts';

test('a node identifies each client by its key, whatever routing ID it claims', async (t) => {
  const nodes = await addresses(1);
  const [{ client }] = nodes as [NodeEndpoints];
  const received = reader((await openWithKeys(t, nodes)).fromClients);
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, client, BOB, 'bob', { routingId: 'alice' });
  connectAndSend(t, client, BOB, 'bob again', { routingId: 'alice' });
  connectAndSend(t, client, CLUSTER, 'a node');
  void connect(t, Request, client, BOB).send('bob by REQ');
  const messages = await received.take(5);
  t.deepEqual(
    messages
      .map(({ client: { principal }, frames }) => `${text(frames)}: ${principal?.role}`)
      .sort(),
    ['a node: admin', 'alice: write', 'bob again: read', 'bob by REQ: read', 'bob: read'],
  );
  t.deepEqual([...new Set(messages.map(({ client }) => client.address))], ['127.0.0.1']);
});

test('a claimed routing ID never overrides the one from the ZAP handler', async (t) => {
  const nodes = await addresses(1);
  const [{ client }] = nodes as [NodeEndpoints];
  const received = reader((await openWithKeys(t, nodes)).fromClients);
  for (let i = 0; i < 60; i++)
    connectAndSend(t, client, ALICE, `${i}`, { routingId: `claims ${i}` });
  const messages = await received.take(60);
  t.deepEqual(
    [...new Set(messages.map(({ client: { principal } }) => principal?.name))],
    ['alice'],
  );
});

test('unauthorized connections are rejected, logged and counted on every port', async (t) => {
  const nodes = await addresses(1);
  const [{ client, events, peer }] = nodes as [NodeEndpoints];
  const logged: LoggedEvents = [];
  const counts = new AuthMetrics();
  const network = await openWithKeys(t, nodes, { logged, counts });
  const received = reader(network.fromClients);
  const peerMessages = reader(network.fromPeers);
  for (const endpoint of [client, peer]) {
    connectAndSend(t, endpoint, EVE, 'unknown');
    connectAndSend(t, endpoint, null, 'no key');
    connectAndSend(t, endpoint, ALICE, 'another cluster', {}, EVE.publicKey);
  }
  connectAndSend(t, peer, ALICE, 'a client key on the peer port');
  for (const keys of [EVE, null]) connect(t, Subscriber, events, keys).subscribe('kv.');
  const rejected = () =>
    counts.metrics.raftmq_handshakes_refused_total
      .filter(([, count]) => count > 0)
      // A client without a key may disconnect before ZeroMQ reports the mismatch.
      .map(([labels]) => `${labels['port']} ${labels['reason']}`.replace('broken-off', 'no-key'));
  await eventually(() => new Set(rejected()).size === 9, 'not all connections were rejected');
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, peer, CLUSTER, 'a node');
  t.deepEqual(text((await received.next()).frames), ['alice']);
  t.deepEqual(text(await peerMessages.next()), ['a node']);
  t.false(network.hasSubscriberUnder('kv.'));
  const rejections = logged.map(([event, fields]) => [
    event,
    fields['port'],
    fields['key'] ?? fields['client'],
  ]);
  for (const port of ['client', 'events', 'peer']) {
    t.true(contains(rejections, ['access.refused', port, EVE.publicKey]), port);
  }
  t.true(contains(rejections, ['access.refused', 'peer', 'alice']));
});

test("the client's probe of a port is not logged as a connection without a key", async (t) => {
  const nodes = await addresses(1);
  const [{ client }] = nodes as [NodeEndpoints];
  const logged: LoggedEvents = [];
  const counts = new AuthMetrics();
  await openWithKeys(t, nodes, { logged, counts });
  const PROBES = 10;
  for (let i = 0; i < PROBES; i++) t.like(await diagnoseEndpoint(client), { isCertain: false });
  const countEnded = (): number =>
    counts.metrics.raftmq_handshakes_refused_total.reduce((sum, [, count]) => sum + count, 0);
  await eventually(() => countEnded() >= PROBES);
  t.deepEqual(logged, []);
});

test('many rejected clients that keep reconnecting do not block an authorized one', async (t) => {
  const nodes = await addresses(1);
  const [{ client }] = nodes as [NodeEndpoints];
  const counts = new AuthMetrics();
  const network = await openWithKeys(t, nodes, { counts });
  const clientCount = 12;
  for (let i = 0; i < clientCount; i++) {
    const other = i % 2 === 0 ? CLUSTER : EVE;
    connectAndSend(t, client, i % 3 === 0 ? null : EVE, 'let me in', {}, other.publicKey);
  }
  const rejected = () =>
    counts.metrics.raftmq_handshakes_refused_total.reduce((sum, [, count]) => sum + count, 0);
  await eventually(() => rejected() > 3 * clientCount, 'the clients did not reconnect');
  const alice = connectAndSend(t, client, ALICE, '0');
  const received = reader(network.fromClients);
  for (let i = 0; i < 100; i++) {
    const { client: route, frames } = await received.next();
    t.is(text(frames)[0], `${i}`);
    network.toClient(route, frames);
    await alice.receive();
    void alice.send(`${i + 1}`);
  }
});

function contains(items: readonly unknown[], item: unknown): boolean {
  return items.some((other) => isDeepStrictEqual(other, item));
}

/** Attempts to skip or downgrade the CURVE handshake. */
const BYPASS_ATTEMPTS: Readonly<Record<string, Buffer>> = {
  'ZMTP 1': Buffer.from('\x01\x00\x07\x00old v1', 'latin1'),
  'ZMTP 2': Buffer.concat([greeting(1, '').subarray(0, 11), frame(5, ''), frame(0, 'old v2')]),
  'NULL, and a frame': Buffer.concat([greeting(3, 'NULL'), ready(), frame(0, 'null')]),
  PLAIN: Buffer.concat([greeting(3, 'PLAIN'), frame(4, '\x05HELLO\x01a\x01b'), frame(0, 'plain')]),
  'CURVE, and an immediate frame': Buffer.concat([greeting(3, 'CURVE'), frame(0, 'early')]),
  'CURVE, and READY': Buffer.concat([greeting(3, 'CURVE'), ready(), frame(0, '\x01kv.')]),
  'CURVE, and MESSAGE': Buffer.concat([
    greeting(3, 'CURVE'),
    frame(4, `\x07MESSAGE${'x'.repeat(60)}`),
  ]),
};

function greeting(version: number, mechanism: string): Buffer {
  const bytes = Buffer.alloc(64);
  bytes.set([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, version, 1]);
  bytes.write(mechanism, 12);
  return bytes;
}

function frame(flags: number, body: string): Buffer {
  return Buffer.concat([Buffer.from([flags, body.length]), Buffer.from(body, 'latin1')]);
}

function ready(): Buffer {
  return frame(4, '\x05READY\x0bSocket-Type\0\0\0\x06DEALER\x08Identity\0\0\0\0');
}

test('a connection that skips or downgrades the CURVE handshake delivers no message', async (t) => {
  const nodes = await addresses(1);
  const [{ client, events, peer }] = nodes as [NodeEndpoints];
  const network = await openWithKeys(t, nodes);
  const [received, peerMessages] = [reader(network.fromClients), reader(network.fromPeers)];
  const closedConnections = [client, events, peer].flatMap((endpoint) =>
    Object.values(BYPASS_ATTEMPTS).map((bytes) => {
      return new Promise<void>((resolve) => {
        const port = Number(new URL(endpoint).port);
        const socket = connectTcp(port, '127.0.0.1', () => socket.write(bytes));
        socket.on('error', () => socket.destroy()).on('close', () => resolve());
        socket.resume();
      });
    }),
  );
  await Promise.all(closedConnections);
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, peer, CLUSTER, 'a node');
  t.deepEqual(text((await received.next()).frames), ['alice']);
  t.deepEqual(text(await peerMessages.next()), ['a node']);
  t.false(network.hasSubscriberUnder('kv.'));
});

test('connections are accepted only while a ZAP handler is running', async (t) => {
  const authenticator = new Authenticator(
    { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() },
    SILENT,
  );
  const context = new Context();
  const [node] = (await addresses(1)) as [NodeEndpoints];
  const [port, close] = listenAt(
    Router,
    context,
    clientPortOptions(LIMITS),
    node,
    'client',
    authenticator,
  );
  t.teardown(close);
  connectAndSend(t, port.lastEndpoint as string, ALICE, 'alice', { handshakeInterval: 100 });
  port.receiveTimeout = 150;
  await t.throwsAsync(port.receive(), { code: 'EAGAIN' }, 'no handler has started');
  const first = new ConnectionGate(context, null, SILENT, undefined, authenticator);
  port.receiveTimeout = -1;
  t.is(String((await port.receive())[1]), 'alice', 'the handler has started');
  await first.close();
  connectAndSend(t, port.lastEndpoint as string, BOB, 'bob');
  port.receiveTimeout = 150;
  await t.throwsAsync(port.receive(), { code: 'EAGAIN' }, 'the handler has stopped');
});

test('each ZAP request gets one reply: after the barrier if accepted, after a delay if not', async (t) => {
  const authenticator = new Authenticator(
    { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() },
    SILENT,
  );
  const context = new Context();
  const heldTasks: (() => void)[] = [];
  const barrier = { runAfter: (task: () => void) => heldTasks.push(task), close: async () => {} };
  const gate = new ConnectionGate(context, null, SILENT, undefined, authenticator, barrier);
  const zap = new Dealer({ context, linger: 0 });
  t.teardown(async () => {
    zap.close();
    await gate.close();
  });
  zap.connect('inproc://zeromq.zap.01');
  const sendZapRequest = (id: string, domain: string, key: string) =>
    zap.send(['', '1.0', id, domain, '10.0.0.1', '', 'CURVE', decodeZ85(key)]);
  await sendZapRequest('eve', 'client', EVE.publicKey);
  await sendZapRequest('alice', 'client', ALICE.publicKey);
  await sendZapRequest('node', 'peer', CLUSTER.publicKey);
  await eventually(() => heldTasks.length === 2, 'the replies did not reach the barrier');
  zap.receiveTimeout = 0;
  await t.throwsAsync(zap.receive(), { code: 'EAGAIN' }, 'no reply is sent before the barrier');
  zap.receiveTimeout = -1;
  for (const release of heldTasks) release();
  const replies: string[] = [];
  for (let i = 0; i < 3; i++) {
    const [, , id, status, , , properties] = await zap.receive();
    replies.push(`${id} ${status} ${properties?.length}`);
  }
  // The 41 bytes are: name length (1), `Identity` (8), value length (4) and routing ID (20, and 8
  // for the address).
  t.deepEqual(replies, ['alice 200 41', 'node 200 41', 'eve 400 0']);
  zap.receiveTimeout = 50;
  await t.throwsAsync(zap.receive(), { code: 'EAGAIN' }, 'no further reply is sent');
});

function decodeZ85(key: string): Buffer {
  const digits =
    '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#';
  const bytes = Buffer.alloc(32);
  for (let group = 0; group < 8; group++) {
    const characters = [...key.slice(group * 5, group * 5 + 5)];
    const value = characters.reduce((sum, item) => sum * 85 + digits.indexOf(item), 0);
    bytes.writeUInt32BE(value, group * 4);
  }
  return bytes;
}

test('revoking a key also denies its existing connections', async (t) => {
  const nodes = await addresses(1);
  const [{ client, events }] = nodes as [NodeEndpoints];
  const network = await openWithKeys(t, nodes);
  const received = reader(network.fromClients);
  const [alice, bob] = [connectAndSend(t, client, ALICE, 'a'), connectAndSend(t, client, BOB, 'b')];
  const feeds = [ALICE, BOB].map((keys) => connect(t, Subscriber, events, keys));
  for (const feed of feeds) feed.subscribe('kv.');
  // A SUB socket resubscribes only while it is being read.
  const [aliceEvent, bobEvent] = feeds.map((feed) => feed.receive()) as [
    Promise<Buffer[]>,
    Promise<Buffer[]>,
  ];
  await received.take(2);
  await eventually(() => network.hasSubscriberUnder('kv.'), 'no subscription arrived');

  const clients = new Map([...KEYRING.clients].filter(([key]) => key !== BOB.publicKey));
  network.setKeyring({ ...KEYRING, clients });
  void bob.send('b');
  t.like((await received.next()).client.principal, { name: 'bob', role: null });
  void alice.send('a');
  t.like((await received.next()).client.principal, { name: 'alice', role: 'write' });
  await eventually(
    () => !network.hasSubscriberUnder('kv.'),
    'the subscribers were not disconnected',
  );
  await eventually(() => network.hasSubscriberUnder('kv.'), 'no subscriber reconnected');
  network.publish('kv.a', Buffer.from('1'));
  t.is(String((await aliceEvent)[1]), '1');
  t.is(await Promise.race([bobEvent, pause(50, 'nothing')]), 'nothing');

  network.setKeyring(KEYRING);
  void bob.send('b');
  t.like((await received.next()).client.principal, { name: 'bob', role: 'read' });
});

test('the Authenticator throws if ZeroMQ was built without CURVE', (t) => {
  const options = { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() } as const;
  t.throws(() => new Authenticator(options, SILENT, false), {
    instanceOf: ConfigError,
    message: /does not support CURVE.*install/,
  });
});

const NEXT = generateKeyPair();
const [OLD, BOTH, SWITCHED, NEW] = [
  KEYRING,
  { ...KEYRING, rotationPairs: [NEXT] },
  { ...KEYRING, cluster: NEXT, rotationPairs: [CLUSTER] },
  { ...KEYRING, cluster: NEXT },
];

/** The pairs of settings that coexist while a cluster enables authentication or rotates its key. */
for (const [name, ...settings] of [
  ['listen and listen', { plain: 'listen' }, { plain: 'listen' }],
  ['listen and dial', { plain: 'listen' }, { plain: 'dial' }],
  ['dial and dial', { plain: 'dial' }, { plain: 'dial' }],
  ['dial and never', { plain: 'dial' }, { plain: 'never' }],
  ['never and never', {}, {}],
  ['the next key installed on one node', { keyring: OLD }, { keyring: BOTH }],
  ['the next key in use on one node', { keyring: BOTH }, { keyring: SWITCHED }],
  ['the old key removed on one node', { keyring: SWITCHED }, { keyring: NEW }],
] as const) {
  test(`two nodes exchange messages and heartbeats with ${name}`, async (t) => {
    const nodes = await addresses(2);
    const [a, b] = await Promise.all(
      settings.map((item, i) => openWithKeys(t, nodes, { id: i + 1, ...item })),
    );
    if (!a || !b) return t.fail();
    await Promise.all([waitForLinks(a), waitForLinks(b)]);
    const [receivedByA, receivedByB] = [reader(a.fromPeers), reader(b.fromPeers)];
    t.true(a.toPeer(2, [Buffer.from('to b')]));
    t.true(b.toPeer(1, [Buffer.from('to a')]));
    t.deepEqual(
      [text(await receivedByA.next()), text(await receivedByB.next())],
      [['to a'], ['to b']],
    );
    const heartbeats = reader(b.heartbeats);
    const timer = setInterval(() => a.publish('raft.heartbeat', Buffer.from('heartbeat')), 20);
    t.teardown(() => clearInterval(timer));
    t.is(text(await heartbeats.next())[1], 'heartbeat');
  });
}
