import test from 'ava';
import type { Client, ClientOptions } from '../../../lib/client/client.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import {
  collect,
  outcomeOf,
  range,
  recordMessages,
  takeAll,
  untilCounts,
} from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queues. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

const HOUR_MS = 3_600_000;
const BAD_REQUEST = { code: 'BAD_REQUEST' };

async function takeValues(queue: string): Promise<unknown[]> {
  return (await takeAll(client, queue)).map(({ value }) => value);
}

/** Returns a client whose node is not running. */
async function disconnectedClient(options: Partial<ClientOptions> = {}) {
  return cluster.client({ endpoints: [(await freeAddress(1)).client], ...options });
}

test('jobs enter in the order of the calls, across batches and handles', async (t) => {
  const published = await Promise.all(range(2500).map((n) => client.queue('order').publish(n)));
  t.deepEqual(
    await takeAll(client, 'order'),
    published.map(({ id }, value) => ({ id, attempt: 1, value })),
  );
});

test('each job of a batch keeps its own once key and delay', async (t) => {
  const queue = client.queue('mixed');
  const options = [{}, {}, { once: 'a' }, { delayMs: HOUR_MS }, { once: 'a' }, { once: 'b' }, {}];
  const published = await Promise.all(options.map((option, n) => queue.publish(n, option)));
  const ids = published.map(({ id }) => id);
  t.is(ids[4], ids[2]);
  t.is(new Set(ids).size, 6);
  t.like(await queue.info(), { ready: 5, delayed: 1, published: 6 });
  t.deepEqual(await takeValues('mixed'), [0, 1, 2, 5, 6]);
  t.is((await cluster.client().queue('mixed').publish('again', { once: 'b' })).id, ids[5] ?? 0);
  t.not((await client.queue('mixed/other').publish('other', { once: 'b' })).id, ids[5] ?? 0);
});

test('more once keys than a transaction has steps stay in order', async (t) => {
  const queue = client.queue('keys');
  await Promise.all(range(300).map((n) => queue.publish(n, { once: `key/${n % 290}` })));
  t.deepEqual(await takeValues('keys'), range(290));
});

test('a delayed job becomes ready on an otherwise idle queue', async (t) => {
  const queue = client.queue('delayed');
  await queue.publish('later', { delayMs: HOUR_MS });
  await queue.publish('soon', { delayMs: 50 });
  await untilCounts(queue, { ready: 1, delayed: 1 });
  t.deepEqual(await takeValues('delayed'), ['soon']);
});

test('an invalid job in a batch fails alone', async (t) => {
  const queue = client.queue('oversized');
  const values = [0, 1, 'x'.repeat((1 << 20) + 1), 2, () => {}, 3];
  t.deepEqual(await Promise.all(values.map((value) => outcomeOf(queue.publish(value)))), [
    ...['ok', 'ok', 'TOO_LARGE rejected'],
    ...['ok', 'BAD_REQUEST rejected', 'ok'],
  ]);
  t.deepEqual(await takeValues('oversized'), [0, 1, 2, 3]);
});

test('a full queue rejects only the jobs of a batch that do not fit', async (t) => {
  const queue = client.queue('full');
  await queue.configure({ maxBytes: 250 });
  const [large, full] = ['x'.repeat(100), 'QUEUE_FULL rejected'];
  const calls = [
    queue.publish(large, { once: 'first' }),
    ...[large, large, 'small', large].map((value) => queue.publish(value)),
    queue.publish(large, { once: 'first' }),
    queue.publish('last'),
  ];
  t.deepEqual(await Promise.all(calls.map(outcomeOf)), ['ok', 'ok', full, 'ok', full, 'ok', 'ok']);
  t.deepEqual(await takeValues('full'), [large, large, 'small', 'last']);
  await t.throwsAsync(queue.publish(large), { message: /"full" holds \d+ bytes.* limit of 250/ });
});

test('a value is copied when publish is called', async (t) => {
  const value = { n: 1, bytes: Buffer.from('a') };
  const published = client.queue('copied').publish(value);
  value.n = 2;
  value.bytes.fill('b');
  await published;
  t.deepEqual(await takeValues('copied'), [{ n: 1, bytes: Buffer.from('a') }]);
});

test('a signal cancels only its own job', async (t) => {
  const queue = client.queue('aborted');
  const controller = new AbortController();
  const signals = [undefined, controller.signal, AbortSignal.abort(), undefined];
  const calls = signals.map((signal, n) => outcomeOf(queue.publish(n, { signal })));
  controller.abort();
  t.deepEqual(await Promise.all(calls), ['ok', 'ABORTED rejected', 'ABORTED rejected', 'ok']);
  t.deepEqual(await takeValues('aborted'), [0, 3]);
});

test('timeoutMs ends a publish that waits behind another one', async (t) => {
  const disconnected = await disconnectedClient();
  const queue = disconnected.queue('timeout');
  const first = outcomeOf(queue.publish(0, { timeoutMs: 60_000 }));
  t.is(await outcomeOf(queue.publish(1, { timeoutMs: 20 })), 'TIMEOUT rejected');
  await disconnected.close();
  t.is(await first, 'CLOSED rejected');
});

test('pendingMax limits the publishes that wait', async (t) => {
  const queue = cluster.client({ pendingMax: 3 }).queue('pending');
  const outcomes = await Promise.all(range(4).map((n) => outcomeOf(queue.publish(n))));
  t.deepEqual(outcomes, ['ok', 'ok', 'ok', 'TOO_MANY_PENDING rejected']);
  t.is(await outcomeOf(queue.publish(4)), 'ok');
});

test('close rejects the publishes that wait, unless it has waitMs', async (t) => {
  const [hasty, patient] = [cluster.client(), cluster.client()];
  const dropped = outcomeOf(hasty.queue('closed').publish('dropped'));
  const kept = range(2100).map((n) => patient.queue('closed').publish(n));
  await Promise.all([hasty.close(), patient.close({ waitMs: 60_000 }), ...kept]);
  t.is(await dropped, 'CLOSED rejected');
  t.deepEqual(await takeValues('closed'), range(2100));
  t.is(await outcomeOf(hasty.queue('closed').publish('late')), 'CLOSED rejected');
  t.throws(() => hasty.queue('closed').work(() => {}), { code: 'CLOSED' });
  t.throws(() => hasty.queue('closed').jobs(), { code: 'CLOSED' });
});

test('a publish commits together with the other steps of a transaction, or not at all', async (t) => {
  await client.queue('txn/a').configure({ maxBytes: 10 });
  const run = (value: string) => {
    const then = [
      { op: 'increment', key: 'txn/count' },
      { op: 'queue.publish', queue: 'txn/b', values: [1, 2], delayMs: HOUR_MS },
      { op: 'queue.publish', queue: 'txn/a', values: [value] },
    ] as const;
    return outcomeOf(client.txn({ then }));
  };
  t.deepEqual([await run('fits'), await run('does not fit')], ['ok', 'QUEUE_FULL rejected']);
  t.is((await client.get('txn/count')).value, 1);
  t.like(await client.queue('txn/b').info(), { ready: 0, delayed: 2 });
  t.deepEqual(await takeValues('txn/a'), ['fits']);
});

test('configure changes only the given settings, and delete resets them', async (t) => {
  const queue = client.queue('settings');
  const defaults = { maxAttempts: 5, maxBytes: 256 << 20, backoffMs: 1000 };
  const counts = { ready: 0, running: 0, delayed: 0, dead: 0, bytes: 0, ageMs: 0 };
  const empty = {
    name: 'settings',
    ...counts,
    published: 0,
    acknowledged: 0,
    held: 0,
    suspects: 0,
    crashed: 0,
    completed: 0,
    paused: false,
    ...defaults,
  };
  t.deepEqual(await queue.info(), empty);
  await queue.configure({ backoffMs: 0 });
  t.deepEqual(await queue.configure({ maxAttempts: 2, maxBytes: undefined }), {
    ...defaults,
    maxAttempts: 2,
    backoffMs: 0,
  });
  const { id } = await queue.publish('a', { once: 'key' });
  t.deepEqual(
    [await queue.delete(), await queue.delete()],
    [{ deleted: true }, { deleted: false }],
  );
  t.deepEqual(await queue.info(), empty);
  t.true((await queue.publish('b', { once: 'key' })).id > id);
  t.deepEqual(await takeValues('settings'), ['b']);
});

test('queues lists more queues than fit in a page, by name', async (t) => {
  const names = [...range(110).map((n) => `list/${100 + n}`), `list/${'é'.repeat(125)}`];
  await Promise.all(names.map((name) => client.queue(name).publish(name)));
  const listed = (await client.queues()).filter(({ name }) => name.startsWith('list/'));
  t.deepEqual(
    listed.map(({ name, ready }) => [name, ready]),
    names.map((name) => [name, 1]),
  );
});

test('deadLetters and retryDead cover more jobs than fit in a page', async (t) => {
  const queue = client.queue<number>('dead');
  const published = await Promise.all(range(1100).map((n) => queue.publish(n)));
  const { messages, onError } = recordMessages();
  const worker = queue.work(({ fail }) => fail('no'), { concurrency: 1000, onError });
  await untilCounts(queue, { dead: 1100 });
  await worker.close();
  t.deepEqual(messages, Array(1100).fill('no'));
  t.deepEqual(
    (await collect(queue.deadLetters())).map(({ id, value, attempts, reason }) => ({
      id,
      value,
      attempts,
      reason,
    })),
    published.map(({ id }, value) => ({ id, value, attempts: 1, reason: 'no' })),
  );
  const id = published[7]?.id ?? 0;
  t.deepEqual(await queue.retryDead([]), { retried: 0 });
  t.deepEqual(await queue.retryDead([id, id, 2 ** 40]), { retried: 1 });
  t.deepEqual(await takeAll(client, 'dead'), [{ id, attempt: 1, value: 7 }]);
  t.deepEqual(await queue.retryDead(), { retried: 1099 });
  t.deepEqual(await queue.purge(), { purged: 1099 });
  t.like(await queue.info(), { ready: 0, running: 1, dead: 0, bytes: 1 });
});

test('invalid names and options are rejected with BAD_REQUEST', async (t) => {
  for (const name of ['', 'a\nb', 'x'.repeat(256), '\ud800', 7, undefined]) {
    t.throws(() => client.queue(name as string), BAD_REQUEST);
  }
  const queue = client.queue('invalid');
  const publishOptions = [
    ...[{ delayMs: -1 }, { delayMs: Number.NaN }, { delayMs: '1' }, { delay: 1 }, { once: '' }],
    ...[{ once: 7 }, { once: 'x'.repeat(1025) }, { timeoutMs: 0 }, { signal: {} }, null, 5],
  ];
  for (const options of publishOptions) {
    await t.throwsAsync(queue.publish(1, options as never), BAD_REQUEST, JSON.stringify(options));
  }
  const consumerOptions = [
    ...[{ concurrency: 0 }, { concurrency: Infinity }, { ttlMs: 30 }, { ttl: 1000 }],
    ...[{ timeoutMs: 0 }, { signal: {} }, null],
  ];
  for (const options of consumerOptions) {
    t.throws(() => queue.work(() => {}, options as never), BAD_REQUEST, JSON.stringify(options));
    t.throws(() => queue.jobs(options as never), BAD_REQUEST, JSON.stringify(options));
  }
  t.throws(() => queue.work('handler' as never), BAD_REQUEST);
  const settings = [{ maxAttempts: 0 }, { maxBytes: 2 ** 30 + 1 }, { backoffMs: -1 }, { a: 1 }];
  for (const setting of [...settings, undefined]) {
    await t.throwsAsync(queue.configure(setting as never), BAD_REQUEST, JSON.stringify(setting));
  }
  for (const ids of [[0], ['1'], 1, null]) {
    await t.throwsAsync(queue.retryDead(ids as never), BAD_REQUEST);
  }
  await t.throwsAsync(queue.publish(undefined), BAD_REQUEST);
  t.deepEqual(await queue.delete(), { deleted: false });
});

test('a client with rawValues gets encoded values, and decoded IDs and reasons', async (t) => {
  const queue = cluster.client({ rawValues: true }).queue<Raw>('raw');
  const bytes = pack({ n: 1 });
  const { id } = await queue.publish(new Raw(bytes));
  for await (const job of queue.jobs({ onError() {} })) {
    t.deepEqual([job.id, job.attempt, Buffer.from(job.value.bytes)], [id, 1, bytes]);
    await job.fail('raw');
    break;
  }
  const [letter] = await collect(queue.deadLetters());
  t.deepEqual([letter?.id, letter?.reason], [id, 'raw']);
  t.deepEqual(Buffer.from(letter?.value.bytes ?? []), bytes);
  t.deepEqual((await collect(client.queue('raw').deadLetters()))[0]?.value, { n: 1 });
});

test('a client without a session publishes and works', async (t) => {
  const queue = cluster.client({ session: false }).queue<number>('sessionless');
  const seen: number[] = [];
  const worker = queue.work(({ value }) => void seen.push(value), { concurrency: 4 });
  await Promise.all(range(20).map((n) => queue.publish(n)));
  await untilCounts(queue, { acknowledged: 20 });
  await worker.close();
  t.deepEqual(seen, range(20));
});
