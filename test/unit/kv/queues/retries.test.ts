import test from 'ava';
import { ROWS_PER_ENTRY } from '../../../../lib/kv/queues/cleanup/cleanup.ts';
import { NEWEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import { enableVersion } from '../state-machine-fixture.ts';
import { LONG_MS, TimedDriver } from './version-7-fixture.ts';

const RETRY = { as: 'retry', delay: LONG_MS };

function countRetries(driver: TimedDriver, queue = 'q'): number {
  return driver.run('info', { queue }).retrying ?? 0;
}

test('a delayed job waits for a retry if it has started, however its delivery has ended', (t) => {
  const ends: Record<string, (driver: TimedDriver) => unknown> = {
    backoff: (driver) => driver.finish({ as: 'retry' }),
    delay: (driver) => driver.finish(RETRY),
    snooze: (driver) => driver.finish({ as: 'unused', delay: LONG_MS }),
    interruption: (driver) => driver.finish({ as: 'interrupted', delay: LONG_MS }),
    crashes: (driver) => [driver.crash(), driver.crash()],
  };
  for (const [name, end] of Object.entries(ends)) {
    const driver = new TimedDriver(NEWEST_VERSION);
    driver.publish('scheduled', { delay: 3 * LONG_MS });
    driver.publish('retried');
    end(driver);
    t.like(driver.run('info'), { delayed: 2, retrying: 1 }, name);
    driver.pass(2 * LONG_MS);
    t.like(driver.run('info'), { ready: 1, delayed: 1, retrying: undefined }, name);
  }
});

test('a repeating job waits for a retry between its attempts, but not between its ticks', (t) => {
  const driver = new TimedDriver(NEWEST_VERSION);
  driver.publish('a', { key: 'k', repeat: { every: LONG_MS }, maxAttempts: 2 });
  const counts = [countRetries(driver)];
  for (const ms of [LONG_MS, 2000]) {
    driver.pass(ms);
    driver.finish({ as: 'retry' });
    counts.push(countRetries(driver));
  }
  t.deepEqual(counts, [0, 1, 0]);
  t.like(driver.run('info'), { delayed: 1, dead: 1 });
});

test('retrying a failed run of a repeating job does not hide the retry of another job', (t) => {
  const driver = new TimedDriver(NEWEST_VERSION);
  driver.publish('a', { key: 'k', repeat: { every: LONG_MS } });
  driver.pass(LONG_MS);
  driver.finish({ as: 'dead' });
  driver.publish('b');
  driver.finish(RETRY);
  t.is(driver.run('retry').retried, 1);
  t.like(driver.run('info'), { ready: 1, retrying: 1 });
});

test('a job waits for no retry once it is promoted, replaced, removed or purged', (t) => {
  for (const [verb, args] of [
    ['promote', { ids: [1] }],
    ['publish', { values: ['b'], key: 'k', replace: true, delay: LONG_MS }],
    ['remove', { key: 'k' }],
    ['purge', { state: 'delayed' }],
    ['purge', { keepRepeating: true }],
    ['purge', { keepRepeating: false }],
  ] as const) {
    const driver = new TimedDriver(NEWEST_VERSION);
    driver.publish('a', { key: 'k' });
    driver.finish(RETRY);
    t.is(countRetries(driver), 1);
    t.true(driver.run(verb, args).ok);
    t.is(countRetries(driver), 0, verb);
  }
});

test('a queue is overdue while its due jobs wait behind those of another queue', (t) => {
  const driver = new TimedDriver(NEWEST_VERSION);
  for (let i = 0; i < ROWS_PER_ENTRY; i += 1) driver.publish(i, { queue: 'a', delay: 1000 + i });
  driver.publish('a', { delay: 5000 });
  t.like(driver.run('info'), { delayed: 1, overdue: undefined });
  driver.pass(LONG_MS);
  t.like(driver.run('info'), { ready: 0, overdue: true });
  driver.pass(0);
  t.like(driver.run('info'), { ready: 1, overdue: undefined });
});

test('the retries from before cluster version 11 are counted in pages, while jobs come and go', (t) => {
  const driver = new TimedDriver(10);
  const count = 2.5 * ROWS_PER_ENTRY;
  const fail = (delay: number): number => {
    const id = driver.publish(0);
    driver.finish({ as: 'retry', delay });
    return id;
  };
  const ids = Array.from({ length: count }, (_, i) => fail(LONG_MS + i));
  driver.publish('scheduled', { delay: LONG_MS });
  t.is(countRetries(driver), 0);
  enableVersion(driver.machine, 11);
  t.true(countRetries(driver) <= ROWS_PER_ENTRY);
  // One of each is behind the cursor, and one is ahead of it.
  t.is(driver.run('remove', { ids: [ids[0], ids[1], ids.at(-1)] }).removed, 3);
  for (const delay of [LONG_MS / 2, 2 * LONG_MS]) fail(delay);
  for (let i = 0; i < 8; i += 1) driver.pass(0);
  t.like(driver.run('info'), { delayed: count, retrying: count - 1 });
  for (let i = 0; i < 16; i += 1) driver.pass(LONG_MS);
  t.like(driver.run('info'), { delayed: 0, retrying: undefined });
});
