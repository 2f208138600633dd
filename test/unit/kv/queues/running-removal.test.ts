// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import test from 'ava';
import { grantLease } from '../state-machine-fixture.ts';
import { GroupDriver } from './groups-fixture.ts';
import { LONG_MS } from './version-7-fixture.ts';

const createDriver = (settings: object = {}) => new GroupDriver(settings, 11);
const REMOVALS = {
  'its ID': (id?: number) => ({ op: 'queue.remove', queue: 'q', ids: [id] }),
  'its key': () => ({ op: 'queue.remove', queue: 'q', key: 'k' }),
  'a txn': () => ({ op: 'txn', then: [{ op: 'queue.remove', queue: 'q', key: 'k' }] }),
  'a purge': () => ({ op: 'queue.purge', queue: 'q', state: 'running' }),
};

for (const [name, createRequest] of Object.entries(REMOVALS)) {
  test(`a running job that is removed by ${name} keeps its turn until it is settled`, (t) => {
    for (const release of [undefined, { as: 'retry' }, { as: 'dead' }, { as: 'unused' }]) {
      const driver = createDriver({ keepCompleted: {}, deadLetterQueue: 'dead' });
      const [id = 0] = driver.add('a1', { key: 'k' });
      driver.add('a2');
      const { settle } = driver.start();
      driver.send(createRequest(id));
      t.like(driver.get(id), { state: 'running', removed: true, key: 'k' });
      t.is(driver.run('remove', { ids: [id] }).removed, 0);
      t.is(driver.run('result', { job: id }).code, 'NO_RESULT');
      t.is(driver.start().values, '');
      t.like(settle('a1', release), { lost: [id], removed: [id] });
      t.like(driver.run('info'), { ready: 1, running: 0, delayed: 0, dead: 0, completed: 0 });
      t.is(driver.drain(), 'a2');
      t.false(driver.run('info', { queue: 'dead' }).found);
    }
  });
}

test('at cluster version 10, a removed job is gone at once', (t) => {
  const driver = new GroupDriver();
  const [id = 0] = driver.add('a1 a2');
  driver.start();
  driver.run('remove', { ids: [id] });
  t.deepEqual([driver.get(id), driver.start().values], [null, 'a2']);
});

test('a removed job counts toward maxRunning until its lease ends, and does not return', (t) => {
  const driver = createDriver({ maxRunning: 1 });
  driver.publish('first', { key: 'k', repeat: { every: 1000 } });
  driver.pass(3000);
  driver.take(grantLease(driver.machine, 5000));
  driver.publish('successor', { key: 'k', replace: true });
  driver.publish('other');
  driver.run('remove', { key: 'k' });
  t.like(driver.run('info'), { running: 1, repeating: 0, limitedBy: 'maxRunning' });
  driver.pass(LONG_MS);
  t.is(driver.drain(), 'other');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a repeated take returns a removed run unchanged, so that its worker settles it', (t) => {
  const driver = createDriver();
  driver.publish('run', { key: 'k', repeat: { every: 1000 } });
  driver.pass(3000);
  const take = () => driver.take(driver.lease, 1, { serial: 1 });
  const first = take();
  driver.run('remove', { key: 'k' });
  t.true(first.jobs[0].tickAt > 0);
  t.deepEqual(take(), first);
});

const PUBLISHES = {
  'a key': { key: 'k' },
  keys: { keys: ['k'] },
  replace: { key: 'k', replace: true },
  'a delay': { key: 'k', delay: 10 },
  'another group': { key: 'k', group: 'b' },
  repeat: { key: 'k', repeat: { every: 1000 } },
};

for (const [name, args] of Object.entries(PUBLISHES)) {
  test(`a publish with ${name} adds a job that waits for the removed one with its key`, (t) => {
    const driver = createDriver();
    const old = driver.publish('old', { key: 'k' });
    const { settle } = driver.start();
    driver.run('remove', { key: 'k' });
    driver.publish('discarded', args);
    driver.run('remove', { key: 'k' });
    const id = driver.publish('new', args);
    driver.pass(3000);
    t.not(id, old);
    t.like(driver.get('k'), { id, state: 'ready', held: true });
    t.is(driver.start().values, '');
    settle('old');
    t.is(driver.finish(), 'new');
    driver.run('remove', { key: 'k' });
    t.deepEqual(driver.listLeftovers(), []);
  });
}

test('a job that waits for its key keeps its place in its group', (t) => {
  const driver = createDriver();
  driver.add('a1', { key: 'k' });
  const { settle } = driver.start();
  driver.run('remove', { key: 'k' });
  driver.add('b1', { key: 'k' });
  driver.add('b2 c1');
  t.is(driver.drain(), 'c1');
  settle('a1');
  t.is(driver.drain(), 'b1 b2');
});

test('a txn that acknowledges a removed job runs no step, but ends the delivery', (t) => {
  const driver = createDriver();
  driver.add('a1 a2');
  const { claim, ids } = driver.take(driver.lease);
  driver.run('remove', { ids });
  const ack = { op: 'queue.ack', queue: 'q', claim, ids };
  const reply = driver.send({ op: 'txn', then: [ack, { op: 'put', key: 'done', value: 1 }] });
  t.like(reply, { code: 'JOB_LOST', removed: ids });
  t.false(driver.send({ op: 'get', key: 'done' }).found);
  t.is(driver.drain(), 'a2');
});

test('a lease loses its removed jobs, and those of a deleted queue', (t) => {
  const driver = createDriver();
  const ids = driver.add('a1 b1 c1');
  driver.start();
  const read = () => driver.run('lost', { lease: driver.lease, ids });
  t.deepEqual(read(), { ok: true, lost: [], removals: 0 });
  driver.run('remove', { ids: [ids[1]] });
  t.deepEqual(read(), { ok: true, lost: [ids[1]], removals: 1 });
  driver.run('delete');
  t.deepEqual(read(), { ok: true, lost: ids, removals: 4 });
  t.deepEqual(driver.listLeftovers(), []);
});
