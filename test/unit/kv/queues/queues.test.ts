import test from 'ava';
import { QUEUES_MAX } from '../../../../lib/kv/queues/tables/catalog.ts';
import { ONCE_WINDOW_MS } from '../../../../lib/kv/queues/tables/once-keys.ts';
import { mayGrow } from '../../../../lib/kv/space/growth.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  enableVersion,
  grantLease,
  measure,
  openSession,
  put,
  request,
  type TestRequest,
  txn,
} from '../state-machine-fixture.ts';
import { QueueDriver } from './queues-fixture.ts';

const numbers = (length: number) => Array.from({ length }, (_, i) => i);
const EMPTY = { ready: 0, running: 0, delayed: 0, dead: 0 };

function setUp(values: readonly unknown[] = []) {
  const driver = new QueueDriver();
  if (values.length > 0) driver.run('publish', { values });
  return { driver, machine: driver.machine, lease: grantLease(driver.machine, 1e9) };
}

test('queue operations are rejected below cluster version 5, also as steps', (t) => {
  const driver = new QueueDriver(enableVersion(createMemoryStateMachine(), 4));
  const publish = { op: 'queue.publish', queue: 'q', values: [1] };
  t.like(driver.send(publish), { code: 'BAD_REQUEST' });
  t.like(driver.send(txn([], [publish])), { code: 'BAD_REQUEST' });
  t.is(driver.countRows('queues'), 0);
});

test('jobs change neither the revision nor the change history', (t) => {
  const { driver, machine, lease } = setUp(['a']);
  const { claim, ids } = driver.take(lease);
  driver.run('ack', { claim, ids });
  t.is(machine.rev, 0);
  t.deepEqual(driver.send({ op: 'changes', since: 0 }).changes, []);
});

test('invalid arguments of a queue operation are rejected with their name', (t) => {
  const { driver } = setUp();
  for (const [verb, args, message] of [
    ['publish', { queue: '', values: [1] }, /queue must be a name/],
    ['publish', { queue: 'a\nb', values: [1] }, /control characters/],
    ['publish', { queue: 'é'.repeat(128), values: [1] }, /255 bytes/],
    ['publish', { values: [] }, /values must be a list of 1 to 1000/],
    ['publish', { values: numbers(1001) }, /values must be a list of 1 to 1000/],
    ['ack', { claim: 2 ** 48, ids: [1] }, /claim must be/],
    ['ack', { claim: 1, ids: [2 ** 48 + 1] }, /ids must be/],
    ['release', { claim: 1, ids: [1], as: 'later' }, /as must be one of retry, dead, unused/],
    ['release', { claim: 1, ids: [1], as: 'dead', delay: 5 }, /delay applies only to a retry/],
    ['configure', { maxBytes: 2 ** 30 + 1 }, /maxBytes must be/],
  ] as const) {
    const reply = driver.run(verb, args);
    t.is(reply.code, 'BAD_REQUEST');
    t.regex(reply.message, message);
  }
  t.is(driver.countRows('queues'), 0);
});

test('a full queue rejects the whole publish, and counts its dead letters', (t) => {
  const { driver, lease } = setUp();
  driver.run('configure', { maxBytes: 3 });
  t.like(driver.run('publish', { values: [1, 2, 3, 4] }), { code: 'QUEUE_FULL' });
  t.like(driver.run('publish', { values: [1, 2, 3] }), { ids: [1, 2, 3] });
  const { claim } = driver.take(lease, 2);
  t.like(driver.run('release', { claim, ids: [1], as: 'dead' }), { ok: true });
  t.like(driver.run('publish', { values: [4] }), { code: 'QUEUE_FULL', outcome: 'rejected' });
  driver.run('ack', { claim, ids: [2] });
  t.like(driver.run('publish', { values: [4] }), { ids: [4] });
});

test('a once key returns the first IDs for 24 hours, even when the queue is full', (t) => {
  const { driver, machine } = setUp();
  driver.run('configure', { maxBytes: 2 });
  t.deepEqual(driver.run('publish', { values: [1, 2], once: 'k' }).ids, [1, 2]);
  advanceTime(machine, ONCE_WINDOW_MS);
  t.deepEqual(driver.run('publish', { values: [3], once: 'k' }).ids, [1, 2]);
  t.deepEqual(driver.run('publish', { queue: 'other', values: [3], once: 'k' }).ids, [3]);
  driver.run('purge');
  advanceTime(machine, 100);
  t.deepEqual(driver.run('publish', { values: [3], once: 'k' }).ids, [4]);
});

test('a once key reports other values, unless it is from before cluster version 11', (t) => {
  const driver = new QueueDriver(enableVersion(createMemoryStateMachine(), 10));
  const differs = (once: string, ...values: unknown[]) =>
    driver.run('publish', { values, once })['differs'];
  t.deepEqual([differs('old', 1), differs('old', 2)], [undefined, undefined]);
  enableVersion(driver.machine, 11);
  t.is(differs('old', 2), undefined);
  t.deepEqual([differs('new', 1, 2), differs('new', 1, 2)], [undefined, undefined]);
  t.deepEqual([differs('new', 2, 1), differs('new', 1)], [true, true]);
});

test('the backoff doubles with each attempt, and the last attempt makes a dead letter', (t) => {
  const { driver, machine, lease } = setUp(['a']);
  driver.run('configure', { maxAttempts: 3 });
  for (const backoffMs of [1000, 2000]) {
    driver.run('release', { claim: driver.take(lease).claim, ids: [1], as: 'retry' });
    advanceTime(machine, backoffMs + 99);
    t.deepEqual(driver.counts(), { ...EMPTY, delayed: 1 });
    t.is(machine.logTime.next, machine.logTime.now + 1);
    advanceTime(machine, 1);
  }
  driver.run('release', { claim: driver.take(lease).claim, ids: [1], as: 'retry', reason: 'boom' });
  t.deepEqual(driver.run('dead').jobs, [{ id: 1, value: 'a', attempts: 3, reason: 'boom' }]);
  driver.run('retry');
  t.deepEqual(driver.take(lease).jobs, [{ id: 1, attempt: 1, value: 'a' }]);
});

test('the jobs of an expired lease go ahead of newer ones, but only one to each lease', (t) => {
  const { driver, machine, lease } = setUp(['a', 'b', 'c', 'd']);
  const old = driver.take(grantLease(machine, 500), 3);
  advanceTime(machine, 600);
  t.deepEqual(driver.run('ack', { claim: old.claim, ids: [1] }).lost, [1]);
  const { claim, jobs } = driver.take(lease, 10);
  t.deepEqual(jobs, [
    { id: 1, attempt: 2, value: 'a' },
    { id: 4, attempt: 1, value: 'd' },
  ]);
  t.deepEqual(driver.take(lease, 10).ids, []);
  t.deepEqual(driver.take(grantLease(machine), 10).ids, [2]);
  driver.run('ack', { claim, ids: [1] });
  t.deepEqual(driver.take(lease, 10).ids, [3]);
});

test('a revoked lease costs its jobs an attempt, unless they were unused', (t) => {
  const { driver, machine, lease } = setUp(['a', 'b']);
  for (const unused of [true, false, true]) {
    const revoked = grantLease(machine);
    t.deepEqual(driver.take(revoked, 2).ids, [1, 2]);
    driver.send({ op: 'lease.revoke', lease: revoked, unused });
  }
  t.like(driver.take(lease, 2).jobs, [{ attempt: 2 }, { attempt: 2 }]);
});

test('a take that repeats its serial or its seq gets the same claim', (t) => {
  const { driver, machine, lease } = setUp(['a', 'b', 'c', 'd']);
  const first = driver.take(lease, 1, { serial: 1 });
  t.deepEqual(driver.take(lease, 3, { serial: 1 }), first);
  t.deepEqual(driver.take(lease, 1, { serial: 2 }).ids, [2]);
  t.like(driver.take(lease, 1, { serial: 1 }), { code: 'BAD_REQUEST' });
  const inSession = { session: openSession(machine), seq: 1 };
  t.deepEqual(driver.take(lease, 1, inSession), driver.take(lease, 1, inSession));
  t.deepEqual(driver.counts(), { ...EMPTY, ready: 1, running: 3 });
});

test('a claim holds about 1 MiB of values, but always one job', (t) => {
  const { driver, lease } = setUp();
  for (const bytes of [1 << 20, 400_000, 400_000, 400_000]) {
    driver.run('publish', { values: [Buffer.alloc(bytes)] });
  }
  const taken = numbers(3).map(() => driver.take(lease, 10).ids);
  t.deepEqual(taken, [[1], [2, 3], [4]]);
});

test('a txn with a lost job or a full queue has no effect at all', (t) => {
  const { driver, machine, lease } = setUp([1, 2]);
  driver.run('configure', { maxBytes: 2 });
  const { claim } = driver.take(lease);
  const ack = { op: 'queue.ack', queue: 'q', claim, ids: [1] };
  const publish = { op: 'queue.publish', queue: 'q', values: [3] };
  const many = numbers(11).map(() => ({ ...publish, queue: 'other', values: numbers(1000) }));
  const before = machine.digest();
  for (const [steps, code] of [
    [[{ ...ack, ids: [1, 2] }], 'JOB_LOST'],
    [[ack, ack], 'JOB_LOST'],
    [[{ ...ack, queue: 'other' }], 'JOB_LOST'],
    [[publish, ack], 'QUEUE_FULL'],
    [[ack, publish, publish], 'QUEUE_FULL'],
    [[ack, put('text', 'x'), { op: 'increment', key: 'text' }], 'BAD_REQUEST'],
    [many, 'TOO_LARGE'],
  ] as const) {
    t.like(driver.send(txn([], [put('result', 1), ...steps])), { code });
  }
  t.is(machine.digest(), before);
  const once = { ...publish, once: 'k' };
  t.deepEqual(driver.send(txn([], [ack, once, once])).results, [
    { lost: [] },
    { ids: [3] },
    { ids: [3] },
  ]);
});

test('a job that waits does not retain the values of its neighbors', (t) => {
  const { driver, machine, lease } = setUp(numbers(1000).map(() => 'x'.repeat(100)));
  const { claim, ids } = driver.take(lease, 1000);
  driver.run('release', { claim, ids: [1, 500], as: 'dead' });
  driver.run('release', { claim, ids: [900], as: 'retry' });
  driver.run('ack', { claim, ids });
  const rows = [...machine.context.tables.open('jobs').rows(null, null)];
  t.deepEqual(
    rows.map(({ value }) => value.length),
    [102, 102, 102],
  );
});

for (const version of [7, 8]) {
  test(`scattered removals erase values from shared rows only from version 8, in ${version}`, (t) => {
    const driver = new QueueDriver(enableVersion(createMemoryStateMachine(), version));
    const table = driver.machine.context.tables.open('jobs');
    const sizes = (): number[] => [...table.rows(null, null)].map(({ value }) => value.length);
    const values = numbers(100).map((i) => `${i}`.padEnd(100 + i, '.'));
    driver.run('publish', { values });
    const before = sizes().reduce((a, b) => a + b);
    // The rows first shrink, are then split into pieces, and then lose pieces.
    for (const first of [1, 2, 4])
      driver.run('remove', { ids: numbers(20).map((i) => first + 5 * i) });
    const after = sizes().reduce((a, b) => a + b);
    t.true(version === 7 ? after >= before : after < 0.45 * before && Math.max(...sizes()) < 1000);
    const { claim, ids, jobs } = driver.take(grantLease(driver.machine, 1e9), 100);
    t.deepEqual(
      jobs.map((job: { value: string }) => job.value),
      values.filter((_, i) => i % 5 === 2 || i % 5 === 4),
    );
    for (const id of ids) driver.run('ack', { claim, ids: [id] });
    t.deepEqual(sizes(), []);
  });
}

test('a purge and the end of a lease take effect in bounded steps', (t) => {
  const { driver, machine, lease } = setUp();
  const value = Buffer.alloc(2100);
  for (let i = 0; i < 30; i += 1) driver.run('publish', { values: numbers(100).map(() => value) });
  for (let i = 0; i < 25; i += 1) driver.take(lease, 100);
  driver.send({ op: 'lease.revoke', lease });
  t.like(driver.counts(), { running: 1400 });
  for (const running of [300, 0]) {
    t.is(machine.logTime.next, machine.logTime.now);
    advanceTime(machine, 0);
    t.like(driver.counts(), { running });
  }
  t.like(driver.run('purge'), { purged: 3000 });
  t.like(driver.run('info'), { ...EMPTY, bytes: 0 });
  for (const rows of [1976, 952, 0]) {
    t.is(driver.countRows('jobs'), rows);
    advanceTime(machine, 0);
  }
  t.is(machine.logTime.next, null);
});

test('dead letters are listed and retried in pages', (t) => {
  const { driver, lease } = setUp(numbers(1000));
  driver.run('publish', { values: [1, 2] });
  for (const { claim, ids } of [driver.take(lease, 1000), driver.take(lease, 1000)]) {
    driver.run('release', { claim, ids, as: 'dead' });
  }
  t.like(driver.run('dead', { from: 1000, limit: 2 }), {
    jobs: [{ id: 1000 }, { id: 1001 }],
    more: true,
  });
  t.like(driver.run('dead', { from: 1001, limit: 2 }), { more: false });
  t.like(driver.run('retry', { ids: [1, 1, 5000] }), { retried: 1, next: null });
  t.like(driver.run('retry'), { retried: 1000, next: 1002 });
  t.like(driver.run('retry', { from: 1002 }), { retried: 1, next: null });
});

test('the age of a queue is that of the job that has been ready for longest', (t) => {
  const { driver, machine, lease } = setUp();
  driver.run('publish', { values: ['later'], delay: 900 });
  advanceTime(machine, 200);
  driver.run('publish', { values: ['now'] });
  advanceTime(machine, 1000);
  t.is(driver.run('info').age, 1000);
  t.not(machine.logTime.next, null, 'log time keeps running while there is a backlog');
  t.deepEqual(driver.take(lease).ids, [2]);
  t.is(driver.run('info').age, 200);
});

test('the number of queues is limited, and they are listed in pages', (t) => {
  const { driver, machine } = setUp();
  const create = (i: number) => ({ op: 'queue.configure', queue: `${i}`.padStart(5, '0') });
  apply(machine, ...numbers(QUEUES_MAX - 1).map(create));
  const publish = (queue: string) => ({ op: 'queue.publish', queue, values: [1] });
  t.like(driver.send(txn([], [publish('a'), publish('b')])), { code: 'TOO_LARGE' });
  t.like(driver.send(txn([], [publish('a'), publish('a')])), { ok: true });
  t.like(driver.send(publish('b')), { code: 'TOO_LARGE' });
  t.like(driver.run('configure'), { code: 'TOO_LARGE' });
  t.like(driver.send({ op: 'queue.list', from: '09997', limit: 2 }), {
    queues: [{ queue: '09997' }, { queue: '09998' }],
    more: true,
  });
});

test('the digests of two databases differ if one job does', (t) => {
  const [first, second] = ['a', 'b'].map((value) => setUp([value]).machine.context.database.queues);
  t.notDeepEqual(first?.digestCounters, second?.digestCounters);
});

test('only publishing and configuring need space', (t) => {
  const publish = { op: 'queue.publish', queue: 'q', values: ['abc', 1], once: 'key' };
  const ack = { op: 'queue.ack', queue: 'q', claim: 1, ids: [1] };
  const { machine } = new QueueDriver();
  apply(machine, { op: 'queue.configure', queue: 'q' });
  const growthOf = (fields: TestRequest) => measure(machine, fields).growth;
  // Each job also has a record of 22 bytes.
  t.is(growthOf(publish), 8 + 44);
  t.is(growthOf(txn([], [publish, { ...publish, once: 'two' }])), 16 + 88);
  t.is(growthOf(txn([], [publish, publish])), 8 + 44, 'the second publish is a duplicate');
  t.is(growthOf(txn([], [publish, ack])), 0, 'the transaction fails');
  t.true(mayGrow(request(txn([], [ack, publish]))));
  t.false(mayGrow(request(txn([], [ack]))));
  for (const verb of ['take', 'ack', 'release', 'retry', 'purge', 'delete']) {
    t.false(mayGrow(request({ op: `queue.${verb}` })), verb);
  }
});

test('a lease counts its keys, so one without any does not disable blind writes', (t) => {
  const { driver, machine, lease } = setUp();
  const { leases } = machine.context.database.state;
  apply(machine, { ...put('a', 1), lease }, { ...put('b', 1), lease }, put('a', 2));
  t.is(leases.keyCount, 1);
  driver.send({ op: 'lease.revoke', lease });
  grantLease(machine);
  t.is(leases.keyCount, 0);
});
