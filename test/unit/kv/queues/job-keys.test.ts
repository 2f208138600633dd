import test from 'ava';
import { request, txn } from '../state-machine-fixture.ts';
import { LONG_MS, START_MS, TimedDriver } from './version-7-fixture.ts';

const REPLACE = { key: 'k', replace: true };
const EVERY_MINUTE = { ...REPLACE, repeat: { every: 60_000 } };
const HOURLY = { ...REPLACE, repeat: { cron: '0 * * * *' } };

test('a key is held until its job is acknowledged, removed, purged or dead', (t) => {
  const driver = new TimedDriver();
  const ends = [
    () => driver.finish(),
    () => driver.finish({ as: 'dead' }),
    () => driver.run('remove', { key: 'k' }),
    () => driver.run('purge'),
  ];
  for (const end of ends) {
    const { ids, added } = driver.run('publish', { values: ['a'], key: 'k' });
    t.true(added);
    driver.finish({ as: 'retry', delay: 0 });
    t.like(driver.run('publish', { values: ['b'], key: 'k' }), { ids, added: false });
    t.like(driver.get('k'), { id: ids[0], value: 'a', key: 'k' });
    end();
    t.is(driver.get('k'), null);
  }
  t.is(driver.countRows('jobs'), 0);
});

test('a replaced job keeps its place in the line, with a key and with a unique key', (t) => {
  for (const args of [REPLACE, { unique: 'k', replace: true }]) {
    const driver = new TimedDriver();
    driver.publish('old', args);
    driver.publish('later');
    driver.pass(500);
    driver.publish('new', args);
    t.deepEqual([driver.finish(), driver.finish()], ['new', 'later']);
  }
});

test('the newest replacement of a running job runs after it, however that run ends', (t) => {
  for (const as of ['ack', 'retry', 'dead', 'unused']) {
    const driver = new TimedDriver();
    const id = driver.publish('first', REPLACE);
    const { claim } = driver.take(driver.lease);
    t.deepEqual([driver.publish('second', REPLACE), driver.publish('third', REPLACE)], [id, id]);
    t.is(driver.finish(), undefined, 'two runs of a key must not overlap');
    driver.run(as === 'ack' ? as : 'release', { claim, ids: [id], ...(as !== 'ack' && { as }) });
    t.like(driver.get('k'), { id, state: 'ready', value: 'third', attempts: 0 }, as);
    t.deepEqual([driver.finish(), driver.finish()], ['third', undefined]);
    const dead = driver.run('dead').jobs.map(({ value }: { value: unknown }) => value);
    t.deepEqual(dead, as === 'dead' ? ['first'] : []);
    t.is(driver.run('info').bytes, as === 'dead' ? 6 : 0);
  }
});

test('a dead letter gets its key back, unless a later job has had it', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('old', { key: 'k' });
  driver.finish({ as: 'dead' });
  t.like(driver.run('retry'), { retried: 1, superseded: undefined });
  t.is(driver.publish('ignored', { key: 'k' }), id);
  driver.finish({ as: 'dead' });
  driver.publish('new', { key: 'k' });
  driver.finish();
  t.like(driver.run('retry'), { retried: 0, superseded: 1 });
  t.like(driver.get(id), { state: 'dead', key: 'k' });
});

test('the ticks that pass during a run or a downtime make one run', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('a', EVERY_MINUTE);
  t.like(driver.get(id), { state: 'delayed', readyAt: START_MS + 60_000 });
  driver.pass(0, 630_000);
  const { claim } = driver.take(driver.lease);
  driver.pass(600_000);
  driver.run('ack', { claim, ids: [id] });
  t.deepEqual([driver.finish(), driver.finish()], ['a', undefined]);
  t.like(driver.get(id), { attempts: 0, readyAt: START_MS + 1_260_000 });
});

test('declaring a repeating job again neither shifts nor drops its tick', (t) => {
  const driver = new TimedDriver();
  driver.publish('a', EVERY_MINUTE);
  driver.pass(59_000);
  driver.publish('b', EVERY_MINUTE);
  driver.pass(1000);
  driver.publish('c', EVERY_MINUTE);
  const { claim, ids, jobs } = driver.take(driver.lease);
  t.is(jobs[0].value, 'c');
  driver.publish('d', EVERY_MINUTE);
  driver.run('ack', { claim, ids });
  t.like(driver.get('k'), { value: 'd', readyAt: START_MS + 120_000 });
  driver.publish('e', { ...REPLACE, repeat: { every: 5000 } });
  t.like(driver.get('k'), { value: 'e', readyAt: START_MS + 65_000 });
});

test('a failed run leaves a dead letter, whose retry runs the job before its next tick', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('a', { ...EVERY_MINUTE, maxAttempts: 1 });
  driver.pass(60_000);
  driver.finish({ as: 'retry', reason: 'no' });
  t.like(driver.run('dead').jobs, [{ id: id + 1, key: 'k', repeat: undefined, reason: 'no' }]);
  t.like(driver.get('k'), { id, attempts: 0, reason: 'no', readyAt: START_MS + 120_000 });
  driver.pass(1000);
  t.is(driver.run('retry').retried, 1);
  t.is(driver.finish(), 'a');
  t.like(driver.get('k'), { reason: undefined, readyAt: START_MS + 120_000 });
  t.deepEqual(driver.counts(), { ready: 0, running: 0, delayed: 1, dead: 0 });
});

test('a cron job runs at the time that the leader logs, whatever this node would compute', (t) => {
  const driver = new TimedDriver();
  driver.publish('a', HOURLY);
  t.is(driver.get('k').readyAt, START_MS + 3_600_000);
  driver.pass(LONG_MS);
  t.is(driver.finish(), undefined, 'no tick has been logged');
  const plan = { op: 'queue.plan', serials: [1], times: [driver.wallMs + 123] };
  t.deepEqual([driver.send(plan).planned, driver.send(plan).planned], [1, 0]);
  driver.pass(123);
  t.is(driver.finish(), 'a');
  t.like(driver.machine.queues.listUnplanned(0, 9), [{ serial: 2, afterMs: driver.wallMs }]);
  driver.run('remove', { key: 'k' });
  t.is(driver.machine.queues.unplannedCount, 0);
});

test('a tick that was planned under a clock far ahead does not suspend its job', (t) => {
  const driver = new TimedDriver();
  driver.pass(0, 1e11);
  driver.publish('a', EVERY_MINUTE);
  driver.pass(60_000, -1e11);
  t.is(driver.finish(), 'a');
  t.true(driver.get('k').readyAt <= driver.wallMs + 60_000);
});

test('a transaction with keys is rejected whole, and can remove a job by its key', (t) => {
  const driver = new TimedDriver();
  driver.run('configure', { maxBytes: 2 });
  driver.publish(1, { key: 'k' });
  const remove = { op: 'queue.remove', queue: 'q', key: 'k' };
  const publish = (value: unknown) => ({
    op: 'queue.publish',
    queue: 'q',
    values: [value],
    key: 'k',
  });
  const before = driver.machine.digest();
  t.is(driver.send(txn([], [remove, publish('large')])).code, 'QUEUE_FULL');
  t.is(driver.machine.digest(), before);
  t.like(driver.send(txn([], [remove, publish('a')])).results, [{ removed: 1 }, { added: true }]);
});

test('the new arguments are rejected below version 7, and in wrong combinations', (t) => {
  const [older, driver] = [new TimedDriver(6), new TimedDriver()];
  const values = [1];
  for (const fields of [
    { op: 'queue.publish', values, key: 'k' },
    { op: 'queue.publish', values, maxAttempts: 2 },
    { op: 'queue.take', lease: older.lease, worker: 'a' },
    { op: 'queue.take', lease: older.lease, prefetch: 1 },
    { op: 'queue.configure', keepDead: {} },
    { op: 'queue.remove', key: 'k' },
  ])
    t.regex(older.send({ queue: 'q', ...fields }).message, /requires cluster version 7/);
  const step = { op: 'queue.remove', queue: 'q', ids: [1] };
  t.regex(older.send(txn([], [step])).message, /requires cluster version 7/);
  for (const [args, message] of [
    [{ key: 'k', unique: 'k' }, /either key or unique/],
    [{ key: 'k', values: [1, 2] }, /belongs to one job/],
    [{ repeat: { every: 1 } }, /needs a key/],
    [{ ...EVERY_MINUTE, delay: 1 }, /omit delay and at/],
    [{ key: 'k', repeat: {} }, /repeat: set either cron or every/],
    [{ key: 'k', repeat: { every: 1, timeZone: 'UTC' } }, /applies only to cron/],
    [{ key: 'k', repeat: { cron: '0 0 30 2 *' } }, /repeat: cron/],
    [{ key: 'k', repeat: { cron: '* * * * *', timeZone: 'Mars' } }, /repeat: timeZone/],
  ] as const) {
    const error = driver.machine.check(
      request({ op: 'queue.publish', queue: 'q', values, ...args }),
    );
    t.regex(String(error?.message), message);
  }
});
