import type { Socket } from 'node:net';
import test from 'ava';
import { Dealer } from 'zeromq';
import type { LinkEvent, Network, NodeEndpoints } from '../../../lib/transport/network.ts';
import { AsyncQueue } from '../../../lib/transport/receive.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import {
  addresses,
  down,
  open,
  openAll,
  reader,
  text,
  up,
  waitForLinks,
} from './network-fixture.ts';
import { PeerProcess } from './peer-processes.ts';
import { dial, dialAndHandshake, frame, GREETING, ready, startFakePeer } from './zmtp.ts';

test('links reports when a peer connects and disconnects', async (t) => {
  const nodes = await addresses(3);
  const node1 = await open(t, nodes);
  const links = reader(node1.links);
  const node2 = await open(t, nodes, 2);
  t.deepEqual(await links.next(), up(2));
  const node3 = await open(t, nodes, 3);
  t.deepEqual(await links.next(), up(3));
  await node2.close();
  t.deepEqual(await links.next(), down(2));
  await node3.close();
  t.deepEqual(await links.next(), down(3));
  await open(t, nodes, 2);
  t.deepEqual(await links.next(), up(2));
});

test('setPeers dials new and moved peers, and disconnects removed ones', async (t) => {
  const nodes = await addresses(3);
  const [, second, third] = nodes as [NodeEndpoints, NodeEndpoints, NodeEndpoints];
  const node1 = await open(t, nodes.slice(0, 1));
  const [node2, node3] = await Promise.all([open(t, nodes, 2), open(t, nodes, 3)]);
  const links = reader(node1.links);
  t.deepEqual(node1.setPeers([second]), []);
  t.deepEqual(await links.next(), up(2));
  t.deepEqual(node1.setPeers([third]), []);
  t.deepEqual(await links.next(), down(2));
  t.false(node1.toPeer(2, [Buffer.from('a')]));
  t.deepEqual(await links.next(), up(3));
  t.true(node1.toPeer(3, [Buffer.from('b')]));
  t.deepEqual(text(await reader(node3.fromPeers).next()), ['b']);

  t.deepEqual(node1.setPeers([{ ...second, id: 3 }]), [], 'peer 3 moves to the address of peer 2');
  t.deepEqual(await links.next(), down(3));
  t.deepEqual(await links.next(), up(3));
  t.true(node1.toPeer(3, [Buffer.from('c')]));
  t.deepEqual(text(await reader(node2.fromPeers).next()), ['c']);
});

test('setPeers keeps an unchanged link, and reports and skips an invalid endpoint', async (t) => {
  const nodes = await addresses(2);
  const [, second] = nodes as [NodeEndpoints, NodeEndpoints];
  const node1 = await open(t, nodes);
  await open(t, nodes, 2);
  await waitForLinks(node1);
  const problems = node1.setPeers([{ ...second }, { ...second, id: 7, peer: 'tcp://*:1' }]);
  t.is(problems.length, 1);
  t.regex(problems[0] ?? '', /^peer of node 7: found "tcp:\/\/\*:1", but \* is a wildcard address/);
  t.true(node1.toPeer(2, [Buffer.from('a')]));
  t.false(node1.toPeer(7, [Buffer.from('a')]));
});

test.serial('after a failed send, the link reconnects and delivers the next message', async (t) => {
  const nodes = await addresses(2);
  const node1 = await open(t, nodes);
  const node2 = await open(t, nodes, 2);
  const links = reader(node1.links);
  t.deepEqual(await links.next(), up(2));
  // Simulate a link that breaks after the first frame, where ZeroMQ drops the remaining ones.
  const failSend = (): Promise<void> => {
    Reflect.deleteProperty(Dealer.prototype, 'send'); // Restore the inherited native method.
    return Promise.reject(new Error('refused'));
  };
  Object.defineProperty(Dealer.prototype, 'send', { value: failSend, configurable: true });
  t.true(node1.toPeer(2, [Buffer.from('a'), Buffer.from('b')]));
  t.deepEqual(await links.next(), down(2));
  t.deepEqual(await links.next(), up(2));
  t.true(node1.toPeer(2, [Buffer.from('c'), Buffer.from('d')]));
  t.deepEqual(text(await reader(node2.fromPeers).next()), ['c', 'd']);
});

test('a full AsyncQueue keeps the newest items', async (t) => {
  const queue = new AsyncQueue<number>(64);
  const heartbeats = Array.from({ length: 500 }, (_, i) => i + 1);
  for (const heartbeat of heartbeats) queue.push(heartbeat);
  queue.end();
  const received: number[] = [];
  for await (const heartbeat of queue) received.push(heartbeat);
  t.deepEqual(received, heartbeats.slice(-64));
});

test('ending an AsyncQueue wakes a waiting consumer, with the error if there is one', async (t) => {
  const endingQueue = new AsyncQueue<LinkEvent>();
  const ended = reader(endingQueue).next();
  endingQueue.end();
  await t.throwsAsync(ended, { message: 'the iterator has ended' });
  const failingQueue = new AsyncQueue<LinkEvent>();
  const failed = reader(failingQueue).next();
  failingQueue.end(new Error('no more sockets'));
  await t.throwsAsync(failed, { message: 'no more sockets' });
});

/** ZeroMQ alone would never reconnect after any of these responses. */
const comesUpAfter = test.macro({
  async exec(t, response: Buffer) {
    const nodes = await addresses(2);
    const [peer, events] = [nodes[1]?.peer ?? '', nodes[1]?.events ?? ''];
    const fakePeers = await Promise.all([
      startFakePeer(t, peer, (socket) => socket.write(response)),
      startFakePeer(t, events, (socket) => socket.write(response)),
    ]);
    const node1 = await open(t, nodes);
    await Promise.all(fakePeers.map(({ connected }) => connected));
    await Promise.all(fakePeers.map(({ shutDown }) => shutDown()));
    const node2 = await open(t, nodes, 2);
    await waitForLinks(node1);
    await assertSingleConnection(t, node1, node2);
  },
  title: (name) => `a link comes up after ${name} first occupied the address`,
});

/** Asserts that there is only one connection: messages stay in order and heartbeats arrive once. */
async function assertSingleConnection(
  t: { deepEqual(actual: unknown, expected: unknown): unknown },
  node1: Network,
  node2: Network,
): Promise<void> {
  const numbers = Array.from({ length: 50 }, (_, i) => `${i}`);
  for (const number of numbers) node1.toPeer(2, [Buffer.from(number)]);
  const messages = await reader(node2.fromPeers).take(numbers.length);
  t.deepEqual(messages.flatMap(text), numbers);

  const heartbeats = reader(node1.heartbeats);
  const first = heartbeats.next();
  // A subscriber cannot know when its subscription has arrived, so publish repeatedly.
  const timer = setInterval(() => node2.publish('raft.heartbeat', Buffer.from('early')), 5);
  await first;
  clearInterval(timer);
  node2.publish('raft.heartbeat', Buffer.from('once'));
  node2.publish('raft.heartbeat', Buffer.from('last'));
  const received: (string | undefined)[] = [];
  while (received.at(-1) !== 'last') received.push(text(await heartbeats.next())[1]);
  t.deepEqual(
    received.filter((heartbeat) => heartbeat !== 'early'),
    ['once', 'last'],
  );
}

test(
  'a broken ZMTP server',
  comesUpAfter,
  Buffer.concat([GREETING, Buffer.from('\x04\x0bnonsense...')]),
);
test('a socket of the wrong type', comesUpAfter, Buffer.concat([GREETING, ready('PAIR')]));
test('a web server', comesUpAfter, Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'.padEnd(100)));

test('a link comes up even if an earlier server left the handshake unfinished', async (t) => {
  const nodes = await addresses(2);
  const node1 = await open(t, nodes);
  const { connected, close } = await startFakePeer(t, nodes[1]?.peer ?? '', (socket) =>
    socket.write('HTTP/1.1 200 OK\r\n\r\n'),
  );
  await connected;
  close();
  await open(t, nodes, 2);
  await waitForLinks(node1);
  t.true(node1.toPeer(2, [Buffer.from('to the node')]));
});

test('garbage on every port does not affect the peer links', async (t) => {
  const nodes = await addresses(2);
  const [node1, node2] = (await openAll(t, nodes)) as [Network, Network];
  const { peer, client, events } = nodes[1] as (typeof nodes)[number];
  const garbage = [
    Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    Buffer.alloc(4096, 0xff),
    Buffer.alloc(4096, 0x77),
    // This frame claims to have 2^62 bytes.
    Buffer.concat([Buffer.from([2, 0x40, 0, 0, 0, 0, 0, 0, 0]), Buffer.alloc(512)]),
    // This message never ends.
    Buffer.concat(Array.from({ length: 64 }, () => frame(Buffer.alloc(99), true))),
  ];
  const ports = { DEALER: peer, REQ: client, SUB: events };
  for (const [socketType, endpoint] of Object.entries(ports)) {
    for (const bytes of garbage) {
      await sendAndClose(await dial(t, endpoint), bytes);
      await sendAndClose(await dialAndHandshake(t, endpoint, socketType), bytes);
    }
  }
  await assertSingleConnection(t, node1, node2);
});

/** Sends `bytes`, and resolves when both sides have closed. */
async function sendAndClose(socket: Socket, bytes: Buffer): Promise<void> {
  socket.resume();
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  socket.end(bytes);
  await closed;
}

const ONE_KIB_FRAME = Buffer.alloc(1024);

/** Sends to `peer` until its link is full, and returns the number of accepted messages. */
async function fillLink(network: Network, peer: number): Promise<number> {
  let accepted = 0;
  for (let consecutiveFailures = 0; consecutiveFailures < 20;) {
    if (network.toPeer(peer, [Buffer.from(`${accepted}`), ONE_KIB_FRAME])) {
      accepted++;
      consecutiveFailures = 0;
    } else {
      consecutiveFailures++;
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
  return accepted;
}

test('a peer message arrives unchanged and without a routing ID', async (t) => {
  const [node1, node2] = await openAll(t, await addresses(2));
  t.true(node1?.toPeer(2, [Buffer.from('header'), ONE_KIB_FRAME]));
  t.true(node1?.toPeer(2, [Buffer.from('alone')]));
  const messages = reader((node2 as Network).fromPeers);
  t.deepEqual(await messages.next(), [Buffer.from('header'), ONE_KIB_FRAME]);
  t.deepEqual(text(await messages.next()), ['alone']);
});

test('toPeer returns false for an unknown or disconnected peer', async (t) => {
  const nodes = await addresses(2);
  const node1 = await open(t, nodes);
  t.false(node1.toPeer(2, [ONE_KIB_FRAME]), 'no link yet');
  t.false(node1.toPeer(3, [ONE_KIB_FRAME]), 'no such peer');
  await node1.close();
  t.false(node1.toPeer(2, [ONE_KIB_FRAME]), 'closed');
});

test('a node that does not read peer messages applies backpressure and loses none', async (t) => {
  const [node1, node2] = await openAll(t, await addresses(2));
  const accepted = await fillLink(node1 as Network, 2);
  const messages = await reader((node2 as Network).fromPeers).take(accepted);
  t.deepEqual(
    messages.map(([first]) => String(first)),
    Array.from({ length: accepted }, (_, i) => `${i}`),
  );
  t.true(node1?.toPeer(2, [ONE_KIB_FRAME]), 'the link has capacity again');
});

test('a peer that restarts after a kill receives no stale messages', async (t) => {
  const nodes = await addresses(2);
  const node1 = await open(t, nodes);
  const links = reader(node1.links);
  const firstProcess = await PeerProcess.start(t, nodes, 2);
  t.true((await links.next()).up);
  t.true(node1.toPeer(2, [Buffer.from('before')]));
  await eventually(() => firstProcess.received.length === 1, 'the message did not arrive');
  firstProcess.pause();
  await fillLink(node1, 2);
  await firstProcess.kill();
  t.false((await links.next()).up);
  for (let i = 0; i < 500; i++) t.false(node1.toPeer(2, [Buffer.from('while it is away')]));
  const restartedProcess = await PeerProcess.start(t, nodes, 2);
  t.true((await links.next()).up);
  t.true(node1.toPeer(2, [Buffer.from('after')]));
  await eventually(() => restartedProcess.received.length > 0, 'the message did not arrive');
  t.deepEqual(restartedProcess.received, ['after']);
});

test('a peer that is stopped or does not read does not block the others', async (t) => {
  const nodes = await addresses(4);
  const node1 = await open(t, nodes);
  await PeerProcess.start(t, nodes, 2, 'ignores');
  const stopped = await PeerProcess.start(t, nodes, 3);
  const healthy = await open(t, nodes, 4);
  await waitForLinks(node1, 3);
  stopped.pause();
  await Promise.all([fillLink(node1, 2), fillLink(node1, 3)]);
  const messages = reader(healthy.fromPeers);
  for (let i = 0; i < 200; i++) {
    for (const peer of [2, 3]) node1.toPeer(peer, [ONE_KIB_FRAME]);
    t.true(node1.toPeer(4, [Buffer.from(`${i}`)]));
    t.deepEqual(text(await messages.next()), [`${i}`]);
  }
  stopped.resume();
  await eventually(() => stopped.received.length > 0, 'the peer did not resume');
});

test('an oversized frame closes only its own connection', async (t) => {
  const nodes = await addresses(2);
  const [node1, node2] = await openAll(t, nodes);
  const sender = new Dealer({ linger: 0 });
  t.teardown(() => sender.close());
  sender.connect(nodes[1]?.peer ?? '');
  await sender.send('first');
  const messages = reader((node2 as Network).fromPeers);
  t.deepEqual(text(await messages.next()), ['first']);
  const disconnected = new Promise((resolve) => sender.events.on('disconnect', resolve));
  await sender.send([Buffer.from('header'), Buffer.alloc((1 << 20) + 1)]);
  await withTimeout(disconnected, 'the connection was not closed');
  await sender.send('again');
  t.true(node1?.toPeer(2, [Buffer.from('others')]));
  const next = (await messages.take(2)).flatMap(text).sort();
  t.deepEqual(
    next,
    ['again', 'others'],
    'the sender can reconnect, and the oversized message is dropped',
  );
});
