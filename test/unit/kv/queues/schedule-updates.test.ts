// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import test from 'ava';
import { GroupDriver } from './groups-fixture.ts';

const createDriver = (settings: object = {}) => new GroupDriver(settings, 11);
const every = (ms: number, args: object = {}) => ({ key: 'k', repeat: { every: ms }, ...args });

test('repeat implies replace from cluster version 11, unless replace is false', (t) => {
  const intervals = [
    [11, {}],
    [11, { group: 'g' }],
    [11, { group: 'g', replace: true }],
    [11, { replace: false }],
    [10, {}],
  ].map(([version, args]) => {
    const driver = new GroupDriver({}, version as number);
    for (const ms of [1000, 2000]) driver.publish('a', every(ms, args as object));
    return driver.get('k').repeat.every;
  });
  t.deepEqual(intervals, [2000, 2000, 2000, 1000, 1000]);
});

test('an unchanged schedule in a group changes no row, and works in a full queue', (t) => {
  const driver = createDriver();
  const id = driver.publish('value', every(1000, { group: 'g' }));
  driver.run('configure', { maxBytes: 1 });
  const { index } = driver.machine.context.database.queues;
  const { writes } = index;
  t.deepEqual([driver.publish('value', every(1000, { group: 'g' })), index.writes], [id, writes]);
});

test('a run that is held keeps its place in its group when its job is changed', (t) => {
  for (const ms of [60_000, 90_000]) {
    const driver = createDriver();
    driver.add('a1');
    driver.add('a2', every(60_000));
    driver.pass(62_000);
    driver.add('a3');
    driver.add('a4', every(ms, { priority: 5 }));
    t.is(driver.drain(), 'a1 a4 a3');
    t.like(driver.get('k'), { state: 'delayed', repeat: { every: ms }, group: 'a' });
  }
});

test('a running job in a group gets its new schedule after the run', (t) => {
  const driver = createDriver();
  driver.add('a1', every(1000));
  driver.pass(1000);
  const { settle } = driver.start();
  driver.add('a2', every(60_000));
  driver.pass(3000);
  settle('a1');
  driver.add('a3');
  t.is(driver.drain(), 'a3');
  t.like(driver.get('k'), { value: 'a2', state: 'delayed', repeat: { every: 60_000 } });
});

test('a schedule replaces a plain job, but changes no group, even in a txn', (t) => {
  for (const [before, after, isReplaced] of [
    [{ key: 'k' }, {}, true],
    [{ key: 'k', group: 'g' }, { group: 'g' }, false],
    [every(1000), { group: 'g' }, false],
    [every(1000, { group: 'g' }), {}, false],
    [every(1000, { group: 'g' }), { group: 'h' }, false],
  ] as const) {
    const driver = createDriver();
    driver.publish('old', before);
    const step = { op: 'queue.publish', queue: 'q', values: ['new'] };
    const reply = driver.send({ op: 'txn', then: [step, { ...step, ...every(2000, after) }] });
    t.is(reply.code, isReplaced ? undefined : 'BAD_REQUEST');
    t.is(driver.get('k').value, isReplaced ? 'new' : 'old');
    t.is(driver.run('info').published, isReplaced ? 2 : 1);
  }
});
