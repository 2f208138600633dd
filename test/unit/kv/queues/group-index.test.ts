import test from 'ava';
import { checkGroupCounts } from '../../../sim/scenarios/models/queue-rows.ts';
import { checkSteppedPurge } from '../../../sim/scenarios/models/stepped-purges.ts';
import { enableVersion } from '../state-machine-fixture.ts';
import { GroupDriver } from './groups-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';
import { LONG_MS } from './version-7-fixture.ts';

function createDriver(settings: object = {}): GroupDriver {
  const driver = new GroupDriver(settings);
  enableVersion(driver.machine, 11);
  return driver;
}

const list = (driver: GroupDriver, args: object): string =>
  driver
    .run('jobs', args)
    .jobs.map(({ value }: AnyReply) => value)
    .join(' ');

const many = (group: string, count: number): string =>
  Array.from({ length: count }, (_, i) => `${group}${i}`).join(' ');

/** Sends the requests of a purge as a client does, and returns the sum of their counts. */
function purge(driver: GroupDriver, args: object, first: string | null = null): number {
  for (let [purged, after] = [0, first]; ; driver.pass(0)) {
    const reply = driver.run('purge', { ...args, after });
    [purged, after] = [purged + reply.purged, reply.next];
    if (!after) return purged;
  }
}

test('a group counts and lists its jobs in every state', (t) => {
  const driver = createDriver({ maxRunningPerGroup: 3 });
  driver.add('a-later', { delay: LONG_MS });
  driver.add('a-dead a-retry a-running a1 a2 a3 b1');
  const { settle } = driver.start();
  settle('a-dead', { as: 'dead' });
  settle('a-retry', { as: 'retry' });
  t.like(driver.run('info', { group: 'a' }), { ready: 3, delayed: 2, running: 1, dead: 1 });
  t.is(list(driver, { group: 'a' }), 'a-running a1 a2 a3 a-retry a-later');
  t.is(list(driver, { group: 'a', state: 'delayed' }), 'a-retry a-later');
  t.is(list(driver, { group: 'a', state: 'dead' }), 'a-dead');
  t.like(driver.run('info', { group: 'c' }), { ready: 0, delayed: 0, running: 0, paused: false });
});

for (const backlog of [0, 1000]) {
  test(`groups are listed in the order of their bytes, beside ${backlog} other jobs`, (t) => {
    const driver = createDriver();
    if (backlog > 0) driver.run('publish', { values: Array(backlog).fill(0) });
    const groups = ['t/😀', 't/\uffff', 'u', 't/1', 's', 't/1\0'];
    driver.run('publish', { values: groups, groups });
    driver.run('pause', { group: 't/2' });
    const names: string[] = [];
    for (let from: unknown; from !== null;) {
      const page = driver.run('groups', { prefix: 't/', limit: 2, from });
      names.push(...page.groups.map(({ group }: AnyReply) => group));
      from = page.next;
    }
    t.deepEqual(names, ['t/1', 't/1\0', 't/2', 't/\uffff', 't/😀']);
  });
}

test('the retry of a group takes its dead letters in order, and no others', (t) => {
  const driver = createDriver({ maxRunningPerGroup: 1000 });
  driver.add(`b0 ${many('a', 900)}`);
  driver.add(many('a', 300));
  for (
    let taken = driver.take(driver.lease, 1000);
    taken.claim;
    taken = driver.take(driver.lease, 1000)
  )
    driver.run('release', { claim: taken.claim, ids: taken.ids.toReversed(), as: 'dead' });
  const { retried, next } = driver.run('retry', { group: 'a' });
  t.like(driver.run('retry', { group: 'a', from: next }), { retried: 1200 - retried, next: null });
  t.is(list(driver, { state: 'ready', limit: 3 }), 'a0 a1 a2');
  t.is(list(driver, { state: 'dead' }), 'b0');
});

test('a purge keeps the schedules in every state, unless it says otherwise', (t) => {
  for (const args of [{}, { group: 'a' }, { state: 'ready' }, { group: 'a', state: 'ready' }]) {
    const driver = createDriver();
    driver.add('a1');
    driver.add('a-tick', { key: 'tick', repeat: { every: 1000 } });
    driver.pass(1000);
    driver.add('a2');
    t.is(purge(driver, args), 2);
    t.like(driver.get('tick'), { state: 'ready', held: undefined });
    t.like(driver.run('purge', { ...args, keepRepeating: false }), { purged: 1, repeating: 1 });
    t.deepEqual(driver.listLeftovers(), []);
  }
});

test('a new job gets a turn at once after the purge of many groups', (t) => {
  const driver = createDriver();
  for (const batch of [0, 1, 2]) {
    const values = Array.from({ length: 1000 }, (_, i) => `${batch}/${i}`);
    driver.run('publish', { values, groups: values });
  }
  t.like(driver.run('purge'), { purged: 3000, next: null });
  driver.run('publish', { values: ['late', 'later'], group: '2/999' });
  t.like(driver.run('groups', { prefix: '2/99' }).groups, [{ group: '2/999', ready: 2 }]);
  const { values, settle } = driver.start();
  t.is(values, 'late');
  for (const _ of [1, 2]) driver.pass(0);
  t.is(driver.drain(), '');
  settle('late');
  t.is(driver.drain(), 'later');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a job that was running at a purge keeps its turn if it fails afterwards', (t) => {
  const driver = createDriver();
  driver.add('a1');
  const { settle } = driver.start();
  driver.run('purge');
  settle('a1', { as: 'retry' });
  driver.add('a2');
  t.like(driver.run('info', { group: 'a' }), { ready: 1, delayed: 1, running: 0 });
  t.is(driver.drain(), '');
});

test('the jobs that the purge of a group has yet to reach cannot be revived, and their unique keys are free', (t) => {
  const driver = createDriver();
  const [dead] = driver.add('a-dead');
  driver.finish({ as: 'dead' });
  for (const _ of [1, 2]) driver.add(many('a', 1000));
  const [delayed] = driver.add('a-old', { delay: LONG_MS, unique: 'u' });
  const { purged, next } = driver.run('purge', { group: 'a' });
  t.is(driver.run('retry', { ids: [dead] }).retried, 0);
  t.is(driver.run('promote', { ids: [delayed] }).promoted, 0);
  const added = driver.add('a-new', { unique: 'u' });
  t.is(purged + purge(driver, { group: 'a' }, next), 2002);
  t.deepEqual(driver.add('a-again', { unique: 'u' }), added);
  t.is(driver.drain(), 'a-new');
});

for (const [name, args] of Object.entries({ group: { group: 'a' }, queue: {} })) {
  test(`a purge of the ${name} completes while that of a group is in progress`, (t) => {
    const driver = createDriver();
    for (const _ of [1, 2, 3]) driver.add(many('a', 1000));
    const first = driver.run('purge', { group: 'a' });
    driver.add('a-between');
    const second = purge(driver, args);
    t.is(first.purged + second + purge(driver, { group: 'a' }, first.next), 3001);
    t.is(driver.drain(), '');
  });
}

test('the purge of a group spares later jobs although the whole queue is purged meanwhile', (t) => {
  const driver = createDriver();
  for (let i = 0; i < 1000; i += 1) driver.publish(i, { key: `${i}`, repeat: { every: LONG_MS } });
  for (let i = 0; i < 3; i += 1) driver.add(many('a', 1000));
  const { next, background } = driver.run('purge', { group: 'a' });
  t.true(background);
  t.true(driver.run('purge').background, 'the schedules take several entries to move');
  driver.add('a-later');
  purge(driver, { group: 'a' }, next);
  t.is(list(driver, { group: 'a' }), 'a-later');
});

test('deleting a queue ends the purges that are in progress', (t) => {
  for (const args of [{ group: 'a' }, {}]) {
    const driver = createDriver();
    for (let i = 0; i < 300; i += 1) driver.add('a-tick', { key: `${i}`, repeat: { every: 1000 } });
    for (const _ of [1, 2]) driver.add(many('a', 1000));
    t.truthy(driver.run('purge', args).next);
    driver.run('delete');
    for (const _ of [1, 2, 3, 4]) driver.pass(0);
    t.deepEqual(driver.listLeftovers(), []);
  }
});

test('a purge of the ready jobs removes one that waits for its key, and those behind it', (t) => {
  for (const keepRepeating of [true, false]) {
    const driver = createDriver();
    driver.publish('old', { key: 'k' });
    driver.start();
    driver.run('remove', { key: 'k' });
    driver.add('a1', { key: 'k' });
    driver.add('a2 a3');
    t.is(driver.run('purge', { state: 'ready', keepRepeating }).purged, 3);
    t.like(driver.run('info'), { ready: 0, held: 0 });
    t.deepEqual(driver.run('groups').groups, []);
  }
});

test('a purge or a retry rejects an empty group, and one that conflicts', (t) => {
  const driver = createDriver();
  t.is(driver.run('purge', { group: '' }).code, 'BAD_REQUEST');
  t.is(driver.run('retry', { group: '' }).code, 'BAD_REQUEST');
  t.regex(driver.run('retry', { group: 'a', ids: [1] }).message, /either ids or group/);
  t.regex(driver.run('purge', { group: 'a', state: 'completed' }).message, /omit group or state/);
});

test('the groups of cluster version 10 are indexed in steps, while their jobs keep moving', (t) => {
  const driver = new GroupDriver({ maxRunningPerGroup: 600 });
  for (const group of 'abc') {
    driver.add(many(group, 1000));
    driver.add(many(group, 500), { delay: group === 'a' ? 500 : LONG_MS });
  }
  const claims = [1, 2, 3, 4, 5, 6, 7, 8].map(() => driver.take(driver.lease, 200));
  driver.run('release', { claim: claims[0].claim, ids: claims.shift().ids, as: 'dead' });
  enableVersion(driver.machine, 11);
  for (const verb of ['info', 'jobs', 'dead', 'retry'])
    t.is(driver.run(verb, { group: 'a' }).code, 'NOT_READY');
  t.like(driver.run('purge'), { purged: 0 });
  let steps = 0;
  for (; driver.run('groups').code === 'NOT_READY'; steps += 1) {
    const { claim, ids } =
      (steps % 2 === 0 ? claims.pop() : claims.shift()) ?? driver.take(driver.lease, 9);
    driver.run('release', { claim, ids: ids.slice(0, 50), as: steps % 2 === 0 ? 'dead' : 'retry' });
    driver.add('a b c');
    driver.take(driver.lease, 20);
    driver.pass(200);
  }
  t.true(steps > 2);
  checkGroupCounts(driver, 'q');
  driver.run('delete');
  for (let i = 0; i < 8; i += 1) driver.pass(0);
  t.deepEqual(driver.listLeftovers(), []);
});

for (const seed of [1, 2, 3, 4, 5, 6])
  test(`a purge in several entries starts no job and loses none, with the seed ${seed}`, (t) => {
    t.notThrows(() => checkSteppedPurge(seed));
  });
