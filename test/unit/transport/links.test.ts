import type { Socket } from 'node:net';
import test from 'ava';
import { Dealer } from 'zeromq';
import type { LinkEvent, Network, NodeEndpoints } from '../../../lib/transport/network.ts';
import { AsyncQueue } from '../../../lib/transport/receive.ts';
import {
  addresses,
  down,
  eventually,
  open,
  openAll,
  reader,
  text,
  up,
  waitForLinks,
  withTimeout,
} from './network-fixture.ts';
import { PeerProcess } from './peer-processes.ts';
import { dial, frame, GREETING, ready, shakeHands, startFakePeer } from './zmtp.ts';

test('links tell when a peer comes and when it goes', async (t) => {
  const all = await addresses(3);
  const one = await open(t, all);
  const links = reader(one.links);
  const two = await open(t, all, 2);
  t.deepEqual(await links.next(), up(2));
  const three = await open(t, all, 3);
  t.deepEqual(await links.next(), up(3));
  await two.close();
  t.deepEqual(await links.next(), down(2));
  await three.close();
  t.deepEqual(await links.next(), down(3));
  await open(t, all, 2);
  t.deepEqual(await links.next(), up(2));
});

test('peers come and go: whoever is new is dialled, whoever is left out is not any more', async (t) => {
  const all = await addresses(3);
  const [, second, third] = all as [NodeEndpoints, NodeEndpoints, NodeEndpoints];
  const one = await open(t, all.slice(0, 1));
  const [two, three] = await Promise.all([open(t, all, 2), open(t, all, 3)]);
  const links = reader(one.links);
  t.deepEqual(one.setPeers([second]), []);
  t.deepEqual(await links.next(), up(2));
  t.deepEqual(one.setPeers([third]), []);
  t.deepEqual(await links.next(), down(2));
  t.false(one.toPeer(2, [Buffer.from('a')]));
  t.deepEqual(await links.next(), up(3));
  t.true(one.toPeer(3, [Buffer.from('b')]));
  t.deepEqual(text(await reader(three.fromPeers).next()), ['b']);

  t.deepEqual(
    one.setPeers([{ ...second, id: 3 }]),
    [],
    'the third has moved to where the second is',
  );
  t.deepEqual(await links.next(), down(3));
  t.deepEqual(await links.next(), up(3));
  t.true(one.toPeer(3, [Buffer.from('c')]));
  t.deepEqual(text(await reader(two.fromPeers).next()), ['c']);
});

test('a link to a peer that stays is left alone, and an endpoint that is none is told and left out', async (t) => {
  const all = await addresses(2);
  const [, second] = all as [NodeEndpoints, NodeEndpoints];
  const one = await open(t, all);
  await open(t, all, 2);
  await waitForLinks(one);
  const problems = one.setPeers([{ ...second }, { ...second, id: 7, peer: 'tcp://*:1' }]);
  t.is(problems.length, 1);
  t.regex(problems[0] ?? '', /^peer of node 7: found "tcp:\/\/\*:1", but nobody can connect/);
  t.true(one.toPeer(2, [Buffer.from('a')]));
  t.false(one.toPeer(7, [Buffer.from('a')]));
});

test.serial(
  'after a message that a broken link refused the next one arrives, and the break is told',
  async (t) => {
    const all = await addresses(2);
    const one = await open(t, all);
    const two = await open(t, all, 2);
    const links = reader(one.links);
    t.deepEqual(await links.next(), up(2));
    // As when the link breaks after the first frame: ZeroMQ waits for the others, to drop them.
    const refuse = (): Promise<void> => {
      Reflect.deleteProperty(Dealer.prototype, 'send'); // what is native comes to light again
      return Promise.reject(new Error('refused'));
    };
    Object.defineProperty(Dealer.prototype, 'send', { value: refuse, configurable: true });
    t.true(one.toPeer(2, [Buffer.from('a'), Buffer.from('b')]));
    t.deepEqual(await links.next(), down(2));
    t.deepEqual(await links.next(), up(2));
    t.true(one.toPeer(2, [Buffer.from('c'), Buffer.from('d')]));
    t.deepEqual(text(await reader(two.fromPeers).next()), ['c', 'd']);
  },
);

test('N10: of beats that nobody reads the newest are kept', async (t) => {
  const pushed = new AsyncQueue<number>(64);
  const beats = Array.from({ length: 500 }, (_, i) => i + 1);
  for (const beat of beats) pushed.push(beat);
  pushed.end();
  const read: number[] = [];
  for await (const beat of pushed) read.push(beat);
  t.deepEqual(read, beats.slice(-64));
});

test('a reader that waits is told of the end, or why there is one', async (t) => {
  const ends = new AsyncQueue<LinkEvent>();
  const ended = reader(ends).next();
  ends.end();
  await t.throwsAsync(ended, { message: 'it has ended' });
  const fails = new AsyncQueue<LinkEvent>();
  const failed = reader(fails).next();
  fails.end(new Error('no more sockets'));
  await t.throwsAsync(failed, { message: 'no more sockets' });
});

/** ZeroMQ by itself would never connect again after any of these. */
const comesUpAfter = test.macro({
  async exec(t, says: Buffer) {
    const all = await addresses(2);
    const [mail, events] = [all[1]?.peer ?? '', all[1]?.events ?? ''];
    const impostors = await Promise.all([
      startFakePeer(t, mail, (socket) => socket.write(says)),
      startFakePeer(t, events, (socket) => socket.write(says)),
    ]);
    const one = await open(t, all);
    await Promise.all(impostors.map(({ connected }) => connected));
    await Promise.all(impostors.map(({ shutDown }) => shutDown()));
    const two = await open(t, all, 2);
    await waitForLinks(one);
    await hearsOnce(t, one, two);
  },
  title: (name) => `a link comes up although ${name} answered first`,
});

/** There is one connection, not two: mail keeps its order, and beats come once. */
async function hearsOnce(
  t: { deepEqual(actual: unknown, expected: unknown): unknown },
  one: Network,
  two: Network,
): Promise<void> {
  const numbers = Array.from({ length: 50 }, (_, i) => `${i}`);
  for (const number of numbers) one.toPeer(2, [Buffer.from(number)]);
  const mail = await reader(two.fromPeers).take(numbers.length);
  t.deepEqual(mail.flatMap(text), numbers);

  const beats = reader(one.heartbeats);
  const first = beats.next();
  // a subscription is on its way for a while, and nobody tells when it has arrived
  const timer = setInterval(() => two.publish('raft.heartbeat', Buffer.from('early')), 5);
  await first;
  clearInterval(timer);
  two.publish('raft.heartbeat', Buffer.from('once'));
  two.publish('raft.heartbeat', Buffer.from('last'));
  const heard: (string | undefined)[] = [];
  while (heard.at(-1) !== 'last') heard.push(text(await beats.next())[1]);
  t.deepEqual(
    heard.filter((beat) => beat !== 'early'),
    ['once', 'last'],
  );
}

test('a broken ZMTP', comesUpAfter, Buffer.concat([GREETING, Buffer.from('\x04\x0bnonsense...')]));
test('the wrong kind of socket', comesUpAfter, Buffer.concat([GREETING, ready('PAIR')]));
test('a web server', comesUpAfter, Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'.padEnd(100)));

test('a link comes up although what answers there neither speaks nor hangs up', async (t) => {
  const all = await addresses(2);
  const one = await open(t, all);
  const { connected, close } = await startFakePeer(t, all[1]?.peer ?? '', (socket) =>
    socket.write('HTTP/1.1 200 OK\r\n\r\n'),
  );
  await connected;
  close();
  await open(t, all, 2);
  await waitForLinks(one);
  t.true(one.toPeer(2, [Buffer.from('to the node')]));
});

test('garbage on every port disturbs nobody', async (t) => {
  const all = await addresses(2);
  const [one, two] = (await openAll(t, all)) as [Network, Network];
  const { peer, client, events } = all[1] as (typeof all)[number];
  const garbage = [
    Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    Buffer.alloc(4096, 0xff),
    Buffer.alloc(4096, 0x77),
    // a frame that claims 2^62 bytes
    Buffer.concat([Buffer.from([2, 0x40, 0, 0, 0, 0, 0, 0, 0]), Buffer.alloc(512)]),
    // a message that never ends
    Buffer.concat(Array.from({ length: 64 }, () => frame(Buffer.alloc(99), true))),
  ];
  const ports = { DEALER: peer, REQ: client, SUB: events };
  for (const [socketType, endpoint] of Object.entries(ports)) {
    for (const bytes of garbage) {
      await say(await dial(t, endpoint), bytes);
      await say(await shakeHands(t, endpoint, socketType), bytes);
    }
  }
  await hearsOnce(t, one, two);
});

/** Resolves when the other side has hung up, too. */
async function say(socket: Socket, bytes: Buffer): Promise<void> {
  socket.resume();
  const gone = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  socket.end(bytes);
  await gone;
}

const KIB = Buffer.alloc(1024);

/** Sends to `peer` until it takes no more, and tells how many messages it took. */
async function fill(network: Network, peer: number): Promise<number> {
  let taken = 0;
  for (let refusedInARow = 0; refusedInARow < 20; ) {
    if (network.toPeer(peer, [Buffer.from(`${taken}`), KIB])) {
      taken++;
      refusedInARow = 0;
    } else {
      refusedInARow++;
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
  return taken;
}

test('mail arrives as it was sent, without a trace of the connection', async (t) => {
  const [one, two] = await openAll(t, await addresses(2));
  t.true(one?.toPeer(2, [Buffer.from('header'), KIB]));
  t.true(one?.toPeer(2, [Buffer.from('alone')]));
  const mail = reader((two as Network).fromPeers);
  t.deepEqual(await mail.next(), [Buffer.from('header'), KIB]);
  t.deepEqual(text(await mail.next()), ['alone']);
});

test('mail to a peer that nobody knows, or that is not there, is refused at once', async (t) => {
  const all = await addresses(2);
  const one = await open(t, all);
  t.false(one.toPeer(2, [KIB]), 'no link yet');
  t.false(one.toPeer(3, [KIB]), 'no such peer');
  await one.close();
  t.false(one.toPeer(2, [KIB]), 'closed');
});

test('N09: a node that does not ask for mail slows its peers down, and loses nothing that was taken', async (t) => {
  const [one, two] = await openAll(t, await addresses(2));
  const taken = await fill(one as Network, 2);
  const mail = await reader((two as Network).fromPeers).take(taken);
  t.deepEqual(
    mail.map(([first]) => String(first)),
    Array.from({ length: taken }, (_, i) => `${i}`),
  );
  t.true(one?.toPeer(2, [KIB]), 'there is room again');
});

test('N11: a peer that was killed finds nothing of old when it returns', async (t) => {
  const all = await addresses(2);
  const one = await open(t, all);
  const links = reader(one.links);
  const before = await PeerProcess.start(t, all, 2);
  t.true((await links.next()).up);
  t.true(one.toPeer(2, [Buffer.from('before')]));
  await eventually(() => before.received.length === 1, 'mail did not arrive');
  before.stop();
  await fill(one, 2);
  await before.kill();
  t.false((await links.next()).up);
  for (let i = 0; i < 500; i++) t.false(one.toPeer(2, [Buffer.from('while it is away')]));
  const after = await PeerProcess.start(t, all, 2);
  t.true((await links.next()).up);
  t.true(one.toPeer(2, [Buffer.from('after')]));
  await eventually(() => after.received.length > 0, 'mail did not arrive');
  t.deepEqual(after.received, ['after']);
});

test('N09 N10: a peer that reads nothing, or is stopped, is refused mail and holds up no other', async (t) => {
  const all = await addresses(4);
  const one = await open(t, all);
  await PeerProcess.start(t, all, 2, 'ignores');
  const stopped = await PeerProcess.start(t, all, 3);
  const well = await open(t, all, 4);
  await waitForLinks(one, 3);
  stopped.stop();
  await Promise.all([fill(one, 2), fill(one, 3)]);
  const mail = reader(well.fromPeers);
  for (let i = 0; i < 200; i++) {
    for (const peer of [2, 3]) one.toPeer(peer, [KIB]);
    t.true(one.toPeer(4, [Buffer.from(`${i}`)]));
    t.deepEqual(text(await mail.next()), [`${i}`]);
  }
  stopped.resume();
  await eventually(() => stopped.received.length > 0, 'it did not go on');
});

test('N03: a frame beyond the limit ends its connection; the node and everybody else go on', async (t) => {
  const all = await addresses(2);
  const [one, two] = await openAll(t, all);
  const stranger = new Dealer({ linger: 0 });
  t.teardown(() => stranger.close());
  stranger.connect(all[1]?.peer ?? '');
  await stranger.send('first');
  const mail = reader((two as Network).fromPeers);
  t.deepEqual(text(await mail.next()), ['first']);
  const disconnected = new Promise((resolve) => stranger.events.on('disconnect', resolve));
  await stranger.send([Buffer.from('header'), Buffer.alloc((1 << 20) + 1)]);
  await withTimeout(disconnected, 'the connection is still there');
  await stranger.send('again');
  t.true(one?.toPeer(2, [Buffer.from('others')]));
  const next = (await mail.take(2)).flatMap(text).sort();
  t.deepEqual(
    next,
    ['again', 'others'],
    'the stranger may connect again; what was too long is gone',
  );
});
