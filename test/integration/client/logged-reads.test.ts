import test from 'ava';
import { RELAYED } from '../../../lib/client/common/internal-options.ts';
import type { SubmitOptions } from '../../../lib/client/common/request.ts';
import { errorReply } from '../../../lib/protocol/client/request.ts';
import { eventually } from '../../support/wait.ts';
import { expectError } from './client-fixture.ts';
import { type Fields, startBehindLink } from './faulty-link.ts';

type Setup = Awaited<ReturnType<typeof startBehindLink>>;

const HOUR_MS = 3_600_000;
const times = <T>(length: number, create: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => create(i));
const isLogged = (op: unknown): boolean => op === 'get.logged';
const listOps = (messages: Fields[][]) => messages.map((it) => it.map(({ op }) => op));

/** Starts a client whose session is open, so that its link carries only the requests of the test. */
async function startWriter(...args: Parameters<typeof startBehindLink>): Promise<Setup> {
  const setup = await startBehindLink(...args);
  await setup.client.put('started', true);
  setup.link.messages.length = 0;
  return setup;
}

/** Lets the node apply the calls, of which the last one sets `done`, and then breaks the connection. */
async function loseReplies<T>({ client, other, link }: Setup, start: () => Promise<T>): Promise<T> {
  link.losesReplies = true;
  const results = Promise.all([start(), client.put('done', true)]);
  await eventually(async () => (await other.get('done')).found);
  link.reset();
  return (await results)[0];
}

test('alternating writes and gets of one key do not take a round trip each', async (t) => {
  const { client, link } = await startBehindLink(t);
  const rounds = times(200, (i) =>
    Promise.all([client.put('k', { i }), client.get('k'), client.get('k')]),
  );
  for (const [i, [{ rev }, first, second]] of (await Promise.all(rounds)).entries()) {
    t.deepEqual<object, object>(first, {
      ok: true,
      found: true,
      value: { i },
      rev,
      created: 1,
      version: i + 1,
      at: rev,
    });
    t.deepEqual(second, first);
    t.not(second.value, first.value);
  }
  t.true(link.messages.length < 10, `${link.messages.length} messages`);
});

test('gets keep their order when the cluster has no space for logged reads', async (t) => {
  const { client, link } = await startBehindLink(t);
  link.forward = (requests, reply) =>
    requests.filter(
      ({ id, op }) => !isLogged(op) || reply({ id, ...errorReply('NO_SPACE', 'full') }),
    );
  const rounds = await Promise.all(
    times(10, () => Promise.all([client.increment('n'), client.get('n')])),
  );
  t.deepEqual(
    rounds.map(([, { value }]) => value),
    times(10, (i) => i + 1),
  );
  t.true(link.messages.flat().some(({ op }) => isLogged(op)));
});

test('a get does not let later writes, a publish or the release of a lock leave before a put', async (t) => {
  const { client, link } = await startBehindLink(t);
  for (const isBetweenWrites of [false, true]) {
    const lock = await client.lock('l');
    link.messages.length = 0;
    await Promise.all([
      isBetweenWrites && client.increment('k'),
      client.get('k'),
      client.put('k', 1),
      client.put('flag', true, { ttlMs: 600_000 }),
      client.queue('q').publish(1),
      lock.release(),
    ]);
    const writes = link.messages
      .flat()
      .filter(({ op }) => /put|publish|delete|revoke/.test(`${op}`));
    t.like(writes, [{ key: 'k' }, { key: 'flag' }]);
    t.is(writes.length, 4);
  }
});

test('gets of a large value fail no call when their replies are lost', async (t) => {
  const setup = await startWriter(t);
  const { client } = setup;
  const value = 'x'.repeat(12_000);
  const load = () => Promise.all([client.get('k'), client.expire('k', HOUR_MS)]);
  setup.link.losesReplies = true;
  const calls = Promise.all([client.increment('n'), client.put('k', value), ...times(30, load)]);
  await eventually(async () => Number((await setup.other.get('k')).version) > 1);
  setup.link.reset();
  const [count, , ...loads] = await calls;
  t.is(count.value, 1);
  t.deepEqual(
    loads.map(([get]) => get.value === value && get.version),
    times(30, (i) => i + 1),
  );
});

test('a get that waits for a later revision delays no other key', async (t) => {
  const { client } = await startWriter(t);
  const calls = Promise.allSettled([client.get('k', { atLeast: 1000 }), client.put('k', 1)]);
  t.like(await client.put('other', 1), { ok: true });
  await client.close();
  t.like((await calls)[0], { reason: { code: 'CLOSED' } });
});

test('a get that waits for a later revision still returns it', async (t) => {
  const { client, other } = await startWriter(t);
  const { rev } = await other.put('k', 0);
  const calls = [
    client.put('k', 1),
    client.get('k', { atLeast: rev + 3 }),
    client.put('k', 2),
  ] as const;
  await calls[2];
  await other.put('k', 3);
  t.like(await calls[1], { value: 3 });
});

test('no option of a get makes a write of its key wait, and each call is one request', async (t) => {
  const { client, link } = await startWriter(t);
  const options = [
    {},
    { withTtl: true },
    { read: 'lease' },
    { atLeast: 1, withTtl: true },
  ] as const;
  const rounds = await Promise.all(
    options.map((it) =>
      Promise.all([client.get('n', it), client.increment('n', 1, { ttlMs: HOUR_MS })]),
    ),
  );
  t.deepEqual(listOps(link.messages), [options.flatMap(() => ['get.logged', 'increment'])]);
  t.deepEqual(
    rounds.map(([get]) => [get.value, 'remaining' in get, 'index' in get]),
    [
      [undefined, false, false],
      [1, true, false],
      [2, false, false],
      [3, true, false],
    ],
  );
  const { remaining = 0 } = rounds[1]?.[0] ?? {};
  t.true(remaining > HOUR_MS / 2 && remaining <= HOUR_MS);
});

test('gets that overlap no write of their key stay out of the log', async (t) => {
  const { client, link } = await startWriter(t);
  await Promise.all([client.get('a'), client.put('b', 1), client.get('a', { withTtl: true })]);
  await Promise.all([client.put('a', 1), client.get('a', { read: 'stale' })]);
  t.deepEqual(listOps(link.messages).flat(), ['get', 'put', 'get', 'put', 'get']);
});

test('a reader that never rests leaves the log after a write', async (t) => {
  const { client, link } = await startWriter(t);
  const calls: Promise<unknown>[] = [client.put('k', 1)];
  for (let i = 0; i < 200; i += 1) {
    calls.push(client.get('k').then(({ value }) => t.is(value, 1)));
    await new Promise(setImmediate);
  }
  await Promise.all(calls);
  t.is(link.messages.flat().filter(({ op }) => isLogged(op)).length, 1);
});

test('a get in flight does not see a later write that reaches the node first', async (t) => {
  const { client, link } = await startWriter(t);
  await client.put('k', 'old');
  link.forward = () => [];
  const get = client.get('k');
  const [overtaken] = await eventually(() => link.messages[1] ?? false);
  // The node answers the ordinary get with the new value, and before the logged read.
  link.forward = (requests, reply) => {
    reply({ id: overtaken?.['id'], ok: true, found: true, value: 'new' });
    return requests;
  };
  await client.put('k', 'new');
  t.is((await get).value, 'old');
});

test('a get that is aborted takes nothing from the write behind it', async (t) => {
  const { client, link } = await startWriter(t);
  const abort = new AbortController();
  const get = expectError(t, client.get('n', { signal: abort.signal }));
  const increment = client.increment('n');
  abort.abort();
  t.like(await Promise.all([get, increment]), [{ code: 'ABORTED' }, { value: 1 }]);
  t.deepEqual(listOps(link.messages), [['get.logged', 'increment']]);
});

test('a get that times out names the error of its logged read, and no earlier write', async (t) => {
  const { client, link } = await startWriter(t);
  const noLeader = errorReply('NO_LEADER', 'an election is in progress');
  link.forward = (requests, reply) => {
    reply(...requests.map(({ id }) => ({ id, ...noLeader })));
    return [];
  };
  const [get, put] = [client.get('k', { timeoutMs: 300 }), client.put('k', 1)];
  const error = await expectError(t, get);
  t.like(error, { code: 'NO_LEADER', outcome: 'rejected' });
  t.regex(String(error?.message), /an election is in progress\. It overlaps a write/);
  link.forward = (requests) => requests;
  await put;
});

test('a get whose reply is lost returns the value that a later write has replaced', async (t) => {
  const setup = await startWriter(t);
  const { client } = setup;
  const values = times(9, (i) => `${i}`.repeat(100_000));
  await client.put('k', values[0]);
  const rounds = await loseReplies(setup, () =>
    Promise.all(values.slice(1).map((it) => Promise.all([client.get('k'), client.put('k', it)]))),
  );
  t.true(rounds.every(([{ value }], i) => value === values[i]));
});

test('a get whose value is gone fails alone, with an error that says it is safe to repeat', async (t) => {
  const setup = await startWriter(t);
  const { client, link } = setup;
  link.forward = (requests, reply) =>
    requests.filter(({ id, op }) => {
      const isRepeated = link.messages.flat().filter((it) => it['id'] === id).length > 1;
      if (!isLogged(op) || !isRepeated) return true;
      return reply({ id, ...errorReply('TIMEOUT', 'the value is no longer cached') });
    });
  const [error, increment, last] = await loseReplies(setup, () =>
    Promise.all([expectError(t, client.get('n')), client.increment('n'), client.get('n')]),
  );
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
  t.regex(String(error?.message), /safe to repeat/);
  // No write follows the last get, so the client reads its key again.
  t.like([increment, last], [{ value: 1 }, { value: 1 }]);
});

test('the calls behind a cas that expects an object do not wait for its reply', async (t) => {
  const { client, link } = await startWriter(t);
  await client.put('k', { n: 0 });
  link.messages.length = 0;
  const swaps = await Promise.all(
    [0, 1, 1, 2].map((n) => client.cas('k', { value: { n } }, { n: n + 1 })),
  );
  t.deepEqual(
    swaps.map(({ swapped }) => swapped),
    [true, true, false, true],
  );
  t.is(link.messages.length, 1);
});

test('the calls behind a cas that expects large binary data do not wait for its reply', async (t) => {
  const { client, link } = await startWriter(t);
  const value = Buffer.alloc(100_000);
  const calls = [client.put('k', value), client.cas('k', { value }, 1), client.increment('k')];
  t.like(await Promise.all(calls), [{ ok: true }, { swapped: true }, { value: 2 }]);
  t.is(link.messages.length, 1);
});

test('a deletion in parts lists its keys without waiting for the writes ahead of it', async (t) => {
  const { client, link } = await startWriter(t);
  const puts = times(1500, (i) => client.put(`a/${i}`, i));
  t.like(await client.deletePrefix('a/', { atomic: false }), { deleted: puts.length });
  const ops = listOps(link.messages).flat();
  t.true(ops.indexOf('range') < ops.lastIndexOf('put'));
});

test('a get is resent if a node has yet to learn that the cluster has logged reads', async (t) => {
  const { client, link } = await startWriter(t);
  const errors = [{ ...errorReply('BAD_REQUEST', 'too old'), requiresVersion: 10 }];
  link.forward = (requests, reply) =>
    requests.filter(({ id, op }) => !isLogged(op) || !errors[0] || reply({ id, ...errors.pop() }));
  t.like(await Promise.all([client.get('n'), client.increment('n')]), [
    { found: false },
    { value: 1 },
  ]);
  t.false(link.messages.flat().some(({ op }) => op === 'get'));
});

test('a backlog of gets and puts of a large value does not take a round trip for each', async (t) => {
  const { client, link } = await startBehindLink(t);
  const values = times(40, (i) => `${i}`.padEnd(70_000));
  const rounds = await Promise.all(
    values.map((value) => Promise.all([client.put('k', value), client.get('k')])),
  );
  t.true(rounds.every(([, { value }], i) => value === values[i]));
  t.true(link.messages.length < 20, `${link.messages.length} messages`);
});

test('without a session, a write that waits for a get delays no renewal, read or token, and nothing once it is aborted', async (t) => {
  const { client, link } = await startBehindLink(t, { session: false });
  const { lease } = await client.grantLease(600_000);
  link.forward = (requests) => requests.filter(({ key }) => key !== 'stuck');
  const abort = new AbortController();
  const get = expectError(t, client.get('stuck'));
  const put = expectError(t, client.put('stuck', 0, { signal: abort.signal }));
  const later = client.put('later', 0);
  const relayed: SubmitOptions = { [RELAYED]: 'application', caller: 'a' };
  await Promise.all([
    client.renewLease(lease),
    client.get('k'),
    client.request('put', { key: 'k', value: 0 }, relayed),
  ]);
  abort.abort();
  await later;
  await client.close();
  t.like(await Promise.all([get, put]), [
    { code: 'CLOSED' },
    { code: 'ABORTED', outcome: 'rejected' },
  ]);
});
