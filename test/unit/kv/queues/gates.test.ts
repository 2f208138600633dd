import test from 'ava';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { GroupDriver } from './groups-fixture.ts';
import { LONG_MS } from './version-7-fixture.ts';

const perSecond = (count: number) => ({ rateLimitPerGroup: { count, period: 1000 } });
const A = { group: 'a' };
const MANY = 2000;

function createDriver(settings: object = {}): GroupDriver {
  const driver = new GroupDriver(settings, FEATURES.groupLimits);
  driver.pass(1000);
  return driver;
}

/** Returns whether the queues need a clock entry within a millisecond. */
function hasWork({ machine: { logTime } }: GroupDriver): boolean {
  return (logTime.next ?? Number.POSITIVE_INFINITY) <= logTime.now + 1;
}

/** Applies clock entries while there is work, and returns the number of jobs that each has released. */
function finishWork(driver: GroupDriver): number[] {
  const released: number[] = [];
  while (hasWork(driver)) {
    const { held } = driver.run('info');
    driver.pass(1);
    released.push(held - driver.run('info').held);
  }
  return released;
}

/** Publishes a job for each of `MANY` groups, or that many for one. */
function publishMany(driver: GroupDriver, group?: string): void {
  for (let from = 0; from < MANY; from += 1000) {
    const values = Array.from({ length: 1000 }, (_, i) => from + i);
    driver.run('publish', { values, groups: values.map((i) => group ?? `g${i}`) });
  }
}

for (const maxRunningPerGroup of [0, 2]) {
  const mode = maxRunningPerGroup ? 'with a limit' : 'with an order';

  test(`a pause holds the ready jobs of a group ${mode}, and keeps their order`, (t) => {
    const driver = createDriver({ maxRunningPerGroup });
    driver.add('a1 b1 a2 a3 b2');
    driver.run('pause', A);
    driver.add('a4');
    t.like(driver.run('info'), { ready: 6, held: maxRunningPerGroup ? 4 : 5, paused: false });
    t.is(driver.drain(), 'b1 b2');
    driver.pass(LONG_MS);
    driver.run('resume');
    t.is(driver.drain(), '');
    driver.add('b3');
    driver.run('resume', A);
    t.is(driver.drain(), 'b3 a1 a2 a3 a4');
    t.deepEqual(driver.listLeftovers(), []);
  });

  test(`the rate of a group ${mode} holds for a backlog, and limits no other job`, (t) => {
    const driver = createDriver({ maxRunningPerGroup, ...perSecond(2) });
    driver.add('a1 a2 a3 a4 a5 b1');
    driver.run('publish', { values: [1, 2, 3] });
    driver.pass(LONG_MS);
    t.is(driver.drain().split(' ').sort().join(' '), '1 2 3 a1 a2 b1');
    t.like(driver.run('info'), { ready: 3, held: 3, limitedBy: 'rateLimitPerGroup' });
    driver.pass(999);
    t.is(driver.drain(), '');
    driver.pass(1);
    t.is(driver.drain(), 'a3 a4');
    driver.pass(1000);
    t.is(driver.drain(), 'a5');
    driver.pass(LONG_MS);
    t.deepEqual(driver.listLeftovers(), []);
  });
}

const ARRIVALS: Record<string, (driver: GroupDriver, pause: () => void) => void> = {
  'is retried': (driver, pause) => release(driver, pause, { as: 'retry' }),
  'is snoozed': (driver, pause) => release(driver, pause, { as: 'unused', delay: 1 }),
  'is returned unused': (driver, pause) => release(driver, pause, { as: 'unused' }),
  'is interrupted': (driver, pause) => release(driver, pause, { as: 'interrupted' }),
  'is retried as a dead letter'(driver, pause) {
    release(driver, pause, { as: 'dead' });
    driver.run('retry');
  },
  'returns after a crash'(driver, pause) {
    driver.add('a1');
    driver.take(driver.send({ op: 'lease.grant', ttl: 1000 }).lease);
    pause();
  },
  'returns after a shutdown'(driver, pause) {
    const { lease } = driver.send({ op: 'lease.grant', ttl: 1000 });
    driver.add('a1');
    driver.take(lease);
    pause();
    driver.send({ op: 'lease.revoke', lease });
  },
  'is promoted'(driver, pause) {
    const ids = driver.add('a1', { delay: 2 * LONG_MS });
    pause();
    driver.run('promote', { ids });
  },
  'reaches its tick'(driver, pause) {
    driver.publish('a1', { ...A, key: 'k', repeat: { every: LONG_MS / 2 } });
    pause();
  },
  'is published after a purge'(driver, pause) {
    driver.add('a0');
    pause();
    driver.run('purge');
    driver.add('a1');
  },
};

function release(driver: GroupDriver, pause: () => void, how: object): void {
  driver.add('a1');
  const { settle } = driver.start();
  pause();
  settle('a1', how);
}

for (const [title, arrive] of Object.entries(ARRIVALS)) {
  test(`a job of a paused group is held if it ${title}`, (t) => {
    for (const maxRunningPerGroup of [0, 2]) {
      const driver = createDriver({ maxRunningPerGroup });
      arrive(driver, () => driver.run('pause', A));
      driver.pass(LONG_MS);
      t.like(driver.run('info'), { ready: 1, held: 1 });
      t.is(driver.finish(), undefined);
      driver.run('resume', A);
      t.is(driver.finish(), 'a1');
    }
  });
}

test('a pause never shortens another', (t) => {
  const driver = createDriver();
  driver.add('a1 b1 c1 d1');
  const pauses = { a: [5000, 1000], b: [1000, 5000], c: [undefined, 1000], d: [1000, undefined] };
  for (const [group, times] of Object.entries(pauses))
    for (const ms of times) driver.run('pause', { group, for: ms });
  driver.pass(4999);
  t.is(driver.drain(), '');
  driver.pass(1);
  t.is(driver.drain(), 'a1 b1');
  driver.pass(LONG_MS);
  t.like(driver.run('info'), { ready: 2, held: 2 });
});

test('downtime counts toward a pause and a period', (t) => {
  const driver = createDriver(perSecond(1));
  driver.run('pause', { ...A, for: 60_000 });
  driver.add('a1 b1 b2');
  t.is(driver.drain(), 'b1');
  driver.pass(0, 59_000);
  t.is(driver.drain(), 'b2');
  driver.pass(0, 5000);
  t.is(driver.drain(), 'a1');
});

test('a period counts retries, and outlasts an empty group, a pause and the same setting', (t) => {
  const driver = createDriver({ backoff: 0, ...perSecond(2) });
  driver.add('a1');
  driver.finish({ as: 'retry' });
  t.is(driver.drain(), 'a1');
  driver.run('purge');
  driver.run('configure', perSecond(2));
  driver.run('pause', A);
  driver.run('resume', A);
  driver.add('a2');
  t.is(driver.drain(), '');
  driver.run('configure', perSecond(3));
  t.is(driver.drain(), 'a2');
});

test('a gate releases no more jobs than the rate allows, and replaces one that is removed', (t) => {
  const driver = createDriver({ maxRunningPerGroup: 10, ...perSecond(1) });
  const ids = driver.add('a1 a2 a3 a4');
  t.is(driver.start().values, 'a1');
  driver.pass(1000);
  driver.pass(LONG_MS);
  t.like(driver.run('info'), { ready: 3, held: 2 });
  driver.run('remove', { ids: [ids[1]] });
  t.deepEqual(finishWork(driver), [1]);
  t.is(driver.start().values, 'a3');
});

test('a job with a group is not prefetched, unless the cluster version is older', (t) => {
  const prefetched = [createDriver(perSecond(9)), createDriver(), new GroupDriver()].map((it) => {
    it.run('publish', { values: [1, 2] });
    it.add('a1 b1');
    return it.take(it.lease, 1, { prefetch: 9 }).jobs.length;
  });
  t.deepEqual(prefetched, [2, 2, 4]);
});

test('pauses and periods count against the quota until they end', (t) => {
  const driver = createDriver(perSecond(5));
  const { accounting } = driver.machine;
  const before = accounting.queueBytes;
  driver.run('pause', { group: 'b', for: 500 });
  driver.add('a1');
  driver.drain();
  t.is(accounting.queueBytes, before + 2 * (49 + 1));
  driver.pass(20_000);
  t.is(accounting.queueBytes, before);
});

test('limitedBy names the rate of a group, but not a pause', (t) => {
  const driver = createDriver(perSecond(1));
  driver.run('pause', A);
  driver.add('a1 b1');
  driver.drain();
  t.is(driver.run('info').limitedBy, undefined);
  driver.add('b2');
  t.is(driver.run('info').limitedBy, 'rateLimitPerGroup');
});

test('many pauses that end together take several entries', (t) => {
  const driver = createDriver();
  for (let i = 0; i < MANY; i += 1) driver.run('pause', { group: `g${i}`, for: 1000 });
  publishMany(driver);
  t.false(hasWork(driver));
  driver.pass(2000);
  t.true(driver.run('info').held > MANY / 2);
  t.true(Math.max(...finishWork(driver)) <= 512);
  t.like(driver.run('info'), { ready: MANY, held: 0 });
});

test('a new rate, and the deletion of the queue, reach many groups in several entries', (t) => {
  const driver = createDriver(perSecond(1));
  publishMany(driver);
  for (const _ of [1, 2]) {
    const { claim, ids } = driver.take(driver.lease, 1000);
    driver.run('ack', { claim, ids });
  }
  publishMany(driver);
  t.like(driver.run('info'), { held: MANY });
  driver.run('configure', perSecond(2));
  t.true(driver.run('info').held > MANY / 2);
  t.true(Math.max(...finishWork(driver)) <= 512);
  t.like(driver.run('info'), { ready: MANY, held: 0 });
  driver.run('delete');
  t.true(finishWork(driver).length > 1);
  t.deepEqual(driver.listLeftovers(), []);
});

test('a group with more turns than one entry moves starts no job while it is paused', (t) => {
  const driver = createDriver({ maxRunningPerGroup: MANY });
  publishMany(driver, 'a');
  driver.add('b1');
  driver.run('pause', A);
  const takes = Array.from({ length: 6 }, () => driver.start().values);
  t.deepEqual(takes, ['', '', '', 'b1', '', '']);
  t.like(driver.run('info'), { ready: MANY, held: MANY });
  driver.run('resume', A);
  t.true(finishWork(driver).length > 1);
  const values = [driver.start(), driver.start()].flatMap(({ jobs }) => jobs);
  t.deepEqual(
    values.map(({ value }) => value),
    Array.from({ length: MANY }, (_, i) => i),
  );
});
