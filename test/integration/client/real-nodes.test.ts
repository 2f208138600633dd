import test from 'ava';
import { defer, finalize, from, lastValueFrom, map, take, toArray } from 'rxjs';
import type { Change, Client, Watch, WatchItem } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { expectError } from './client-fixture.ts';

/** One cluster for all tests. Each test uses its own keys. */
const three = startInProcessCluster(fileContext(), 3);
/** Much longer than the intervening requests take, even on a busy host. */
const TTL_MS = 4000;
const DONE = { done: true, value: undefined };

/** Reads the next `count` items from a watch. */
async function next<T extends WatchItem>(watch: Watch<T>, count: number): Promise<T[]> {
  const items: T[] = [];
  while (items.length < count) {
    const { done, value } = await watch.next();
    if (done) break;
    items.push(value);
  }
  return items;
}

/** Writes `count` keys under `prefix` concurrently, and returns the changes in revision order. */
async function write(client: Client, prefix: string, count: number): Promise<Change[]> {
  const keys = Array.from({ length: count }, (_, i) => `${prefix}${i}`);
  const written = await Promise.all(
    keys.map(async (key) => ({ key, value: key, rev: (await client.put(key, key)).rev })),
  );
  return written.sort((a, b) => a.rev - b.rev);
}

test.serial('a watch delivers puts and deletes with their revisions', async (t) => {
  const client = (await three).client();
  const [all, one] = [client.watch({ prefix: 'orders/' }), client.watch({ key: 'orders/1' })];
  await Promise.all([all.ready, one.ready]);
  const { rev } = await client.put('orders/1', { apples: 3 });
  await client.put('orders/12', 1);
  await client.put('other', 1);
  await client.delete('orders/1');
  const put = { rev, key: 'orders/1', value: { apples: 3 } };
  const gone = { rev: rev + 3, key: 'orders/1', deleted: true };
  t.deepEqual(await next(all, 3), [put, { rev: rev + 1, key: 'orders/12', value: 1 }, gone]);
  t.deepEqual(await next(one, 2), [put, gone]);
  t.is(one.rev, rev + 3);
});

test.serial(
  'watches with equal and overlapping prefixes each receive all of their changes',
  async (t) => {
    const client = (await three).client();
    const { rev: since } = await client.put('begin', 0);
    const options = [{ prefix: 'a' }, { prefix: 'a' }, { prefix: 'a1' }, {}];
    const watches = options.map((option) => client.watch({ ...option, since }));
    const changes = await write(client, 'a', 30);
    const ones = changes.filter(({ key }) => key.startsWith('a1'));
    const expected = [changes, changes, ones, changes];
    for (const [i, watch] of watches.entries()) {
      t.deepEqual(await next(watch, expected[i]?.length ?? 0), expected[i]);
    }
  },
);

test.serial('a watch works as an RxJS Observable and can resume from its rev', async (t) => {
  const client = (await three).client();
  const written = await write(client, 'rx', 6);
  let since = (written[0]?.rev ?? 0) - 1;
  const changes$ = defer(() => {
    const watch = client.watch({ prefix: 'rx', since, onCompacted: 'reread' });
    return from(watch).pipe(finalize(() => (since = watch.rev ?? since)));
  });
  const seen: unknown[] = [];
  for (const count of [1, 2, 3]) {
    const some$ = changes$.pipe(
      take(count),
      map(({ rev }) => rev),
      toArray(),
    );
    seen.push(...(await lastValueFrom(some$)));
  }
  t.deepEqual(
    seen,
    written.map(({ rev }) => rev),
  );
});

test.serial('a watch ends on abort, loop exit, unsubscribe and client close', async (t) => {
  const client = (await three).client();
  const controller = new AbortController();
  const aborted = client.watch({ signal: controller.signal });
  const waiting = aborted.next();
  await aborted.ready;
  controller.abort();
  t.deepEqual(await waiting, DONE);

  const { rev } = await client.put('left', 1);
  const left = client.watch({ since: rev - 1 });
  for await (const { key } of left) {
    t.is(key, 'left');
    break;
  }
  const unsubscribed = client.watch({ prefix: 'silent' });
  const subscription = from(unsubscribed).subscribe();
  await unsubscribed.ready;
  subscription.unsubscribe();
  for (const watch of [left, unsubscribed]) t.deepEqual(await watch.next(), DONE);

  const open = client.watch();
  const completed = new Promise<void>((resolve) => {
    client.watch().subscribe({ complete: resolve });
  });
  await open.ready;
  await client.close();
  await completed;
  t.deepEqual(await open.next(), DONE);
  await t.throwsAsync(client.watch().next(), { message: /closed/ });
});

test.serial(
  'the keys of a lease expire no earlier than its TTL, and watches see the deletions',
  async (t) => {
    const client = (await three).client();
    const revoked = await client.grantLease(60_000);
    await client.put('revoked', 1, { lease: revoked.lease });
    await client.revokeLease(revoked.lease);
    t.like(await client.get('revoked'), { found: false });

    const watch = client.watch({ prefix: 'here/' });
    await watch.ready;
    const { lease, ttl } = await client.grantLease(TTL_MS);
    t.is(ttl, TTL_MS);
    await client.put('here/a', 1, { lease });
    await client.put('here/b', 2);
    const renewedAtMs = performance.now();
    await client.renewLease(lease);
    const [a, b, gone] = await next(watch, 3);
    t.true(performance.now() - renewedAtMs >= TTL_MS);
    t.like(a, { key: 'here/a', value: 1 });
    t.like(b, { key: 'here/b', value: 2 });
    t.like(gone, { key: 'here/a', deleted: true });
    for (const send of [() => client.renewLease(lease), () => client.put('here/a', 1, { lease })]) {
      t.like(await expectError(t, send()), { code: 'LEASE_EXPIRED', outcome: 'rejected' });
    }
  },
);

test.serial('a session survives a leader change and deduplicates a resent write', async (t) => {
  const cluster = await three;
  const client = cluster.client({ session: false });
  const { session } = await client.request('session.open');
  const args = { key: 'n', expect: { absent: true }, value: 1, session, seq: 1 };
  const first = await client.request('cas', args);
  const { leader } = await client.status();
  await cluster.stop(leader ?? 0);
  t.deepEqual(await client.request('cas', args), first);
  t.like(await client.get('n'), { value: 1, version: 1 });
});
