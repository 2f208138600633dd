import test from 'ava';
import { enableVersion, grantLease } from '../state-machine-fixture.ts';
import { LONG_MS, TimedDriver } from './version-7-fixture.ts';

test('a single crash and any number of revocations cost a job no attempt', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('a', { maxAttempts: 2 });
  driver.finish({ as: 'retry', delay: 0 });
  driver.crash();
  for (let i = 0; i < 30; i += 1) {
    const lease = grantLease(driver.machine);
    t.like(driver.take(lease).jobs, [{ attempt: 2, crashes: 1 }]);
    driver.send({ op: 'lease.revoke', lease });
  }
  t.like(driver.get(id), { state: 'ready', attempts: 1, crashes: 1 });
  t.is(driver.run('info').suspects, 0);
});

test('a revocation with `crashed` counts as a crash at once, even if it also says `unused`', (t) => {
  const driver = new TimedDriver();
  enableVersion(driver.machine, 11);
  const id = driver.publish('a');
  for (const [crashes, state] of [
    [1, 'ready'],
    [2, 'delayed'],
  ] as const) {
    const lease = grantLease(driver.machine);
    driver.take(lease);
    driver.send({ op: 'lease.revoke', lease, crashed: true, unused: crashes === 2 });
    t.like(driver.get(id), { state, crashes, attempts: 0 });
  }
});

test('a job with one attempt never runs twice, unless its lease says that it has not started', (t) => {
  const driver = new TimedDriver();
  const [crashed, revoked, unused] = [1, 2, 3].map((n) => driver.publish(n, { maxAttempts: 1 }));
  driver.crash();
  for (const isUnused of [false, true]) {
    const lease = grantLease(driver.machine);
    driver.take(lease);
    driver.send({ op: 'lease.revoke', lease, unused: isUnused });
  }
  t.like(driver.get(Number(crashed)), { state: 'dead', crashes: 1 });
  t.like(driver.get(Number(revoked)), { state: 'dead', crashes: undefined });
  t.like(driver.get(Number(unused)), { state: 'ready', attempts: 0 });
  t.like(driver.run('info'), { dead: 2, crashed: 1 });
});

test('a job that kills every worker is a dead letter after five crashes, and says why', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('poison');
  const delays = [1, 2, 3, 4].map(() => {
    driver.crash();
    const delayMs = (driver.get(id).readyAt ?? driver.wallMs) - driver.wallMs;
    driver.pass(LONG_MS);
    return delayMs;
  });
  t.deepEqual(delays, [0, 1000, 2000, 4000]);
  t.like(driver.run('info'), { ready: 1, suspects: 1, crashed: 0 });
  driver.crash();
  t.deepEqual(driver.machine.queues.interruptions, [
    { term: 1, queue: 'q', id, crashes: 5, isDead: true },
  ]);
  const reason = 'its worker crashed 5 times while running it';
  t.like(driver.get(id), { state: 'dead', crashes: 5, reason, failedAt: driver.wallMs });
  t.like(driver.run('info'), { dead: 1, suspects: 0, crashed: 1 });
  driver.run('retry');
  t.like(driver.get(id), { state: 'ready', crashes: undefined, failedAt: undefined });
  t.like(driver.run('info'), { suspects: 0, crashed: 0 });
});

test('a process runs one suspect of all its queues at a time, beside any other jobs', (t) => {
  const driver = new TimedDriver();
  for (const queue of ['q', 'other']) driver.run('publish', { queue, values: ['s1', 's2'] });
  for (const _ of [1, 2]) driver.crash(2, ['q', 'other']);
  driver.pass(LONG_MS);
  for (const queue of ['q', 'other']) driver.run('publish', { queue, values: ['new'] });
  const take = (queue: string, worker: string) =>
    driver.take(grantLease(driver.machine, 1e9), 9, { queue, worker });
  const valuesOf = ({ jobs }: { jobs: { value: unknown }[] }) => jobs.map(({ value }) => value);
  const first = take('q', 'a:1');
  t.deepEqual(valuesOf(first), ['s1', 'new']);
  t.deepEqual(valuesOf(take('other', 'a:1')), ['new']);
  t.deepEqual(valuesOf(take('other', 'a:11')), ['s1']);
  t.is(driver.run('info').suspects, 2);
  driver.run('ack', { claim: first.claim, ids: [first.ids[0]] });
  t.deepEqual(valuesOf(take('other', 'a:1')), ['s2']);
});

test('a sound suspect survives the crashes of new jobs in another queue, up to twenty', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('sound');
  for (let crashes = 0; crashes < 20; crashes += 2) {
    t.not(driver.get(id).state, 'dead', `after ${crashes} crashes`);
    driver.run('purge', { queue: 'other' });
    driver.publish('poison', { queue: 'other' });
    for (const _ of [1, 2]) {
      driver.pass(LONG_MS);
      t.deepEqual(driver.crash(1, ['q', 'other']), ['sound', 'poison']);
    }
  }
  t.like(driver.get(id), { state: 'dead', crashes: 20 });
});

test('a run that the worker survives clears the suspicion', (t) => {
  const driver = new TimedDriver();
  const id = driver.publish('a');
  for (const _ of [1, 2]) driver.crash();
  driver.pass(LONG_MS);
  driver.finish({ as: 'retry', reason: 'an ordinary failure' });
  t.like(driver.get(id), { attempts: 1, crashes: undefined, reason: 'an ordinary failure' });
  t.is(driver.run('info').suspects, 0);
});

test('a take prefetches no job that a crash could harm', (t) => {
  const driver = new TimedDriver();
  driver.run('publish', { values: ['a', 'b', 'c'] });
  driver.publish('once', { maxAttempts: 1 });
  driver.publish('d');
  t.deepEqual(driver.crash(1, ['q'], { prefetch: 9 }), ['a', 'b', 'c']);
  t.deepEqual(driver.crash(1, ['q'], { prefetch: 9 }), ['a']);
  t.like(driver.run('info'), { ready: 4, suspects: 1, dead: 0 });
});

test('a job that was isolated at version 6 no longer holds back its queue', (t) => {
  const driver = new TimedDriver(6);
  driver.run('publish', { values: ['isolated', 'long', 'other'] });
  for (const _ of [1, 2]) driver.crash(1, ['q'], { worker: null });
  driver.take(grantLease(driver.machine));
  driver.take(driver.lease);
  driver.pass(1000);
  t.deepEqual(driver.take(driver.lease, 9).ids, []);
  enableVersion(driver.machine, 7);
  t.deepEqual(driver.take(driver.lease, 9).ids, [1, 3]);
});
