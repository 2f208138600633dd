import test from 'ava';
import { enableVersion, grantLease } from '../state-machine-fixture.ts';
import { LONG_MS, TimedDriver } from './version-7-fixture.ts';

function shutDown(driver: TimedDriver, limit = 1, unused = false) {
  const lease = grantLease(driver.machine);
  const { jobs } = driver.take(lease, limit);
  driver.send({ op: 'lease.revoke', lease, unused });
  return jobs;
}

const INTERRUPTIONS: readonly ((driver: TimedDriver) => unknown)[] = [
  (driver) => driver.crash(),
  (driver) => shutDown(driver),
  (driver) => driver.finish({ as: 'interrupted' }),
  (driver) => driver.finish({ as: 'interrupted', delay: 5 }),
];

test('a job with one attempt survives an interruption only with redeliver, and an error never', (t) => {
  for (const interrupt of INTERRUPTIONS) {
    const driver = new TimedDriver(8);
    const first = driver.publish('a', { maxAttempts: 1 });
    interrupt(driver);
    t.like(driver.get(first), { state: 'dead', deliveries: 1 });
    t.true(driver.run('configure', { redeliver: true }).redeliver);
    const second = driver.publish('b', { maxAttempts: 1 });
    interrupt(driver);
    driver.pass(LONG_MS);
    t.is(driver.finish({ as: 'retry' }), 'b');
    t.like(driver.get(second), { state: 'dead', attempts: 1, deliveries: 2 });
  }
});

test('the settings at the time of an interruption decide whether the job runs again', (t) => {
  const driver = new TimedDriver(8);
  const id = driver.publish('a');
  const { claim, ids } = driver.take(driver.lease);
  driver.run('configure', { maxAttempts: 1 });
  driver.run('release', { claim, ids, as: 'interrupted' });
  t.like(driver.get(id), {
    state: 'dead',
    reason: 'the job was interrupted during its only attempt',
  });
});

test('a delivery counts if its handler may have started, until the job is replaced', (t) => {
  const driver = new TimedDriver(8);
  const id = driver.publish('a', { key: 'k' });
  driver.finish({ as: 'unused' });
  t.like(shutDown(driver, 1, true), [{ delivery: 1 }]);
  const ends = [
    ...INTERRUPTIONS,
    () => driver.finish({ as: 'unused', delay: 1 }),
    () => driver.finish({ as: 'retry' }),
    () => [driver.finish({ as: 'dead' }), driver.run('retry')],
  ];
  for (const [i, end] of ends.entries()) {
    end(driver);
    driver.pass(LONG_MS);
    t.is(driver.get(id).deliveries, i + 1);
  }
  t.like(shutDown(driver), [{ attempt: 1, delivery: 8 }]);
  driver.publish('b', { key: 'k', replace: true });
  t.like(shutDown(driver), [{ value: 'b', delivery: 1 }]);
});

test('a job that crashed before the upgrade is not delivered as a new one', (t) => {
  const driver = new TimedDriver(7);
  driver.publish('a');
  driver.crash();
  enableVersion(driver.machine, 8);
  t.like(shutDown(driver), [{ attempt: 1, delivery: 2 }]);
});

test('repeated shutdowns delay jobs by different and growing times, also without a backoff', (t) => {
  const driver = new TimedDriver(8);
  driver.run('configure', { backoff: 0 });
  const { ids } = driver.run('publish', { values: Array(20).fill('a') });
  shutDown(driver, 20);
  t.is(driver.run('info').ready, 20);
  for (let shutdowns = 2; shutdowns <= 25; shutdowns += 1) {
    shutDown(driver, 20);
    t.like(driver.machine.queues.interruptions[0], { queue: 'q', shutdowns });
    const limitMs = Math.min(250 * 2 ** shutdowns, 3_600_000);
    const shares = ids.map(
      (id: number) => ((driver.get(id).readyAt ?? driver.wallMs) - driver.wallMs) / limitMs,
    );
    t.true(Math.max(...shares) < 1 && Math.max(...shares) - Math.min(...shares) > 0.5);
    driver.pass(LONG_MS);
  }
  t.like(driver.get(1), { state: 'ready', attempts: 0, shutdowns: 25, deliveries: 25 });
  const { claim } = driver.take(driver.lease, 20);
  driver.run('release', { claim, ids, as: 'retry' });
  t.is(driver.get(1).shutdowns, undefined);
});

test('a job that shutdowns have delayed keeps its place from cluster version 9', (t) => {
  for (const [version, expected] of [
    [8, 'newer'],
    [9, 'import'],
  ] as const) {
    for (const options of [{}, { priority: 3 }]) {
      const driver = new TimedDriver(version);
      const id = driver.publish('import', options);
      driver.publish('newer', options);
      shutDown(driver);
      shutDown(driver);
      t.is(driver.get(id).state, 'delayed');
      driver.pass(LONG_MS);
      t.is(driver.finish({ as: 'retry' }), expected);
      driver.pass(LONG_MS);
      t.not(driver.finish({ as: 'retry' }), expected, 'a failure still goes to the back');
    }
  }
});

test('suspects run side by side until the next crash could end one', (t) => {
  const driver = new TimedDriver(8);
  driver.run('publish', { values: ['a', 'b', 'c'] });
  const rounds = [1, 2, 3, 4, 5].map(() => {
    driver.pass(LONG_MS);
    return `${driver.run('info').suspects} suspects, ${driver.crash(9).length} run`;
  });
  const [early, late] = ['0 suspects, 3 run', '3 suspects, 3 run'];
  t.deepEqual(rounds, [early, early, late, late, '3 suspects, 1 run']);
});

test('a fatal job dies at its fifth crash, or two later if others have shared its crashes', (t) => {
  for (const [values, crashes] of [
    [['fatal'], 5],
    [['fatal', 'a', 'b'], 7],
  ] as const) {
    const driver = new TimedDriver(8);
    driver.run('publish', { values });
    for (let i = 0; i < crashes; i += 1) {
      driver.pass(LONG_MS);
      if (i === 4) driver.run('remove', { ids: [2, 3] });
      driver.crash(9);
    }
    t.like(driver.get(1), { state: 'dead', crashes, deliveries: crashes });
  }
});

test('a sound job with earlier crashes outlives a fatal one, in whatever order their leases end', (t) => {
  for (const earlier of [1, 2]) {
    for (let orders = 0; orders < 16; orders += 1) {
      const driver = new TimedDriver(8);
      const id = driver.publish('sound');
      for (let i = 0; i < earlier; i += 1) driver.crash();
      driver.publish('fatal', { queue: 'other' });
      for (const bit of [1, 2, 4, 8]) {
        driver.pass(LONG_MS);
        driver.crash(1, orders & bit ? ['q', 'other'] : ['other', 'q']);
      }
      t.like(driver.get(id), { state: 'delayed', crashes: earlier + 4 });
    }
  }
});

test('a sound job outlives the fatal jobs that arrive beside it, with any number of attempts', (t) => {
  for (const queues of [
    ['q', 'other'],
    ['other', 'q'],
  ]) {
    for (const [maxAttempts, crashesEach] of [
      [1, 1],
      [5, 4],
    ] as const) {
      const driver = new TimedDriver(8);
      const id = driver.publish('sound');
      for (let crashes = 0; crashes < 19; crashes += 1) {
        if (crashes % crashesEach === 0) {
          driver.run('purge', { queue: 'other' });
          driver.publish('fatal', { queue: 'other', maxAttempts });
        }
        t.is(driver.crash(1, queues).length, 2);
        driver.pass(LONG_MS);
      }
      t.like(driver.get(id), { state: 'ready', crashes: 19 });
    }
  }
});
