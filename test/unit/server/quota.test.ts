import test, { type ExecutionContext } from 'ava';
import { ONCE_WINDOW_MS } from '../../../lib/kv/queues/tables/once-keys.ts';
import { parseCommand } from '../../../lib/protocol/client/command.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { Leader } from '../../sim/scenarios/models/quota/leader.ts';
import { createDiskSource } from '../../verification/quota-model/disk-source.ts';
import { QueueDriver } from '../kv/queues/queues-fixture.ts';
import {
  advanceTime,
  apply,
  enableVersion,
  grantLease,
  openSession,
  put,
  request,
  type TestRequest,
  txn,
} from '../kv/state-machine-fixture.ts';

const LONG_REASON = 'x'.repeat(1024);

/** Returns a node whose queue `q` has this many small jobs. */
async function setUp(t: ExecutionContext, jobs = 0, version?: number) {
  const leader = await Leader.open(createDiskSource(), version);
  t.teardown(() => leader.close());
  const driver = new QueueDriver(leader.machine);
  for (let i = 0; i < jobs; i += 1000) {
    driver.run('publish', { values: Array(Math.min(1000, jobs - i)).fill('job') });
  }
  const lease = grantLease(leader.machine, 1e9);
  const offer = (write: TestRequest): string => leader.offer(write)?.code ?? 'ok';
  /** Takes up to 1,000 jobs, and returns a request that releases them. */
  const take = (args: object): TestRequest => {
    const { claim, ids } = driver.take(lease, 1000);
    return { op: 'queue.release', queue: 'q', claim, ids, ...args };
  };
  return { leader, driver, lease, offer, take };
}

test('a release is charged the reasons of all its jobs', async (t) => {
  const { leader, offer, take } = await setUp(t, 1000);
  const release = take({ as: 'dead', reason: LONG_REASON });
  leader.lead();
  leader.setWritable(700_000);
  t.deepEqual([offer(release), offer(put('a', 1))], ['ok', 'BUSY']);
});

test('a full disk accepts small releases, unless they would take the room for a snapshot', async (t) => {
  const { leader, offer, take } = await setUp(t, 2000);
  const release = take({ as: 'dead', reason: 'short' });
  const one = { ...release, ids: (release['ids'] as number[]).slice(0, 1) };
  leader.lead();
  leader.setWritable(0);
  const rejected = [release, { ...one, reason: LONG_REASON }, { ...release, as: 'retry' }];
  t.deepEqual(rejected.map(offer), ['NO_SPACE', 'NO_SPACE', 'NO_SPACE']);
  t.is(offer(one), 'ok');
  leader.canCopy = true;
  leader.setWritable(0);
  t.is(offer({ ...one, ids: (release['ids'] as number[]).slice(1, 2) }), 'NO_SPACE');
  t.is(offer({ ...take({}), as: 'unused' }), 'ok');
});

test('a full disk accepts the declarations of a worker that restarts, but no new ones', async (t) => {
  const { leader, offer } = await setUp(t);
  const configure = { op: 'queue.configure', queue: 'q', maxAttempts: 3 };
  const keyed = { op: 'queue.publish', queue: 'q', values: [1], key: 'a', replace: true };
  const repeating = { ...keyed, key: 'b', repeat: { every: 60_000 } };
  const wallClock = encodeClock(0, Date.UTC(2030, 0));
  leader.machine.apply([makeEntry(leader.machine.applied + 1, 1, 'clock', wallClock)]);
  apply(leader.machine, configure, keyed, repeating);
  leader.lead();
  leader.setWritable(0);
  t.deepEqual([configure, repeating].map(offer), ['ok', 'ok']);
  leader.applyPending();
  const others = [{ ...configure, queue: 'new' }, { ...repeating, key: 'new' }, keyed];
  t.deepEqual(others.map(offer), ['NO_SPACE', 'NO_SPACE', 'NO_SPACE']);
});

test('publishes end a tenth before the quota, which workers can use', async (t) => {
  const { leader, driver, lease, offer } = await setUp(t);
  const publish = { op: 'queue.publish', queue: 'q', values: ['x'.repeat(1000)] };
  leader.lead(100_000);
  while (offer(publish) === 'ok') leader.applyPending();
  t.true(leader.storedBytes > 88_000 && leader.storedBytes <= 90_000, `${leader.storedBytes}`);
  t.regex(
    String(leader.offer(txn([], [publish]))?.message),
    /exceeds 90% of the quota of 97.7 KiB/,
  );
  const { claim, ids } = driver.take(lease, 1);
  const next = { ...publish, queue: 'next', values: ['x'.repeat(4000)] };
  t.is(offer(txn([], [{ op: 'queue.ack', queue: 'q', claim, ids }, next])), 'ok');
  t.is(offer(put('result', 'x'.repeat(4000))), 'ok');
});

test('above the quota, writes borrow the space of a running job until it finishes', async (t) => {
  const { leader, driver, lease, offer } = await setUp(t);
  driver.run('publish', { values: Array(2).fill('x'.repeat(1000)) });
  leader.lead(100);
  const write = (key: string) => [offer(put(key, 'x'.repeat(600))), leader.applyPending()][0];
  t.is(write('idle/1'), 'NO_SPACE');
  const { claim, ids } = driver.take(lease, 1);
  t.deepEqual(['idle/2', 'results/1', 'other/1'].map(write), ['NO_SPACE', 'ok', 'NO_SPACE']);
  driver.run('ack', { claim, ids });
  driver.take(lease, 1);
  t.deepEqual(['results/2', 'results/3'].map(write), ['ok', 'NO_SPACE']);
});

test('a full disk takes the large result of a job if its log entry fits', async (t) => {
  const { leader, driver, lease, offer } = await setUp(t);
  for (let i = 0; i < 2; i += 1) driver.run('publish', { values: ['x'.repeat(900_000)] });
  const [first, second] = [1, 2].map((id) => {
    const { claim, ids } = driver.take(lease, 1);
    const ack = { op: 'queue.ack', queue: 'q', claim, ids };
    return txn([], [ack, put(`results/${id}`, 'x'.repeat(500_000))]);
  }) as [TestRequest, TestRequest];
  const offerWith = (freeBytes: number, write: TestRequest): string => {
    leader.freeBytes = freeBytes;
    leader.setWritable(0);
    return offer(write);
  };
  leader.lead();
  t.is(offerWith(600_000, first), 'NO_SPACE');
  t.is(offerWith(2_000_000, first), 'ok');
  // The first write may take several times its size, so the next one waits for a measurement.
  t.is(offer(second), 'BUSY');
});

test('a full disk rejects takes while workers hold 10,000 jobs', async (t) => {
  const { leader, lease, offer, take } = await setUp(t, 11_000);
  const [{ claim, ids }] = Array.from({ length: 10 }, () => take({})) as [TestRequest];
  const another = { op: 'queue.take', queue: 'q', lease };
  leader.lead();
  leader.setWritable(0);
  t.is(offer(another), 'NO_SPACE');
  t.is(offer({ op: 'queue.ack', queue: 'q', claim, ids }), 'ok');
  leader.applyPending();
  t.is(offer(another), 'ok');
});

test('sessions cannot cache large values beyond a full disk or the quota', async (t) => {
  for (const limit of ['disk', 'quota']) {
    const { leader, offer } = await setUp(t);
    apply(leader.machine, put('large', 'x'.repeat(300_000)));
    const sessions = Array.from({ length: 5 }, () => openSession(leader.machine));
    const read = (session: number) => ({
      ...txn([], [{ op: 'get', key: 'large' }]),
      session,
      seq: 1,
    });
    leader.lead(limit === 'quota' ? 310_000 : 0);
    if (limit === 'disk') leader.setWritable(0);
    const outcomes = sessions.map((session) => [offer(read(session)), leader.applyPending()][0]);
    t.deepEqual(outcomes, ['ok', 'ok', 'ok', 'NO_SPACE', 'NO_SPACE'], limit);
    t.is(offer({ op: 'session.close', session: sessions[0] }), 'ok');
    leader.applyPending();
    t.is(offer(read(sessions[4] as number)), 'ok');
  }
});

test('a write at the quota waits for the puts of the fast path, which a dry run cannot see', async (t) => {
  const { leader, offer } = await setUp(t);
  leader.lead(1000);
  t.true(leader.offerAsBatch(put('flag', 1)));
  const conditional = txn([{ key: 'flag', expect: { value: 1 } }], [put('a', 'x'.repeat(2000))]);
  t.is(offer(conditional), 'BUSY');
  t.false(leader.offerAsBatch(put('other', 1)), 'further puts would make the retry wait too');
  leader.applyPending();
  t.is(offer(conditional), 'NO_SPACE');
});

test('far from a limit, a burst of expires needs no dry run, and is charged its values', async (t) => {
  const { leader } = await setUp(t);
  apply(leader.machine, put('large', 'x'.repeat(1_000_000)));
  const expire = { op: 'expire', key: 'large', ttl: 1000 };
  for (const write of [expire, txn([], [{ op: 'get', key: 'large' }, expire])]) {
    leader.lead();
    leader.setWritable(200_000_000);
    const codes = Array.from({ length: 200 }, () => leader.offerInBurst(write)?.code);
    t.deepEqual([codes.findIndex(Boolean) > 100, codes.at(-1)], [true, 'BUSY']);
    leader.pending.length = 0;
  }
});

test('the dry runs of one event loop iteration are limited, and deletes need none', async (t) => {
  const { leader, offer } = await setUp(t);
  apply(leader.machine, put('large', 'x'.repeat(1_000_000)));
  leader.lead();
  leader.setWritable(60_000_000);
  const expire = { op: 'expire', key: 'large', ttl: 1000 };
  const codes = Array.from({ length: 100 }, () => leader.offerInBurst(expire)?.code);
  t.deepEqual([codes[0], codes[99]], [undefined, 'BUSY']);
  t.is(leader.offerInBurst({ op: 'delete', key: 'other' }), null);
  t.is(offer(expire), 'ok');
});

test('NO_SPACE advises freeing what the database holds', async (t) => {
  const { leader, driver } = await setUp(t, 10);
  leader.canCopy = true;
  const advise = (quotaBytes: number): string | undefined => {
    leader.lead(quotaBytes);
    leader.setWritable(quotaBytes === 0 ? 0 : 1 << 30);
    return leader.offer(put('a', 'x'.repeat(1000)))?.message;
  };
  t.is(
    advise(500),
    'the write would add 1004 bytes to the stored 351 bytes (351 bytes in queues), which exceeds the ' +
      'quota of 500 bytes; drain, purge or delete queues, or raise db.quotaBytes',
  );
  t.regex(String(advise(0)), /; drain, purge or delete queues, or free up space on that disk$/);
  driver.run('delete');
  t.regex(String(advise(500)), /quota of 500 bytes; raise db.quotaBytes$/);
  apply(leader.machine, put('key', 1));
  t.regex(
    String(advise(500)),
    /\(4 bytes in keys and values\).*; delete keys, or raise db.quotaBytes$/,
  );
  t.regex(String(advise(0)), /; delete keys, or free up space on that disk$/);
  leader.canCopy = false;
  t.regex(String(advise(0)), /; free up space on that disk. Deleting data helps only once/);
});

test('deleting a queue frees the quota at once, and many once keys in steps', async (t) => {
  const { leader, driver } = await setUp(t);
  const publish = (i: number) => ({ op: 'queue.publish', queue: 'q', values: [1], once: `${i}` });
  apply(leader.machine, ...Array.from({ length: 1500 }, (_, i) => publish(i)));
  const { storedBytes } = leader;
  await leader.restart();
  t.is(leader.storedBytes, storedBytes);
  driver.machine = leader.machine;
  driver.run('delete');
  t.is(leader.storedBytes, 0);
  t.true(driver.countRows('queues') > 1);
  for (let i = 0; i < 2; i += 1) advanceTime(leader.machine, 1);
  t.is(driver.countRows('queues'), 1);
  t.is(leader.machine.context.database.queues.nextDeadline(0), null);
});

test('once keys from before cluster version 6 keep their rows until they expire', async (t) => {
  const { leader, driver } = await setUp(t, 0, 5);
  const { ids } = driver.run('publish', { values: [1], once: 'old' });
  driver.run('publish', { queue: 'deleted', values: [1], once: 'old' });
  driver.run('delete', { queue: 'deleted' });
  t.is(driver.countRows('queues'), 7, 'the counters, a queue, a job, and two rows for each key');
  enableVersion(leader.machine, 6);
  t.like(driver.run('publish', { values: [1], once: 'old' }), { ids });
  driver.run('delete');
  t.deepEqual([leader.storedBytes, driver.countRows('queues')], [0, 4]);
  advanceTime(leader.machine, 2 * ONCE_WINDOW_MS);
  t.is(driver.countRows('queues'), 1);
  t.is(leader.machine.context.database.queues.catalog.counters.onceBytes, 0);
});

test('an unused job can be delayed from cluster version 6 on, and keeps its attempt', async (t) => {
  const { leader, driver, lease, take } = await setUp(t, 1, 5);
  driver.run('configure', { maxAttempts: 1 });
  const release = take({ as: 'unused', delay: 500 });
  // Sessions store this error, so it must be the one of release 0.4.0.
  const message = 'queue.release: delay applies only to a retry; omit it, or set as to "retry"';
  t.like(driver.send(release), { code: 'BAD_REQUEST', message });
  enableVersion(leader.machine, 6);
  t.like(driver.send({ ...release, as: 'dead' }), { code: 'BAD_REQUEST' });
  driver.send(release);
  t.like(driver.counts(), { delayed: 1, ready: 0, running: 0 });
  advanceTime(leader.machine, 1000);
  t.like(driver.take(lease).jobs, [{ attempt: 1, value: 'job' }]);
});

test('fromJob is valid only in a session, and from cluster version 8', async (t) => {
  for (const [version, code] of [
    [7, 'BAD_REQUEST'],
    [8, undefined],
  ] as const) {
    const { leader } = await setUp(t, 0, version);
    const write = { ...put('a', 1), fromJob: true };
    const session = openSession(leader.machine);
    const parse = (fields: TestRequest) => {
      const parsed = parseCommand(request(fields), undefined, version);
      return 'ok' in parsed ? parsed.code : undefined;
    };
    t.is(parse({ ...write, session, seq: 1 }), code);
    t.is(parse(write), 'BAD_REQUEST');
    t.is(parse({ ...write, session, seq: 1, fromJob: 'yes' }), 'BAD_REQUEST');
  }
});
