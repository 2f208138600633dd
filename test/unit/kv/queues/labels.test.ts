import test from 'ava';
import { GroupDriver } from './groups-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';

test('one publish gives each job its key, and skips the keys that are taken', (t) => {
  const driver = new GroupDriver();
  const old = driver.publish('old', { key: 'b' });
  const reply = driver.run('publish', { values: [...'12345'], keys: ['ä', 'b', null, 'ä', 'c'] });
  t.like(reply, { ids: [old + 1, old, old + 2, old + 1, old + 3], added: true, existing: [1, 3] });
  t.like(driver.run('publish', { values: [1], keys: ['c'] }), { added: false, existing: [0] });
  t.like(driver.get('c'), { id: old + 3, value: '5', key: 'c' });
  const { jobs } = driver.take(driver.lease, 10);
  t.deepEqual(
    jobs.map(({ key }: AnyReply) => key),
    ['b', 'ä', undefined, 'c'],
  );
});

test('keys that are taken need no room, and a publish that lacks room adds nothing', (t) => {
  const driver = new GroupDriver({ maxBytes: 25 });
  const publish = (...keys: string[]) =>
    driver.run('publish', { values: keys.map(() => 'nine byte'), keys });
  t.is(publish('a', 'b', 'c').code, 'QUEUE_FULL');
  t.is(driver.get('a'), null);
  t.like(publish('a', 'a', 'b', 'a'), { existing: [1, 3] });
});

test('a key is free again however its job leaves a shared row', (t) => {
  const driver = new GroupDriver();
  const keys = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(i * 10, '.'));
  const publish = () => driver.run('publish', { values: keys, keys });
  publish();
  driver.finish();
  driver.finish({ as: 'dead' });
  driver.run('remove', { key: keys[5] });
  t.is(publish().existing.length, 97);
  t.like(driver.run('retry'), { retried: 0, superseded: 1 });
  driver.run('purge');
  t.is(publish().existing, undefined);
  driver.drain();
  t.deepEqual(driver.listLeftovers(), []);
});

test('a job in a shared row or claim can be replaced, and its neighbors keep their places', (t) => {
  const driver = new GroupDriver();
  const keys = [...'abcde'];
  driver.run('publish', { values: keys, keys });
  const { claim, ids } = driver.take(driver.lease, 2);
  for (const key of 'bd') driver.publish(`${key}2`, { key, replace: true });
  driver.run('ack', { claim, ids });
  t.is(driver.drain(), 'c d2 e b2');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a completed job keeps its key and its group', (t) => {
  const driver = new GroupDriver({ keepCompleted: {} });
  const [id] = driver.add('a1', { key: 'k' });
  driver.finish();
  t.like(driver.get(id as number), { state: 'completed', key: 'k', group: 'a' });
  t.is(driver.get('k'), null);
});
