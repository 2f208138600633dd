import { getEventListeners } from 'node:events';
import test from 'ava';
import { firstValueFrom, from } from 'rxjs';
import type { Change, Client, TxnOp } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { createInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { expectError } from './client-fixture.ts';

const HISTORY_REVS = 300;
// The node waits for its election timeout, so that the first write can precede the cluster version.
const started = createInProcessCluster(fileContext(), 1, HISTORY_REVS).then(async (cluster) => {
  await cluster.boot(1);
  return cluster;
});

async function connectClient(): Promise<Client> {
  return (await started).client({ timeoutMs: undefined });
}

function times<T>(count: number, create: (n: number) => T): T[] {
  return Array.from({ length: count }, (_, n) => create(n));
}

function transact(client: Client, steps: readonly TxnOp[]) {
  // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
  return client.txn({ then: steps });
}

test.serial('ttlMs gives a key its own TTL, from the first write to a new cluster', async (t) => {
  const client = (await started).client();
  await Promise.all(times(20, (n) => client.put('ttl/put', n, { ttlMs: 60_000 })));
  await client.cas('ttl/cas', { absent: true }, 1, { ttlMs: 60_000 });
  await client.update('ttl/update', () => 1, { ttlMs: 60_000 });
  await transact(client, [{ op: 'put', key: 'ttl/txn', value: 1, ttlMs: 60_000 }]);
  for (const name of ['put', 'cas', 'update', 'txn']) {
    await client.update(`ttl/${name}`, () => 'changed');
    const { remaining = 0, value } = await client.get(`ttl/${name}`, { withTtl: true });
    t.true(remaining > 0 && value === 'changed', name);
  }
  t.deepEqual(await client.listLeases(), []);
});

test.serial('every ttlMs accepts a fraction and 400 days', async (t) => {
  const client = await connectClient();
  const cookieMs = 400 * 24 * 3_600_000;
  for (const ttlMs of [600_000.5, cookieMs, cookieMs + 0.5]) {
    const key = (name: string): string => `${ttlMs}/${name}`;
    await client.put(key('put'), 1, { ttlMs });
    await client.cas(key('cas'), { absent: true }, 1, { ttlMs });
    await client.update(key('update'), () => 1, { ttlMs });
    await transact(client, [{ op: 'put', key: key('txn'), value: 1, ttlMs }]);
    t.like(await client.increment(key('count'), 1, { ttlMs }), { remaining: Math.ceil(ttlMs) });
    t.like(await client.expire(key('put'), ttlMs), { found: true });
    const { lease, ttl } = await client.grantLease(ttlMs);
    t.is(ttl, Math.ceil(ttlMs));
    await client.revokeLease(lease);
    await (await client.register(key('register'), 1, { ttlMs })).close();
    await (await client.lock(key('lock'), { ttlMs })).release();
    t.like(await client.deletePrefix(key('')), { deleted: 5 });
  }
  // The TTL of a short lease is also the timeout of its requests, which must be an integer.
  await (await client.lease(1500.5)).close();
  await eventually(async () => (await client.listLeases()).length === 0);
  for (const ttlMs of [0, -0.5, Number.NaN, Number.POSITIVE_INFINITY])
    t.regex(
      (await expectError(t, client.put('a', 1, { ttlMs })))?.message ?? '',
      /ttlMs must be a number/,
    );
});

test.serial(
  'a deletion that is too large names atomic: false, which deletes the keys',
  async (t) => {
    const client = (await started).client();
    await Promise.all(['large', 'large0'].map((key) => client.put(key, 'a neighbor')));
    await Promise.all(times(10_001, (n) => client.put(`large/${n}`, n)));
    const error = await expectError(t, client.deletePrefix('large/'));
    t.like(error, { code: 'TOO_LARGE', outcome: 'rejected' });
    t.regex(String(error), /pass \{ atomic: false \}/);
    const [count, inParts] = [await client.count(), { atomic: false }];
    for (const call of [
      () => client.deletePrefix('', inParts),
      () => client.deleteRange(null, null, inParts),
      () => client.deleteRange('', null, inParts),
      () => client.deleteRange('large/', undefined as never, inParts),
      () => client.deletePrefix('large/', { atomic: 0 as never }),
    ])
      t.like(await expectError(t, call()), { code: 'BAD_REQUEST', outcome: 'rejected' });
    t.is(await client.count(), count);
    t.like(await client.deletePrefix('large/', inParts), { deleted: 10_001 });
    t.like(await client.deleteRange('large', 'large1', inParts), { deleted: 2 });
    t.is(await client.count(), count - 10_003);
  },
);

test.serial('update keeps the lease of a key, and leaseInfo lists that key', async (t) => {
  const client = await connectClient();
  const { lease } = await client.grantLease(60_000);
  await client.put('leased', 1, { lease });
  await client.update<number>('leased', (count = 0) => count + 1);
  t.like(await client.get('leased'), { value: 2, lease });
  t.like(await client.leaseInfo(lease), { lease, ttl: 60_000, keys: ['leased'] });
  t.like(await client.listLeases(), [{ lease, ttl: 60_000 }]);
});

test.serial(
  'counters, counts and range deletes return the results of their operations',
  async (t) => {
    const client = await connectClient();
    await Promise.all(['a', 'a', 'b', 'c'].map((name) => client.increment(`n/${name}`)));
    t.like(await client.increment('n/a', 2n ** 60n), { value: 2n ** 60n + 2n });
    const { entries } = await client.prefix('n/', { reverse: true, keysOnly: true, limit: 2 });
    t.like(entries, [{ key: 'n/c', value: undefined }, { key: 'n/b' }]);
    t.like(await client.deleteRange('n/a', 'n/b'), { deleted: 1 });
    t.is(await client.count('n/'), 2);
    t.like(await expectError(t, client.deletePrefix('')), { code: 'BAD_REQUEST' });
    t.like(await expectError(t, client.deleteRange('n/', undefined as never)), {
      code: 'BAD_REQUEST',
    });
    t.like(await client.deletePrefix('n/'), { deleted: 2 });
  },
);

test.serial(
  'concurrent updates of one key take one attempt each, with one abort listener',
  async (t) => {
    const client = await connectClient();
    const { signal } = new AbortController();
    let attempts = 0;
    const add = (count = 0): number => {
      attempts += 1;
      t.true(getEventListeners(signal, 'abort').length <= 1);
      return count + 1;
    };
    const counts = await Promise.all(times(20, () => client.update('visits', add, { signal })));
    t.deepEqual([counts, attempts], [times(20, (n) => n + 1), 20]);
    t.deepEqual(getEventListeners(signal, 'abort'), []);
  },
);

test.serial(
  'timeoutMs and signal end an update that is running or waiting for its turn',
  async (t) => {
    const client = await connectClient();
    const controller = new AbortController();
    let onCalled = () => {};
    const called = new Promise<void>((resolve) => {
      onCalled = resolve;
    });
    const never = (): Promise<never> => new Promise(() => onCalled());
    const running = expectError(t, client.update('stuck', never, { signal: controller.signal }));
    const waiting = expectError(t, client.update('stuck', never, { timeoutMs: 50 }));
    const last = client.update('stuck', () => 'last');
    t.like(await waiting, { code: 'TIMEOUT', outcome: 'rejected' });
    await called;
    controller.abort();
    t.like(await running, { code: 'ABORTED', outcome: 'rejected' });
    t.is(await last, 'last');
  },
);

test.serial(
  'readAll returns the keys of one revision while transactions change them',
  async (t) => {
    const [client, writer] = [await connectClient(), await connectClient()];
    // Each page holds only a few of these values.
    const padding = Buffer.alloc(300_000);
    await Promise.all(times(16, (n) => writer.put(`all/m${n}`, padding)));
    const states = new Map<number, unknown>();
    const summarize = (entries: readonly object[]) => entries.map((it) => ({ ...it, value: 0 }));
    const { lease } = await writer.grantLease(60_000);
    const listKeys = async (from = ''): Promise<object[]> => {
      const { entries, more } = await writer.prefix('all/', { from, keysOnly: true });
      return [...entries, ...(more ? await listKeys(`${entries.at(-1)?.key}\0`) : [])];
    };
    let isReading = true;
    const write = async (n: number): Promise<void> => {
      const { rev } = await transact(writer, [
        { op: 'put', key: 'all/a', value: n, ...(n % 2 === 0 && { lease }) },
        { op: 'delete', key: `all/b${n - 1}` },
        { op: 'put', key: `all/b${n}`, value: n },
        { op: 'put', key: 'all/z', value: n },
      ]);
      states.set(rev, summarize(await listKeys()));
    };
    await write(0);
    const writing = (async () => {
      for (let n = 1; isReading; n += 1) await write(n);
    })();
    const reads = [];
    while (states.size < 12) reads.push(await client.readAll({ prefix: 'all/' }));
    isReading = false;
    await writing;
    for (const { entries, at } of reads) t.deepEqual(summarize(entries), states.get(at));
  },
);

test.serial('batches yields one array per log entry, live and during a catch-up', async (t) => {
  const client = await connectClient();
  const live = client.watch({ prefix: 'batch/', bufferBytes: 1 });
  const since = await live.ready;
  const value = 'x'.repeat(40_000);
  await transact(
    client,
    times(3, (n) => ({ op: 'put', key: `batch/${n}`, value })),
  );
  await client.put('batch/3', 1);
  const { rev } = await client.deletePrefix('batch/');
  for (const watch of [live, client.watch({ prefix: 'batch/', since })]) {
    const batches: Change[][] = [];
    for await (const batch of watch.batches()) if (batches.push(batch) === 3) break;
    t.deepEqual(
      batches.map(({ length }) => length),
      [3, 1, 4],
    );
    t.deepEqual(batches[0]?.[0], { rev: since + 1, key: 'batch/0', value });
    t.is(watch.rev, rev);
  }
});

test.serial('many watches from one revision each receive their own changes', async (t) => {
  const client = await connectClient();
  const { rev: since } = await client.put('many', 0);
  const puts = (n: number): TxnOp[] =>
    ['a', 'b'].map((name) => ({ op: 'put', key: `many/${n}/${name}`, value: n }));
  await Promise.all(times(50, (n) => transact(client, [...puts(2 * n), ...puts(2 * n + 1)])));
  const watches = times(100, (n) => client.watch({ prefix: `many/${n}/`, since }));
  const batches = await Promise.all(watches.map((watch) => watch.batches().next()));
  t.deepEqual(
    batches.map(({ value }) => value?.map((it) => it.value)),
    times(100, (n) => [n, n]),
  );
  await client.close();
});

test.serial('a watch of one key survives a compaction only if the key is unchanged', async (t) => {
  const client = await connectClient();
  const { rev: since } = await client.put('quiet', 1);
  await client.put('loud', 1);
  await Promise.all(times(HISTORY_REVS + 1, (n) => client.put('other', n)));
  const [quiet, loud] = [
    client.watch({ key: 'quiet', since }),
    client.watch({ key: 'loud', since }),
  ];
  t.like(await expectError(t, loud.next()), { code: 'COMPACTED' });
  await eventually(() => quiet.rev !== since);
  await client.put('quiet', 2);
  t.like((await quiet.next()).value, { value: 2 });
});

test.serial('the signal of a mirror does not affect it after the initial load', async (t) => {
  const client = await connectClient();
  const controller = new AbortController();
  const mirror = await client.mirror('flags/', { signal: controller.signal });
  controller.abort();
  await client.put('flags/a', 'on');
  for await (const _ of mirror.updates()) if (mirror.size > 0) break;
  t.is(mirror.get('flags/a'), 'on');
});

test.serial(
  'events works with RxJS, and counts the events that a slow consumer misses',
  async (t) => {
    const client = await connectClient();
    const [observed, slow] = [
      client.events('kv.event/'),
      client.events(['kv.event/'], { bufferBytes: 1 }),
    ];
    await Promise.all([observed.ready, slow.ready]);
    const first = firstValueFrom(from(observed));
    await transact(
      client,
      times(2, (n) => ({ op: 'put', key: `event/${n}`, value: n })),
    );
    t.like(await first, { topic: 'kv.event/0', node: 1, value: 0 });
    // Events arrive in order, so the earlier ones are buffered once a later stream is ready.
    await client.events('node.').ready;
    t.like((await slow.next()).value, { topic: 'kv.event/0' });
    t.like((await slow.next()).value, { topic: 'events.dropped', count: 1 });
    const pending = slow.next();
    await client.close();
    t.true((await pending).done);
  },
);
