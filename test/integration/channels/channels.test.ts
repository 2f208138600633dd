import test from 'ava';
import { firstValueFrom, from, take, toArray } from 'rxjs';
import { Dealer } from 'zeromq';
import { ConfigError, type RaftmqError, Raw } from '../../../lib/client/client.ts';
import { decodeReplies } from '../../../lib/protocol/client/request.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { findDisorder, GAP, record, sequence } from '../../support/channels.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { loopClock } from '../../support/loop-clock.ts';
import { start as startFakes } from '../client/client-fixture.ts';

const file = fileContext();
let cluster: InProcessCluster;
test.before(async () => {
  cluster = await startInProcessCluster(file, 3);
  // A node confirms a subscription only once it knows the cluster ID, which a read through it ensures.
  for (const { client } of cluster.config.nodes)
    await cluster.client({ endpoints: [client], follow: false }).get('started');
});

/**
 * The nodes share this thread with the tests, so on a busy host they can be silent for seconds. A client
 * on the real clock would give up on them, and rightly report a gap when they answer after all.
 */
const connect = (options = {}) => cluster.client(options, loopClock());
const through = (id: number) =>
  connect({ endpoints: [cluster.config.nodes[id - 1]?.client as string], follow: false });

test('a subscriber gets the messages that are sent through every node, in order and without gaps', async (t) => {
  const subscriber = through(1);
  const [a, ab] = await Promise.all([
    record(subscriber.channel('a')),
    record(subscriber.channel('ab')),
  ]);
  const senders = [1, 2, 3].map((id) => through(id).channel('a'));
  await through(2).channel('ab').send('other');
  const sent = senders.map((_, i) => sequence(2500, i * 10_000));
  await Promise.all(senders.flatMap((channel, i) => sent[i]?.map((it) => channel.send(it))));

  for (const [i, values] of sent.entries()) {
    const items = await a.until(values.at(-1));
    t.deepEqual(
      items.filter((it) => Math.floor(Number(it) / 10_000) === i),
      values,
    );
  }
  t.is(a.items.length, 7500);
  t.deepEqual(await ab.until('other'), ['other']);
});

test('each subscription gets its own copy of a value, as it was at the time of the call', async (t) => {
  const channel = connect().channel('copies');
  const raw = connect({ rawValues: true }).channel('copies').subscribe();
  const [first, second] = [channel.subscribe(), channel.subscribe()];
  await Promise.all([first.ready, second.ready, raw.ready]);
  const value = { at: new Date(5), bytes: Buffer.of(1), text: 'größer\0' };
  const expected = { ...value };
  const sent = Promise.all([channel.send(value), channel.send(null)]);
  value.text = 'changed';
  await sent;

  const values = await firstValueFrom(from(first).pipe(take(2), toArray()));
  const copy = (await second.next()).value;
  t.deepEqual([values, copy], [[expected, null], expected]);
  t.not(values[0], copy);
  t.true((await raw.next()).value instanceof Raw);
  t.like(await first.next(), { done: true });
});

test('names and values have the limits and the errors of queues', async (t) => {
  const client = connect();
  const describe = async (call: () => unknown) => {
    const { code, outcome, reply } = await t.throwsAsync<RaftmqError>(async () => call());
    return [code, outcome, reply.message.replace(/^(queue|channel)\.\w+: /, '')];
  };
  for (const name of ['', 'a\nb', 'a\0', 'é'.repeat(128), 7] as string[])
    t.deepEqual(
      await describe(() => client.channel(name)),
      await describe(() => client.queue(name)),
    );
  const [channel, queue] = [client.channel('é'.repeat(127)), client.queue('limits')];
  for (const value of [undefined, () => {}, Buffer.alloc(2 ** 20 + 1)])
    t.deepEqual(
      await describe(() => channel.send(value)),
      await describe(() => queue.publish(value)),
    );
  t.regex(
    (await describe(() => channel.send('event', 'payload' as never)))[2] ?? '',
    /options must be/,
  );
  t.throws(() => channel.subscribe({ ongap: () => {} } as never), { instanceOf: ConfigError });
  t.throws(() => channel.subscribe((() => {}) as never), { instanceOf: ConfigError });
});

test('a message that fails or is aborted affects no other, and is no gap', async (t) => {
  const channel = connect().channel<string>('failures');
  const { until } = await record(channel, (text) => text.length);
  const sizes = [1, 2 ** 20, 2, 2 ** 20 + 1, 3, 17 << 20, 4, 5];
  const signals = sizes.map((size) => (size === 4 ? AbortSignal.abort() : undefined));
  const results = await Promise.allSettled(
    sizes.map((size, i) => channel.send('x'.repeat(size), { signal: signals[i] })),
  );
  const errors = results.flatMap((it) => (it.status === 'rejected' ? it.reason : []));
  t.deepEqual(
    errors.map(({ code, outcome }) => `${code} ${outcome}`),
    ['TOO_LARGE rejected', 'TOO_LARGE rejected', 'ABORTED rejected'],
  );
  t.deepEqual(await until(5), [1, 2 ** 20, 2, 3, 5]);
});

test('a batch that is divided into several events keeps every value', async (t) => {
  const channel = connect().channel<string>('divided');
  const { until } = await record(channel);
  const values = sequence(200).map((it) => `${it}`.padEnd(it === 100 ? 5000 : it, '.'));
  await Promise.all(values.map((value) => channel.send(value)));
  t.deepEqual(await until(values.at(-1) as string), values);
});

test('a consumer that stops gets a gap in place of what did not fit, and others get everything', async (t) => {
  const channel = connect().channel<[number, Buffer]>('slow');
  const items: unknown[] = [];
  const stopped = channel.subscribe({ onGap: () => items.push(GAP) });
  const healthy = await record(channel, ([number]) => number);
  for (const number of sequence(36)) await channel.send([number, Buffer.alloc(1_040_000)]);
  t.deepEqual(await healthy.until(35), sequence(36));

  stopped.subscribe(([number]) => items.push(number));
  t.deepEqual(items, [...sequence(33), GAP]);
});

test('pendingMax limits the messages that wait, and close rejects them', async (t) => {
  const client = connect({ pendingMax: 2 });
  const channel = client.channel('closing');
  const subscription = channel.subscribe();
  const sends = Promise.allSettled([1, 2, 3].map((it) => channel.send(it)));
  await client.close();

  const codes = (await sends).map((it) => it.status === 'rejected' && it.reason.code);
  t.deepEqual(codes, ['CLOSED', 'CLOSED', 'TOO_MANY_PENDING']);
  t.like(await subscription.next(), { done: true });
  for (const call of [subscription.ready, channel.send(4), channel.subscribe().next()])
    await t.throwsAsync(call, { code: 'CLOSED' });
});

test('close with waitMs sends the waiting messages', async (t) => {
  const { until } = await record(connect().channel('last'));
  const client = connect();
  const sends = sequence(2500).map((it) => client.channel('last').send(it));
  await client.close({ waitMs: 60_000 });
  await Promise.all(sends);
  t.deepEqual(await until(2499), sequence(2500));
});

test('each plain request gets one reply, also if it is lazy, invalid or one of too many', async (t) => {
  // A node publishes between the parts of a large message, so one part must exceed a client's share.
  const limited = await startInProcessCluster(t, 1, undefined, { 'client.pendingRequests': 3000 });
  await limited.client().put('started', true);
  const socket = new Dealer({ linger: 0 });
  t.teardown(() => socket.close());
  socket.connect(limited.config.nodes[0]?.client as string);
  const request = async (...list: object[]) => {
    const base = { op: 'channel.send', channel: 'plain', values: [1] };
    await socket.send(Buffer.concat(list.map((args, id) => pack({ id, ...base, ...args }))));
    const codes: unknown[] = [];
    while (codes.filter(Boolean).length < list.length)
      for (const decoded of (await socket.receive()).flatMap(decodeReplies))
        if (typeof decoded !== 'string')
          codes[decoded.id as number] = decoded.reply.ok || decoded.reply.code;
    return codes;
  };

  t.deepEqual(await request({ lazy: true }), [true]);
  const invalid = [{ values: [] }, { values: 1 }, { channel: 'a\0' }, { sender: 1 }, { value: 1 }];
  t.deepEqual(await request(...invalid), Array(5).fill('BAD_REQUEST'));
  const shares = [
    ['b', 1, 0, null],
    ['b', 2, 0, null],
    ['b', 0, 0, null],
    ['\n', 1, 0, null],
    ['b', 1],
    7,
  ];
  t.deepEqual(await request(...shares.map((it) => ({ values: [1, 2], others: [it] }))), [
    true,
    ...Array(5).fill('BAD_REQUEST'),
  ]);
  const codes = await request(...Array(5100).fill({}));
  t.deepEqual([...new Set(codes)], [true, 'BUSY']);
  t.deepEqual(await request({}), [true]);
});

test('a thousand channels work at once', async (t) => {
  const client = connect();
  const channels = sequence(1000).map((i) => client.channel(`user/${i}`));
  const records = await Promise.all(channels.map((channel) => record(channel)));
  await Promise.all(channels.map((channel, i) => channel.send(i)));
  const received = await Promise.all(records.map(({ until }, i) => until(i)));
  t.deepEqual(received.flat(), sequence(1000));
});

test('a value that is too large fails alone in a request for many channels', async (t) => {
  const limited = await startInProcessCluster(t, 1, undefined, { 'client.valueBytes': 1024 });
  const client = limited.client({}, loopClock());
  await client.put('started', true);
  const channels = sequence(20).map((i) => client.channel(`größe/${i}`));
  const records = await Promise.all(channels.map((channel) => record(channel)));
  const sends = channels.map((channel, i) => channel.send(i === 7 ? 'x'.repeat(200_000) : i));
  await t.throwsAsync(Promise.all(sends), {
    code: 'TOO_LARGE',
    message: /raise client.valueBytes on every node/,
  });
  await channels[7]?.send(7);
  t.deepEqual((await Promise.all(records.map(({ until }, i) => until(i)))).flat(), sequence(20));
});

test('channels work without a quorum, and report the nodes that they lose', async (t) => {
  const own = await startInProcessCluster(t, 3);
  const client = own.client({}, loopClock());
  const { leader } = await client.put('a', 1).then(() => client.status());
  const channel = client.channel('a');
  const { until } = await record(channel);
  const failing = channel.subscribe({ onGap: () => JSON.parse('{') });
  await channel.send(0);
  await until(0);
  const survivor = leader === 1 ? 2 : 1;
  await Promise.all([1, 2, 3].filter((id) => id !== survivor).map((id) => own.stop(id)));
  await until(GAP);

  const late = await record(own.client({}, loopClock()).channel('a'));
  await channel.send(1);
  t.is(findDisorder(await until(1)), null);
  t.deepEqual(await late.until(1), [1]);
  t.like(await failing.next(), { value: 0 });
  await t.throwsAsync(failing.next(), { instanceOf: SyntaxError });
  t.like(await failing.next(), { done: true });
});

test('nodes without channels are reported by send and by subscribe', async (t) => {
  const { client, nodes } = await startFakes(t, 1, { timeoutMs: 60_000 });
  const channel = client.channel('a');
  const expected = { code: 'UNKNOWN_OP', message: /no reachable node serves channels; a custom/ };
  await Promise.all([
    t.throwsAsync(channel.send(1), expected),
    t.throwsAsync(channel.subscribe().ready, expected),
  ]);
  t.false(nodes[0]?.requests.some(({ op }) => op === 'channel.send'));
});
