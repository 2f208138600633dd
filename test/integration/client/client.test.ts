import { once } from 'node:events';
import test from 'ava';
import {
  type Client,
  type ClientOptions,
  connect,
  RaftmqError,
} from '../../../lib/client/client.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, type FakeRequest, fakeErrorReply } from './fake-node.ts';

test('each method returns the result documented in docs/protocol.md', async (t) => {
  const { client } = await start(t, 3);

  t.like(await client.put('a', { deep: [1, 'two', null] }), { rev: 1, index: 1 });
  t.like(await client.get('a'), { found: true, value: { deep: [1, 'two', null] }, rev: 1, at: 1 });
  t.like(await client.get('b'), { found: false, at: 1 });
  t.like(await client.cas('a', { rev: 1 }, 2), { swapped: true, rev: 2 });
  t.like(await client.cas('a', { absent: true }, 3), { swapped: false, current: 2 });
  t.like(await client.prefix('a'), { entries: [{ key: 'a', value: 2 }], more: false });
  t.like(await client.range('a', 'b'), { entries: [{ key: 'a', version: 2 }] });
  t.like(await client.range('b', null), { entries: [] });
  t.like(await client.delete('a'), { deleted: true, rev: 3 });
  t.like(await client.status(), { term: 1, leader: 1 });
  t.like(await client.members(), { joint: false });
  t.like(await client.request('put', { key: 'c', value: 1 }), { ok: true, rev: 4 });
});

test('the method types accept the optional arguments of the protocol', async (t) => {
  const { nodes, client } = await start(t, 1);
  const order = { item: 'tea', count: 2 };
  await client.put('a/1', order);

  const { value } = await client.get<typeof order>('a/1', { timeoutMs: undefined });
  t.is(value?.count, 2);
  await client.prefix('a/', { from: 'a/1', to: 'a/2' });
  await client.cas('a/1', { rev: 1 }, order, { lease: 'keep' });
  const steps = [
    { op: 'cas', key: 'a/1', expect: { absent: true }, value: 1, lease: 7 },
    { op: 'range', prefix: 'a/', from: 'a/1' },
  ] as const;
  await t.throwsAsync(client.txn({ else: steps }), { message: /no operation is called txn/ });

  const [, , range, cas, txn] = nodes[0]?.requests ?? [];
  t.like(range, { prefix: 'a/', from: 'a/1', to: 'a/2' });
  t.is(cas?.['lease'], 'keep');
  t.deepEqual(txn?.['else'], steps);
});

test('operation options are sent as arguments, and omitted ones are not sent', async (t) => {
  const { nodes, client } = await start(t, 1);

  await client.get('a', { read: 'stale', timeoutMs: 12_345 });
  await client.range('a', null, { limit: 5 });

  const [get, range] = nodes[0]?.requests ?? [];
  t.deepEqual(Object.keys(get ?? {}).sort(), ['id', 'key', 'op', 'read', 'timeout']);
  t.like(get, { read: 'stale', timeout: 12_345 });
  t.deepEqual(Object.keys(range ?? {}).sort(), ['from', 'id', 'limit', 'op']);
});

test('a message holds at most 256 reads', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 60_000 });
  await client.get('first');
  nodes[0]?.batchSizes.splice(0);

  await Promise.all(Array.from({ length: 600 }, (_, i) => client.get(`k${i}`)));

  t.deepEqual(nodes[0]?.batchSizes, [256, 256, 88]);
});

test('a message holds at most 1 MiB unless a single request is larger', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 60_000 });
  await client.put('first', 0);
  nodes[0]?.messages.splice(0);
  const large = (mib: number) => Buffer.alloc(mib * 1024 * 1024);

  await Promise.all([0.4, 0.4, 0.4, 1.5, 0.1].map((mib, i) => client.put(`k${i}`, large(mib))));

  t.deepEqual(nodes[0]?.messages, [2, 1, 1, 1]);
});

test('a request beyond pendingMax is rejected until replies free capacity', async (t) => {
  const { nodes, client } = await start(t, 1, { pendingMax: 2 });

  const two = [client.put('a', 1), client.put('b', 1)];
  const third = await t.throwsAsync(client.put('c', 1), { instanceOf: RaftmqError });
  await Promise.all(two);
  await client.put('d', 1);

  t.like(third, { code: 'TOO_MANY_PENDING', outcome: 'rejected' });
  t.is(nodes[0]?.requests.length, 3);
});

test('requests over pendingBytesMax are rejected, but a single one always fits', async (t) => {
  const { client } = await start(t, 1, { pendingBytesMax: 1000 });

  const large = client.put('a', 'x'.repeat(2000));
  const small = await t.throwsAsync(client.put('b', 1), { instanceOf: RaftmqError });
  await large;
  await client.put('b', 1);

  t.like(small, { code: 'TOO_MANY_PENDING', outcome: 'rejected' });
});

test('a request over requestBytesMax is rejected before anything is sent', async (t) => {
  const { nodes, client } = await start(t, 1, { requestBytesMax: 1000 });

  const error = await t.throwsAsync(client.put('a', 'x'.repeat(1000)), { instanceOf: RaftmqError });

  t.like(error, { code: 'TOO_LARGE', outcome: 'rejected' });
  t.is(nodes[0]?.requests.length, 0);
});

test('close rejects pending requests as unknown if they were sent, and as rejected otherwise', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);

  const sent = t.throwsAsync(client.put('a', 1), { instanceOf: RaftmqError });
  await node.nextRequest('put');
  const unsent = t.throwsAsync(client.put('b', 1), { instanceOf: RaftmqError });
  await client.close();
  await client.close();

  t.like(await sent, { code: 'CLOSED', outcome: 'unknown' });
  t.like(await unsent, { code: 'CLOSED', outcome: 'rejected' });
  const late = await t.throwsAsync(client.get('a'), { instanceOf: RaftmqError });
  t.like(late, { code: 'CLOSED', outcome: 'rejected' });
  t.is(node.requests.length, 1);
});

test.serial('await using closes the client', async (t) => {
  const { nodes } = await start(t, 1);
  let kept: Client;
  {
    await using client = connect({ endpoints: [nodes[0]?.endpoint ?? ''] });
    await client.put('a', 1);
    kept = client;
  }
  await t.throwsAsync(kept.put('a', 1), { message: /closed/ });
});

const badValue = test.macro({
  async exec(t, value: unknown) {
    const { nodes, client } = await start(t, 1);
    const error = await t.throwsAsync(client.put('a', value), { instanceOf: RaftmqError });
    t.like(error, { code: 'BAD_REQUEST', outcome: 'rejected', op: 'put' });
    t.is(nodes[0]?.requests.length, 0);
  },
  title: (name) => `put rejects ${name} before sending anything`,
});

const loop: unknown[] = [];
loop.push(loop);
test('undefined', badValue, undefined);
test('a function', badValue, () => 1);
test('a circular value', badValue, loop);

const badOption = test.macro({
  exec(t, options: Partial<ClientOptions>, problem: RegExp) {
    const endpoints = ['tcp://127.0.0.1:7201'];
    t.throws(() => connect({ endpoints, ...options }), {
      instanceOf: ConfigError,
      message: problem,
    });
  },
  title: (_, options) => `connect rejects ${JSON.stringify(options)} and names the option`,
});

test(badOption, { endpoints: [] }, /endpoints: the list is empty/);
test(badOption, { endpoints: 'tcp://127.0.0.1:7201' as never }, /endpoints: must be an array/);
test(badOption, { endpoints: ['127.0.0.1:7201'] }, /endpoints: found "127.0.0.1:7201"/);
test(badOption, { endpoints: ['tcp://127.0.0.1'] }, /tcp:\/\/HOST:PORT/);
test(badOption, { endpoints: ['tcp://127.0.0.1:70000'] }, /1 to 65535/);
test(badOption, { timeoutMs: 0 }, /timeoutMs must be/);
test(badOption, { timeoutMs: Number.POSITIVE_INFINITY }, /timeoutMs must be/);
test(badOption, { silenceMs: 1.5 }, /silenceMs must be/);
test(badOption, { pendingMax: 0 }, /pendingMax must be/);
test(
  badOption,
  { endpoint: 'tcp://h:1' } as object,
  /unknown option endpoint; did you mean endpoints\?/,
);
test(badOption, { timeout: 5 } as object, /unknown option timeout; did you mean timeoutMs\?/);

test('a method rejects an unknown option and suggests the closest one', async (t) => {
  const { client } = await start(t, 1);
  const cases = [
    [
      () => client.put('a', 1, { ttl: 5 } as object),
      /^put: unknown option ttl; did you mean ttlMs/,
    ],
    [
      () => client.get('a', { raed: 'stale' } as object),
      /^get: unknown option raed; did you mean read/,
    ],
    [
      async () => client.watch({ prefixes: 'a' } as object),
      /^unknown option prefixes; did you mean prefix/,
    ],
  ] as const;
  for (const [call, message] of cases) await t.throwsAsync(async () => await call(), { message });
  t.like(await client.get('a', { read: 'stale', timeoutMs: 30_000 }), { found: false });
});

test('put with ttlMs sends one request with the wire name ttl', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.put('a', 1, { ttlMs: 500 });
  t.like(node.requests, [{ op: 'put', key: 'a', value: 1, ttl: 500, ttlMs: undefined }]);
  await t.throwsAsync(client.put('a', 1, { ttlMs: 500, lease: 7 }), { message: /not both/ });
});

test('the stack trace of an error includes the awaiting caller', async (t) => {
  const { client } = await start(t, 1);
  async function sendEmptyTxn() {
    await client.txn({ if: [] });
  }
  const error = await t.throwsAsync(sendEmptyTxn);
  t.regex(error?.stack ?? '', /^RaftmqError: txn: .*\n(?: +at .*\n)*? +at async sendEmptyTxn/);
});

test('an aborted request fails with an outcome that reflects whether it was sent', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const controller = new AbortController();
  const { signal } = controller;
  node.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);
  const received = node.nextRequest('put');
  const sent = t.throwsAsync(client.put('a', 1, { signal }), { instanceOf: RaftmqError });
  await received;
  const waiting = t.throwsAsync(client.put('a', 2, { signal }), { instanceOf: RaftmqError });
  controller.abort();
  t.like(await sent, { code: 'ABORTED', outcome: 'unknown' });
  t.like(await waiting, { code: 'ABORTED', outcome: 'rejected' });
  t.like(await t.throwsAsync(client.get('a', { signal })), { code: 'ABORTED' });
  t.like(await client.get('a'), { found: false });
});

test('concurrent requests share a frame', async (t) => {
  const { nodes, client } = await start(t, 1);
  const written = [1, 2, 3].map((value) => client.put('a', value));
  t.deepEqual((await Promise.all(written)).map(({ rev }) => rev).sort(), [1, 2, 3]);
  t.deepEqual(nodes[0]?.messages, [1]);
});

test('requests are sent in submission order across several batches', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const received: unknown[] = [];
  node.behaviour = ({ op, value }) => {
    if (op === 'put') received.push(value);
    return undefined;
  };
  for (const first of [0, 1300]) {
    const values = Array.from({ length: 1300 }, (_, i) => first + i);
    await Promise.all(values.map((value) => client.put('a', value)));
  }
  t.deepEqual(received, [...received.keys()]);
});

test('update retries when another write intervenes', async (t) => {
  const { client } = await start(t, 1);
  const add = (): Promise<number | undefined> => client.update<number>('a', (sum = 0) => sum + 1);
  const sums = await Promise.all(Array.from({ length: 5 }, add));
  t.deepEqual(sums.sort(), [1, 2, 3, 4, 5]);
  t.is(await client.update<number>('a', () => undefined), 5);
  t.is(await client.update('b', () => undefined), undefined);
  t.like(await client.get('a'), { value: 5, version: 5 });
});

test('close with waitMs waits up to that long for pending replies', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const written = [1, 2, 3].map((value) => client.put('a', value));
  await client.close({ waitMs: 60_000 });
  t.is((await Promise.all(written)).length, 3);
  const other = connect({ endpoints: [node.endpoint], session: false });
  node.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);
  const lost = t.throwsAsync(other.put('a', 1), { instanceOf: RaftmqError });
  await other.close({ waitMs: 50 });
  t.is((await lost)?.code, 'CLOSED');
});

test('request rejects an argument that would change the request instead', async (t) => {
  const { nodes, client } = await start(t, 1);
  const calls = [
    ['get', { key: 'a', op: 'delete' }],
    ['get', { key: 'a', id: 1 }],
    ['ack', { op: 'ack' }],
    ['ack', { id: 'job-7' }],
    ['ack', { timeout: 30 }],
    ['ack', { session: 7 }],
    ['increment', { id: 7 }],
  ] as const;
  for (const [op, args] of calls) {
    const error = await expectError(t, client.request(op, args));
    t.like(error, { code: 'BAD_REQUEST', outcome: 'rejected' });
    t.regex(error?.message ?? '', /the argument name \w+ is reserved/);
  }
  t.deepEqual(nodes[0]?.requests, []);
});

test('request sends a custom operation unchanged, even if a newer built-in has its name', async (t) => {
  const { nodes, client } = await start(t, 1, { session: true });
  const [node] = nodes as [FakeNode];
  node.store.history = 9;
  node.behaviour = ({ op }) => (op === 'increment' ? { ok: true } : undefined);
  await client.request('increment', { history: 'h', ttlMs: 1, acked: true });
  await client.increment('a');
  const [{ id: _, ...custom }, builtIn] = node.requests as [FakeRequest, FakeRequest];
  t.deepEqual(custom, { op: 'increment', history: 'h', ttlMs: 1, acked: true });
  t.like(builtIn, { key: 'a', by: 1, seq: 1 });
});

test('a mirror that has stopped on an error throws it instead of serving old values', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.put('a', 1);
  const mirror = await client.mirror('');
  t.is(mirror.get('a'), 1);
  node.behaviour = ({ op }) => (op === 'changes' ? fakeErrorReply('OTHER_HISTORY') : undefined);
  await once(mirror.signal, 'abort');
  for (const read of [() => mirror.get('a'), () => mirror.size, () => [...mirror]])
    t.throws(read, { code: 'OTHER_HISTORY' });
});
