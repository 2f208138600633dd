import test from 'ava';
import { enableVersion } from '../state-machine-fixture.ts';
import { GroupDriver } from './groups-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';
import { TimedDriver } from './version-7-fixture.ts';

const NEWEST = { state: 'dead', newestFirst: true };

function listValues(driver: TimedDriver, limit: number, first: object = {}): unknown[] {
  const values: unknown[] = [];
  for (let args: object | null = first; args !== null;) {
    const { jobs, next }: AnyReply = driver.run('jobs', { ...NEWEST, limit, ...args });
    values.push(...jobs.map(({ value }: AnyReply) => value));
    args = next && { after: next };
  }
  return values;
}

function kill(driver: TimedDriver, values: unknown[]): void {
  driver.run('publish', { values, priority: 1 });
  const { claim, ids } = driver.take(driver.lease, values.length);
  driver.run('release', { claim, ids, as: 'dead' });
}

test('newestFirst orders letters by their failure, whether or not their notice waits', (t) => {
  const driver = new GroupDriver({ deadLetterQueue: 'dead' });
  driver.add('a b c d e');
  const { settle } = driver.start();
  for (const [i, value] of [...'dbeac'].entries()) {
    // Every second notice finds the other queue full.
    driver.run('configure', { queue: 'dead', maxBytes: i % 2 === 0 ? 10_000 : 1 });
    settle(value, { as: 'dead' });
    driver.pass(i % 2);
  }
  t.like(driver.run('info'), { dead: 5, unforwarded: 2 });
  for (const limit of [1, 2, 5])
    for (const offset of [0, 1, 2, 3, 4, 5])
      t.deepEqual(listValues(driver, limit, { offset }), [...'caebd'].slice(offset));

  const { next: after } = driver.run('jobs', { ...NEWEST, limit: 2 });
  t.is(driver.forward(1 << 20), 2);
  t.deepEqual(listValues(driver, 2, { after }), [...'ebd']);
  driver.run('purge');
  kill(driver, ['new']);
  t.deepEqual(listValues(driver, 2, { after }), ['new']);
});

test('newestFirst lists letters without a time last, however many others lie between them', (t) => {
  const driver = new TimedDriver(6);
  const many = Array.from({ length: 2100 }, (_, i) => i);
  kill(driver, ['old', 'older']);
  for (let at = 0; at < many.length; at += 700)
    driver.run('publish', { values: many.slice(at, at + 700) });
  kill(driver, ['last']);
  enableVersion(driver.machine, 10);
  for (
    let taken = driver.take(driver.lease, 700);
    taken.claim;
    taken = driver.take(driver.lease, 700)
  )
    driver.run('release', { claim: taken.claim, ids: taken.ids, as: 'dead' });
  const all = [...many.toReversed(), 'old', 'older', 'last'];
  for (const offset of [0, 1500, 2100, 2101, 2102, 2103])
    t.deepEqual(listValues(driver, 1000, { offset }), all.slice(offset));
  t.deepEqual(listValues(driver, 1, { offset: 2099 }), all.slice(2099));
});

test('newestFirst is rejected with another state, and with reverse', (t) => {
  for (const args of [{ state: 'ready' }, { reverse: true }])
    t.regex(new GroupDriver().run('jobs', { ...NEWEST, ...args }).message, /newestFirst orders/);
});
