// biome-ignore-all lint/suspicious/noThenProperty: these are the branches of transactions.
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { RELAYED } from '../../../lib/client/common/internal-options.ts';
import type { SubmitOptions } from '../../../lib/client/common/request.ts';
import { errorReply, SESSION_WINDOW } from '../../../lib/protocol/client/request.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { expectError } from './client-fixture.ts';
import { startBehindLink } from './faulty-link.ts';

const times = <T>(length: number, create: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => create(i));

/** Returns calls that each compare their result with that of a map, which has run them one by one. */
function createCalls(
  client: Client,
  random: Prng,
  expect: (call: Promise<object>, fields: object) => void,
) {
  const model = new Map<string, number>();
  const pickKey = () => random.pick(['a/1', 'a/é', 'a/😀', 'b/1', 'b/2']);
  const put = (options: object, key = pickKey(), value = random.integer(0, 1e6)) => {
    model.set(key, value);
    expect(client.put(key, value, options), { ok: true });
  };
  const add = (key: string) => ({ value: model.set(key, (model.get(key) ?? 0) + 1).get(key) });
  const get = (options: object, key = pickKey()) =>
    expect(client.get(key, options), { value: model.get(key) });
  const clear = (atomic: boolean) => {
    const deleted = [...model.keys()].filter((key) => key < 'b' && model.delete(key)).length;
    expect(client.deletePrefix('a/', { atomic }), { deleted });
  };
  const rare = [
    () => clear(true),
    () => clear(false),
    () => get({ withTtl: true }),
    () => get({ atLeast: 0 }),
    (key = pickKey()) => expect(client.cas(key, { value: {} }, 0), { current: model.get(key) }),
    () =>
      expect(
        client.put(pickKey(), 0, { lease: 1 }).catch((error) => error),
        { code: 'LEASE_EXPIRED' },
      ),
    () =>
      expect(
        client.request('put', { key: pickKey() }).catch((error) => error),
        { code: 'BAD_REQUEST' },
      ),
  ];
  return [
    () => put({}),
    () => put({ ttlMs: 600_000 }),
    () => get({}),
    () => get({ read: 'lease' }),
    (key = pickKey()) => expect(client.increment(key), add(key)),
    (key = pickKey()) => expect(client.delete(key), { deleted: model.delete(key) }),
    (key = pickKey()) => expect(client.expire(key, null), { found: model.has(key) }),
    (condition = pickKey(), key = pickKey()) => {
      const steps = [{ op: 'increment' as const, key }];
      const txn = client.txn({
        if: [{ key: condition, expect: { absent: true } }],
        then: steps,
        else: steps,
      });
      expect(txn, { succeeded: !model.has(condition), results: [add(key)] });
    },
    () => random.pick(rare)(),
  ];
}

for (const [seed, session] of [
  [1, true],
  [2, true],
  [3, false],
] as const) {
  test(`calls for a key keep their order on a link that reorders and rejects them (seed ${seed}, session: ${session})`, async (t) => {
    const { client, link } = await startBehindLink(t, { session });
    const random = new Prng(seed);
    link.forward = (requests, reply) => {
      if (random.happens(0.1))
        reply({ id: requests.shift()?.['id'], ...errorReply('BUSY', 'busy') });
      return random.happens(0.5) ? requests.reverse() : requests;
    };
    const checks: Promise<unknown>[] = [];
    const calls = createCalls(client, random, (call, fields) =>
      checks.push(call.then((result) => t.like(result, fields))),
    );
    times(200, () => random.pick(calls)());
    await Promise.all(checks);
  });
}

test('the writes of one key share a message, also the first ones of a client', async (t) => {
  const { client, link } = await startBehindLink(t);
  const results = await Promise.all(times(256, () => client.increment('n')));
  t.deepEqual(
    results.map(({ value }) => value),
    times(256, (i) => i + 1),
  );
  t.is(link.messages.filter((requests) => requests.some(({ key }) => key === 'n')).length, 1);
});

test('a range delete follows hundreds of writes in flight', async (t) => {
  const { client, link } = await startBehindLink(t);
  const clear = () => {
    const puts = times(200, (i) => client.put(`${i % 2 ? 'a' : 'b'}/${i}`, i));
    return Promise.all([client.deletePrefix('a/'), ...puts]);
  };
  await client.put('started', true);
  link.messages.length = 0;
  t.like(await Promise.all(times(2, clear)), [[{ deleted: 100 }], [{ deleted: 100 }]]);
  t.is(link.messages.length, 1);
  link.forward = (requests) => requests.reverse();
  t.like(await clear(), [{ deleted: 100 }]);
});

test('a node that accepts few writes at a time does not get the whole backlog again and again', async (t) => {
  const { client, link } = await startBehindLink(t);
  await client.put('started', true);
  link.forward = (requests, reply) => {
    for (const { id } of requests.splice(40, 1)) reply({ id, ...errorReply('BUSY', 'busy') });
    return requests;
  };
  const results = await Promise.all(times(400, () => client.increment('n')));
  t.true(results.every(({ value }, i) => value === i + 1));
  const sentCount = link.messages.flat().length;
  t.true(sentCount < 1400, `${sentCount} requests`);
});

test('a stuck write delays the later calls for its key, and no other key or token', async (t) => {
  const { client, link } = await startBehindLink(t);
  link.forward = (requests) => requests.filter(({ value }) => value !== 'stuck');
  const abort = new AbortController();
  const put = (caller: string, key: string, value: string, more: SubmitOptions = {}) =>
    client.request('put', { key, value }, {
      [RELAYED]: 'application',
      caller,
      ...more,
    } as SubmitOptions);
  const stuck = expectError(t, put('a', 'k', 'stuck', { signal: abort.signal }));
  const later = put('a', 'k', 'later');
  await Promise.all([put('b', 'k', 'other token'), put('a', 'other key', '')]);
  t.is((await client.get('k')).value, 'other token');
  const error = await expectError(t, put('a', 'k', 'never', { timeoutMs: 1 }));
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
  t.regex(String(error?.message), /an earlier call for the same key/);
  abort.abort();
  await Promise.all([stuck, later]);
  t.is((await client.get('k')).value, 'later');
});

test('a stuck write delays no lease renewal, even once the session has run out of numbers', async (t) => {
  const { client, link } = await startBehindLink(t);
  const { lease } = await client.grantLease(600_000);
  link.forward = (requests) => requests.filter(({ key }) => key !== 'stuck');
  const stuck = expectError(t, client.put('stuck', 0));
  await Promise.all(times(SESSION_WINDOW - 1, (i) => client.put(`${i}`, i)));
  t.like(await client.renewLease(lease), { lease });
  await client.close();
  t.like(await stuck, { code: 'CLOSED' });
});

test('a write is resent if a node has yet to learn that the cluster keeps the order', async (t) => {
  const { client, link } = await startBehindLink(t);
  const errors = [{ ...errorReply('BAD_REQUEST', 'too old'), requiresVersion: 9 }];
  link.forward = (requests, reply) =>
    requests.filter(
      ({ id, behind }) => !behind || errors.length === 0 || reply({ id, ...errors.pop() }),
    );
  t.like(await Promise.all([client.increment('n'), client.increment('n')]), [
    { value: 1 },
    { value: 2 },
  ]);
  t.is(errors.length, 0);
});

test('a node skips a write until its session has a reply for each seq in behind', async (t) => {
  const { other } = await startBehindLink(t);
  const { session } = await other.request('session.open');
  const put = (seq: number, fields: object = {}) =>
    other.request('put', { key: 'k', value: seq, session, seq, ...fields });
  t.like(await put(2, { behind: 1 }), { skipped: true, behind: 1 });
  t.like(await expectError(t, put(1, { lease: 1 })), { code: 'LEASE_EXPIRED' });
  t.like(await put(3), { rev: 1 });
  t.like(await put(4, { behind: [1, 2, 3] }), { skipped: true, behind: 2 });
  t.like(await put(2, { behind: 1 }), { rev: 2 });
  t.like(await put(4, { behind: [1, 2, 3] }), { rev: 3 });
  t.like(await put(4, { behind: 9 }), { rev: 3 });
  t.like(await put(5, { behind: 4, acked: 4 }), { skipped: true, behind: 4 });
  t.like(await put(7, { behind: [5, Buffer.of(0b11)] }), { skipped: true, behind: 5 });
  t.like(await put(6), { rev: 4 });
  t.like(await put(7, { behind: [6, Buffer.of(0b1, 0b10)] }), { skipped: true, behind: 15 });
  t.like(await put(7, { behind: [5, Buffer.of(0b10)] }), { rev: 5 });
  const bitmaps = [
    [0, Buffer.of(2)],
    [5, Buffer.of(1)],
    [6, Buffer.of(0)],
    [6, Buffer.alloc(129, 1)],
  ];
  for (const behind of [0, 5, -1, 'x', [], [1, 'x'], times(65, () => 1), ...bitmaps])
    t.like(await expectError(t, put(5, { behind })), { code: 'BAD_REQUEST' });
});

test('a write does not take the number for which an earlier write of its key is waiting', async (t) => {
  const { client, link } = await startBehindLink(t);
  await client.put('k', 0);
  // The replies arrive together, and the caller of the get runs before the waiting writes are numbered.
  link.forward = (requests, reply) => {
    link.forward = (later) => later;
    reply(...requests.map(({ id }) => ({ id, ok: true })));
    return [];
  };
  const last = client.get('x').then(() => client.put('k', 2));
  await Promise.all([
    last,
    ...times(3 * SESSION_WINDOW, (i) => client.put(`${i}`, i)),
    client.put('k', 1),
  ]);
  t.is((await client.get('k')).value, 2);
});
