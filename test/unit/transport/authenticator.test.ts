import { connect as connectTcp } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { Context, Dealer, Request, Router, Subscriber } from 'zeromq';
import { generateKeyPair } from '../../../lib/auth/curve.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import { Authenticator } from '../../../lib/transport/authenticator.ts';
import { warnAboutEndpoints } from '../../../lib/transport/bind-retry.ts';
import { ConnectionGate } from '../../../lib/transport/connection-gate.ts';
import { listenAt } from '../../../lib/transport/listen.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { clientPortOptions } from '../../../lib/transport/sockets.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import {
  ALICE,
  BOB,
  CLUSTER,
  connect,
  connectAndSend,
  createRecordingLogger,
  EVE,
  KEYRING,
  type LoggedEvents,
  openWithKeys,
} from './auth-fixture.ts';
import { addresses, eventually, LIMITS, reader, text, waitForLinks } from './network-fixture.ts';

test('a node knows each client by its key, whatever that claims', async (t) => {
  const all = await addresses(1);
  const [{ client }] = all as [NodeEndpoints];
  const received = reader((await openWithKeys(t, all)).fromClients);
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, client, BOB, 'bob', { routingId: 'alice' });
  connectAndSend(t, client, BOB, 'bob again', { routingId: 'alice' });
  connectAndSend(t, client, CLUSTER, 'a node');
  void connect(t, Request, client, BOB).send('bob by REQ');
  const heard = await received.take(5);
  t.deepEqual(
    heard.map(({ client: { principal }, frames }) => `${text(frames)}: ${principal?.role}`).sort(),
    ['a node: admin', 'alice: write', 'bob again: read', 'bob by REQ: read', 'bob: read'],
  );
});

test('what a client claims never overtakes the answer about its key', async (t) => {
  const all = await addresses(1);
  const [{ client }] = all as [NodeEndpoints];
  const received = reader((await openWithKeys(t, all)).fromClients);
  for (let i = 0; i < 60; i++)
    connectAndSend(t, client, ALICE, `${i}`, { routingId: `claims ${i}` });
  const heard = await received.take(60);
  t.deepEqual([...new Set(heard.map(({ client: { principal } }) => principal?.name))], ['alice']);
});

test('strangers are refused at every port, told and counted', async (t) => {
  const all = await addresses(1);
  const [{ client, events, peer }] = all as [NodeEndpoints];
  const logged: LoggedEvents = [];
  const counts = new AuthMetrics();
  const network = await openWithKeys(t, all, { logged, counts });
  const received = reader(network.fromClients);
  const mail = reader(network.fromPeers);
  for (const at of [client, peer]) {
    connectAndSend(t, at, EVE, 'unknown');
    connectAndSend(t, at, null, 'no key');
    connectAndSend(t, at, ALICE, 'another cluster', {}, EVE.publicKey);
  }
  connectAndSend(t, peer, ALICE, 'a client where nodes meet');
  for (const keys of [EVE, null]) connect(t, Subscriber, events, keys).subscribe('kv.');
  const refused = () =>
    counts.metrics.raftmq_handshakes_refused_total
      .filter(([, times]) => times > 0)
      // one without a key may go before ZeroMQ says so
      .map(([labels]) => `${labels['port']} ${labels['reason']}`.replace('broken-off', 'no-key'));
  await eventually(() => new Set(refused()).size === 9, 'not all were refused');
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, peer, CLUSTER, 'a node');
  t.deepEqual(text((await received.next()).frames), ['alice']);
  t.deepEqual(text(await mail.next()), ['a node']);
  t.false(network.hasSubscriberUnder('kv.'));
  const unknown = logged.map(([event, fields]) => [
    event,
    fields['port'],
    fields['key'] ?? fields['client'],
  ]);
  for (const port of ['client', 'events', 'peer']) {
    t.true(isIn(unknown, ['access.refused', port, EVE.publicKey]), port);
  }
  t.true(isIn(unknown, ['access.refused', 'peer', 'alice']));
});

test('a crowd that is refused and dials again neither gets in nor holds up others', async (t) => {
  const all = await addresses(1);
  const [{ client }] = all as [NodeEndpoints];
  const counts = new AuthMetrics();
  const network = await openWithKeys(t, all, { counts });
  const crowd = 12;
  for (let i = 0; i < crowd; i++) {
    const other = i % 2 === 0 ? CLUSTER : EVE;
    connectAndSend(t, client, i % 3 === 0 ? null : EVE, 'let me in', {}, other.publicKey);
  }
  const refused = () =>
    counts.metrics.raftmq_handshakes_refused_total.reduce((sum, [, times]) => sum + times, 0);
  await eventually(() => refused() > 3 * crowd, 'they do not dial again');
  const alice = connectAndSend(t, client, ALICE, '0');
  const received = reader(network.fromClients);
  for (let i = 0; i < 100; i++) {
    const { client: asker, frames } = await received.next();
    t.is(text(frames)[0], `${i}`);
    network.toClient(asker, frames);
    await alice.receive();
    void alice.send(`${i + 1}`);
  }
});

function isIn(all: readonly unknown[], one: unknown): boolean {
  return all.some((other) => isDeepStrictEqual(other, one));
}

/** What a stranger may send in place of a handshake, after the greeting of ZMTP or without one. */
const OLD_PROTOCOLS: Readonly<Record<string, Buffer>> = {
  'ZMTP 1': Buffer.from('\x01\x00\x07\x00old v1', 'latin1'),
  'ZMTP 2': Buffer.concat([greeting(1, '').subarray(0, 11), frame(5, ''), frame(0, 'old v2')]),
  'NULL, and a frame': Buffer.concat([greeting(3, 'NULL'), ready(), frame(0, 'null')]),
  PLAIN: Buffer.concat([greeting(3, 'PLAIN'), frame(4, '\x05HELLO\x01a\x01b'), frame(0, 'plain')]),
  'CURVE, and a frame at once': Buffer.concat([greeting(3, 'CURVE'), frame(0, 'early')]),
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

test('nothing of any old protocol reaches a node', async (t) => {
  const all = await addresses(1);
  const [{ client, events, peer }] = all as [NodeEndpoints];
  const network = await openWithKeys(t, all);
  const [received, mail] = [reader(network.fromClients), reader(network.fromPeers)];
  const ended = [client, events, peer].flatMap((endpoint) =>
    Object.values(OLD_PROTOCOLS).map((bytes) => {
      return new Promise<void>((resolve) => {
        const port = Number(new URL(endpoint).port);
        const socket = connectTcp(port, '127.0.0.1', () => socket.write(bytes));
        socket.on('error', () => socket.destroy()).on('close', () => resolve());
        socket.resume();
      });
    }),
  );
  await Promise.all(ended);
  connectAndSend(t, client, ALICE, 'alice');
  connectAndSend(t, peer, CLUSTER, 'a node');
  t.deepEqual(text((await received.next()).frames), ['alice']);
  t.deepEqual(text(await mail.next()), ['a node']);
  t.false(network.hasSubscriberUnder('kv.'));
});

test('without a handler that answers nobody comes in, and a slow one only makes them wait', async (t) => {
  const access = new Authenticator(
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
    access,
  );
  t.teardown(close);
  connectAndSend(t, port.lastEndpoint as string, ALICE, 'alice', { handshakeInterval: 100 });
  port.receiveTimeout = 150;
  await t.throwsAsync(port.receive(), { code: 'EAGAIN' }, 'there is no handler');
  const first = new ConnectionGate(context, null, SILENT, undefined, access);
  port.receiveTimeout = -1;
  t.is(String((await port.receive())[1]), 'alice', 'it is there later');
  await first.close();
  connectAndSend(t, port.lastEndpoint as string, BOB, 'bob');
  port.receiveTimeout = 150;
  await t.throwsAsync(port.receive(), { code: 'EAGAIN' }, 'it has ended');
});

test('each question is answered once: of a key behind the barrier, of a stranger last', async (t) => {
  const access = new Authenticator(
    { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() },
    SILENT,
  );
  const context = new Context();
  const held: (() => void)[] = [];
  const barrier = { afterPass: (task: () => void) => held.push(task), close: async () => {} };
  const admission = new ConnectionGate(context, null, SILENT, undefined, access, barrier);
  const asking = new Dealer({ context, linger: 0 });
  t.teardown(async () => {
    asking.close();
    await admission.close();
  });
  asking.connect('inproc://zeromq.zap.01');
  const ask = (id: string, domain: string, key: string) =>
    asking.send(['', '1.0', id, domain, '10.0.0.1', '', 'CURVE', bytesOf(key)]);
  await ask('eve', 'client', EVE.publicKey);
  await ask('alice', 'client', ALICE.publicKey);
  await ask('node', 'peer', CLUSTER.publicKey);
  await eventually(() => held.length === 2, 'an answer did not wait');
  asking.receiveTimeout = 0;
  await t.throwsAsync(asking.receive(), { code: 'EAGAIN' }, 'answers wait');
  asking.receiveTimeout = -1;
  for (const answer of held) answer();
  const answers: string[] = [];
  for (let i = 0; i < 3; i++) {
    const [, , id, status, , , properties] = await asking.receive();
    answers.push(`${id} ${status} ${properties?.length}`);
  }
  // one byte for the length of the name `Identity`, that, four for the length of the value, and the value
  t.deepEqual(answers, ['alice 200 33', 'node 200 33', 'eve 400 0']);
  asking.receiveTimeout = 50;
  await t.throwsAsync(asking.receive(), { code: 'EAGAIN' }, 'that was all');
});

function bytesOf(key: string): Buffer {
  const digits =
    '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#';
  const bytes = Buffer.alloc(32);
  for (let five = 0; five < 8; five++) {
    const characters = [...key.slice(five * 5, five * 5 + 5)];
    const value = characters.reduce((sum, one) => sum * 85 + digits.indexOf(one), 0);
    bytes.writeUInt32BE(value, five * 4);
  }
  return bytes;
}

test('a key that is taken away opens nothing more, on old connections too', async (t) => {
  const all = await addresses(1);
  const [{ client, events }] = all as [NodeEndpoints];
  const network = await openWithKeys(t, all);
  const received = reader(network.fromClients);
  const [alice, bob] = [connectAndSend(t, client, ALICE, 'a'), connectAndSend(t, client, BOB, 'b')];
  const feeds = [ALICE, BOB].map((keys) => connect(t, Subscriber, events, keys));
  for (const feed of feeds) feed.subscribe('kv.');
  // a SUB that nobody reads does not subscribe again
  const [hers, his] = feeds.map((feed) => feed.receive()) as [Promise<Buffer[]>, Promise<Buffer[]>];
  await received.take(2);
  await eventually(() => network.hasSubscriberUnder('kv.'), 'nobody subscribed');

  const clients = new Map([...KEYRING.clients].filter(([key]) => key !== BOB.publicKey));
  network.setKeyring({ ...KEYRING, clients });
  void bob.send('b');
  t.like((await received.next()).client.principal, { name: 'bob', role: null });
  void alice.send('a');
  t.like((await received.next()).client.principal, { name: 'alice', role: 'write' });
  await eventually(() => !network.hasSubscriberUnder('kv.'), 'subscribers stayed');
  await eventually(() => network.hasSubscriberUnder('kv.'), 'none came back');
  network.publish('kv.a', Buffer.from('1'));
  t.is(String((await hers)[1]), '1');
  t.is(await Promise.race([his, pause(50, 'nothing')]), 'nothing');

  network.setKeyring(KEYRING);
  void bob.send('b');
  t.like((await received.next()).client.principal, { name: 'bob', role: 'read' });
});

test('a node without keys says so once if other machines can reach it', async (t) => {
  const told: LoggedEvents = [];
  const warn = (...hosts: readonly string[]) => {
    const places = hosts.map((host) => ({ endpoint: `tcp://${host}:7201`, setting: 'client' }));
    return warnAboutEndpoints(places, false, createRecordingLogger(told));
  };
  await warn('127.0.0.1', 'localhost', '[::1]');
  t.deepEqual(told, []);
  await warn('127.0.0.1', '10.0.0.1', '0.0.0.0');
  t.deepEqual(told, [['access.open', { endpoint: 'tcp://10.0.0.1:7201' }]]);
});

test('a ZeroMQ without CURVE is told at the start', (t) => {
  const options = { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() } as const;
  t.throws(() => new Authenticator(options, SILENT, false), {
    instanceOf: ConfigError,
    message: /access\.keys.*without CURVE.*install/,
  });
});

const NEXT = generateKeyPair();
const [OLD, BOTH, SWITCHED, NEW] = [
  KEYRING,
  { ...KEYRING, rotationPairs: [NEXT] },
  { ...KEYRING, cluster: NEXT, rotationPairs: [CLUSTER] },
  { ...KEYRING, cluster: NEXT },
];

/** Nodes that stand beside each other while a cluster moves to keys, and to others. */
for (const [name, ...two] of [
  ['listen and listen', { plain: 'listen' }, { plain: 'listen' }],
  ['listen and dial', { plain: 'listen' }, { plain: 'dial' }],
  ['dial and dial', { plain: 'dial' }, { plain: 'dial' }],
  ['dial and never', { plain: 'dial' }, { plain: 'never' }],
  ['never and never', {}, {}],
  ['the next key on one of them', { keyring: OLD }, { keyring: BOTH }],
  ['the next key in use on one of them', { keyring: BOTH }, { keyring: SWITCHED }],
  ['the old key gone on one of them', { keyring: SWITCHED }, { keyring: NEW }],
] as const) {
  test(`nodes reach each other: ${name}`, async (t) => {
    const all = await addresses(2);
    const [a, b] = await Promise.all(
      two.map((one, i) => openWithKeys(t, all, { id: i + 1, ...one })),
    );
    if (!a || !b) return t.fail();
    await Promise.all([waitForLinks(a), waitForLinks(b)]);
    const [atA, atB] = [reader(a.fromPeers), reader(b.fromPeers)];
    t.true(a.toPeer(2, [Buffer.from('to b')]));
    t.true(b.toPeer(1, [Buffer.from('to a')]));
    t.deepEqual([text(await atA.next()), text(await atB.next())], [['to a'], ['to b']]);
    const beats = reader(b.heartbeats);
    const beating = setInterval(() => a.publish('raft.heartbeat', Buffer.from('beat')), 20);
    t.teardown(() => clearInterval(beating));
    t.is(text(await beats.next())[1], 'beat');
  });
}
