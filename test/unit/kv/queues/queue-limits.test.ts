import test from 'ava';
import { START_MS, TimedDriver } from './version-7-fixture.ts';

const rateLimit = { count: 3, period: 1000 };

function createBacklog(settings: object) {
  const driver = new TimedDriver(9);
  driver.run('configure', settings);
  driver.run('publish', { values: Array(20).fill('job') });
  const take = (limit = 10): number =>
    driver.take(driver.lease, limit, { prefetch: 10 }).ids.length;
  return { driver, take };
}

test('a period begins with a delivery, counts retries, and ignores the wall clock', (t) => {
  const { driver, take } = createBacklog({ rateLimit });
  driver.pass(700);
  driver.run('publish', { values: ['failing'], priority: 1 });
  for (const _ of [1, 2]) t.is(driver.finish({ as: 'retry', delay: 0 }), 'failing');
  driver.pass(999, 60_000);
  driver.run('configure', { rateLimit });
  t.deepEqual([take(), take()], [1, 0]);
  t.like(driver.run('info'), { ready: 20, rateLimit, limitedBy: 'rateLimit' });
  driver.pass(1);
  t.is(driver.run('info').limitedBy, undefined);
  t.deepEqual([take(1), take()], [1, 2]);
  driver.run('configure', { rateLimit: {} });
  t.is(take(1), 11);
});

test('maxRunning counts the jobs of all leases, and can be lowered below them', (t) => {
  const { driver, take } = createBacklog({ maxRunning: 3 });
  t.is(take(1), 1);
  t.is(driver.crash(10).length, 2);
  t.deepEqual([take(), take()], [2, 0]);
  driver.run('configure', { maxRunning: 1 });
  t.is(take(), 0);
  t.like(driver.run('info'), { running: 3, limitedBy: 'maxRunning' });
});

test('a limit that is incomplete, or needs a later cluster version, changes nothing', (t) => {
  for (const [version, args, message] of [
    [8, { rateLimit }, /rateLimit requires cluster version 9/],
    [8, { maxRunning: 1 }, /maxRunning requires cluster version 9/],
    [9, { rateLimit: { count: 1 } }, /set both count and period/],
    [9, { rateLimit: { count: 0, period: 1 } }, /count must be an integer from 1/],
  ] as const) {
    const driver = new TimedDriver(version);
    const reply = driver.run('configure', { maxAttempts: 2, ...args });
    t.is(reply.code, 'BAD_REQUEST');
    t.regex(reply.message, message);
    t.false(driver.run('info').found);
  }
});

test('promote makes only the named delayed jobs ready, and each runs once', (t) => {
  const driver = new TimedDriver(9);
  driver.run('publish', { values: ['a', 'b', 'c'], delay: 5000 });
  driver.publish('ready');
  t.is(driver.run('promote', { ids: [2, 2, 4, 99] }).promoted, 1);
  t.deepEqual([driver.finish(), driver.finish(), driver.finish()], ['ready', 'b', undefined]);
  driver.pass(0, 10_000);
  t.deepEqual([driver.finish(), driver.finish(), driver.finish()], ['a', 'c', undefined]);
});

test('a promoted repeating job gets an extra run, and keeps its next tick', (t) => {
  const driver = new TimedDriver(9);
  const id = driver.publish('report', { key: 'k', repeat: { every: 5000 } });
  driver.pass(1000);
  driver.run('promote', { ids: [id] });
  t.like(driver.get(id), { state: 'ready', tickAt: START_MS + 1000 });
  driver.finish();
  t.like(driver.get(id), { state: 'delayed', tickAt: START_MS + 5000 });
});
