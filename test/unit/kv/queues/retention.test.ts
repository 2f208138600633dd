import test from 'ava';
import { enableVersion } from '../state-machine-fixture.ts';
import { TimedDriver } from './version-7-fixture.ts';

const listDead = (driver: TimedDriver): unknown[] =>
  driver.run('dead').jobs.map(({ value }: { value: unknown }) => value);

function fail(driver: TimedDriver, values: readonly unknown[]): void {
  driver.run('publish', { values });
  const { claim, ids } = driver.take(driver.lease, 1000);
  driver.run('release', { claim, ids, as: 'dead' });
}

test('a count keeps the jobs that failed last, and 0 keeps none', (t) => {
  const driver = new TimedDriver();
  t.deepEqual(driver.run('configure', { keepDead: { count: 2 } }).keepDead, { count: 2 });
  driver.publish('slow');
  const { claim, ids } = driver.take(driver.lease);
  fail(driver, ['a', 'b']);
  driver.run('release', { claim, ids, as: 'dead' });
  t.deepEqual(listDead(driver), ['slow', 'b']);
  driver.run('configure', { keepDead: { count: 0 } });
  fail(driver, ['c']);
  t.like(driver.run('info'), { dead: 0, bytes: 0 });
  t.is(driver.run('configure', { keepDead: {} }).keepDead, undefined);
  fail(driver, ['d']);
  t.deepEqual(listDead(driver), ['d']);
});

test('an age removes dead letters without any write, and counts downtime', (t) => {
  const driver = new TimedDriver();
  driver.run('configure', { keepDead: { age: 10_000 } });
  fail(driver, ['a']);
  driver.pass(4000);
  fail(driver, ['b']);
  t.is(driver.machine.logTime.next, 10_000);
  driver.pass(5999);
  t.deepEqual(listDead(driver), ['a', 'b']);
  driver.pass(1);
  t.deepEqual(listDead(driver), ['b']);
  driver.pass(0, 4000);
  t.deepEqual(listDead(driver), []);
  t.false(driver.machine.context.database.queues.wallClock.hasDeadlines);
});

test('a new limit removes many dead letters in steps, those of older releases first', (t) => {
  const driver = new TimedDriver(6);
  driver.publish('last');
  const { claim, ids } = driver.take(driver.lease);
  for (const _ of [1, 2, 3]) fail(driver, new Array(1000).fill('old'));
  enableVersion(driver.machine, 7);
  driver.run('release', { claim, ids, as: 'dead' });
  driver.run('configure', { keepDead: { count: 2, age: 5000 } });
  t.true(driver.counts().dead > 2000);
  for (const _ of [1, 2]) driver.pass(0);
  t.deepEqual(listDead(driver), ['last', 'old']);
  driver.pass(5000);
  t.is(driver.countRows('jobs'), 0);
});
