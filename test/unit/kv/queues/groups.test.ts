import test from 'ava';
import { GroupDriver } from './groups-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';
import { LONG_MS, TimedDriver } from './version-7-fixture.ts';

const listValues = (driver: GroupDriver, args: object): string => {
  const values: string[] = [];
  for (let after: string | null | undefined; after !== null;) {
    const page = driver.run('jobs', { limit: 2, after, ...args });
    values.push(...page.jobs.map(({ value, held }: AnyReply) => `${value}${held ? '*' : ''}`));
    after = page.next;
  }
  return values.join(' ');
};

test('groups take turns, and each keeps its order whatever the priorities', (t) => {
  const driver = new GroupDriver();
  driver.add('a1 a2 b1');
  driver.add('a3', { priority: 9 });
  driver.add('b2');
  driver.publish('plain');
  t.like(driver.run('info'), { ready: 6, held: 3 });
  t.is(listValues(driver, { state: 'ready' }), 'a1 b1 plain a2* a3* b2*');
  t.is(listValues(driver, { state: 'ready', reverse: true }), 'b2* a3* a2* plain b1 a1');
  t.is(listValues(driver, { group: 'a' }), 'a1 a2* a3*');
  t.is(driver.drain(), 'a1 b1 plain a2 a3 b2');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a job keeps its turn through a retry, a snooze and crashes', (t) => {
  const driver = new GroupDriver();
  driver.add('a1 a2');
  for (const release of [{ as: 'retry' }, { as: 'unused', delay: 500 }]) {
    t.is(driver.finish(release), 'a1');
    t.is(driver.finish(), undefined);
    t.like(driver.run('info'), { ready: 1, held: 1, delayed: 1 });
    driver.pass(LONG_MS);
  }
  for (const _ of [1, 2, 3]) {
    t.deepEqual(driver.crash(10), ['a1']);
    driver.pass(LONG_MS);
  }
  t.is(driver.drain(), 'a1 a2');
});

const EXITS: Record<string, (driver: GroupDriver, id: number) => unknown> = {
  'becomes a dead letter': (driver) => driver.finish({ as: 'dead' }),
  'is removed while ready': (driver, id) => driver.run('remove', { ids: [id] }),
  'is removed while running': (driver, id) => [driver.start(), driver.run('remove', { ids: [id] })],
  'is purged while running': (driver) => [
    driver.start(),
    driver.run('purge', { state: 'running' }),
  ],
  'is purged while delayed': (driver) => [
    driver.finish({ as: 'retry' }),
    driver.run('purge', { state: 'delayed', keepRepeating: true }),
  ],
  'is kept as completed': (driver) => [
    driver.run('configure', { keepCompleted: {} }),
    driver.finish(),
  ],
  'dies of a crash in its only attempt': (driver) => [
    driver.run('configure', { maxAttempts: 1 }),
    driver.crash(),
  ],
};

for (const [name, leave] of Object.entries(EXITS)) {
  test(`a group continues when its first job ${name}`, (t) => {
    const driver = new GroupDriver();
    leave(driver, driver.add('a1 a2 a3')[0] as number);
    t.like(driver.run('info'), { ready: 2, held: 1 });
    t.is(driver.drain(), 'a2 a3');
    driver.run('purge');
    driver.pass(1);
    t.deepEqual(driver.listLeftovers(), []);
  });
}

test('delayed jobs and retried dead letters join their group when they are due', (t) => {
  const driver = new GroupDriver();
  driver.add('a0');
  driver.finish({ as: 'dead' });
  driver.add('a1 b1', { delay: 1000 });
  const [promoted] = driver.add('a2', { delay: LONG_MS });
  driver.add('a3', { delay: 60_000 });
  driver.add('a4');
  driver.pass(2000);
  driver.run('retry');
  // Only the wall clock runs during a downtime.
  driver.pass(0, 70_000);
  driver.run('promote', { ids: [promoted] });
  t.is(listValues(driver, { group: 'a' }), 'a4 a1* a0* a3* a2*');
  t.is(driver.drain(), 'a4 b1 a1 a0 a3 a2');
});

test('a repeating job has a turn only for each run', (t) => {
  const driver = new GroupDriver();
  driver.add('a-tick', { key: 'tick', repeat: { every: 1000 } });
  driver.add('a1');
  driver.pass(1000);
  driver.add('a2');
  t.is(driver.drain(), 'a1 a-tick a2');
  driver.pass(1000);
  driver.add('a3');
  t.is(driver.finish({ as: 'dead' }), 'a-tick');
  t.is(driver.drain(), 'a3');
  t.like(driver.run('dead').jobs, [{ key: 'tick', group: 'a' }]);
  driver.run('purge');
  t.deepEqual(driver.listLeftovers(), []);
});

test('with a limit, a job that waits for a retry gives up its turn and joins again', (t) => {
  const driver = new GroupDriver({ maxRunningPerGroup: 2 });
  driver.add('a1 a2 a3 a4');
  const { values, settle } = driver.start();
  t.is(values, 'a1 a2');
  settle('a1', { as: 'retry' });
  driver.pass(LONG_MS);
  t.is(listValues(driver, { group: 'a' }), 'a2 a3 a4* a1*');
  settle('a2');
  t.is(driver.drain(), 'a3 a4 a1');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a changed limit applies as turns end, and one entry gives out a bounded number', (t) => {
  const driver = new GroupDriver();
  driver.add(Array.from({ length: 1000 }, (_, i) => `a${i}`).join(' '));
  driver.run('configure', { maxRunningPerGroup: 2 ** 32 });
  t.like(driver.run('info'), { ready: 1000, held: 999 });
  driver.finish();
  t.like(driver.run('info'), { ready: 999, held: 742 });
  driver.run('configure', { maxRunningPerGroup: 0 });
  for (let i = 0; i < 256; i += 1) driver.finish();
  t.like(driver.run('info'), { ready: 743, held: 742 });
  driver.finish();
  t.like(driver.run('info'), { ready: 742, held: 741 });
});

test('a running job keeps its turn through a purge', (t) => {
  const driver = new GroupDriver();
  driver.add('a1 a2');
  const { settle } = driver.start();
  driver.add('b1 b2');
  t.is(driver.run('purge').purged, 3);
  driver.add('a3 b3');
  t.is(driver.drain(), 'b3');
  settle('a1');
  t.is(driver.drain(), 'a3');
  t.deepEqual(driver.listLeftovers(), []);
});

test('a large purge frees the turns in later entries, and wakes the groups that wait for them', (t) => {
  const driver = new GroupDriver();
  for (const batch of [0, 1, 2]) {
    const values = Array.from({ length: 1000 }, (_, i) => `${batch}/${i}`);
    driver.run('publish', { values, groups: values });
  }
  driver.run('purge');
  driver.run('publish', { values: ['late'], group: '2/999' });
  t.like(driver.run('info'), { ready: 1, held: 1 });
  for (const _ of [1, 2]) driver.pass(0);
  t.true(driver.machine.queues.activity.has('q'));
  t.is(driver.drain(), 'late');
  t.deepEqual(driver.listLeftovers(), []);
});

for (const args of [{ state: 'ready' }, { keepRepeating: true }]) {
  test(`a purge with ${JSON.stringify(args)} removes held jobs too`, (t) => {
    const driver = new GroupDriver();
    driver.add('a1 a2 a3 b1 b2');
    if ('keepRepeating' in args) driver.finish({ as: 'retry' });
    t.like(driver.run('purge', args), { purged: 5, remaining: 0 });
    t.deepEqual(driver.listLeftovers(), []);
  });
}

test('deleting a queue removes its groups', (t) => {
  const driver = new GroupDriver({ maxRunningPerGroup: 2 });
  driver.add('a1 a2 a3');
  driver.start();
  driver.add('b1');
  driver.run('delete');
  t.deepEqual(driver.listLeftovers(), []);
});

test('the age of a backlog includes held jobs, also once they have a turn', (t) => {
  const driver = new GroupDriver();
  const [, removed] = driver.add('a1 a2 a3');
  const { settle } = driver.start();
  driver.run('remove', { ids: [removed] });
  driver.pass(5000);
  t.like(driver.run('info'), { age: 5000, held: 1 });
  t.like(driver.machine.queues.countReady('q'), { ready: 0 });
  settle('a1');
  t.like(driver.run('info'), { age: 5000, held: 0, ready: 1 });
});

test('replace is rejected for a job that has or would get a group, also in a txn', (t) => {
  const driver = new GroupDriver();
  driver.add('a1', { key: 'k' });
  driver.add('a2', { unique: 'u' });
  for (const args of [{ key: 'k' }, { unique: 'u' }, { key: 'new', group: 'a' }]) {
    const publish = { queue: 'q', values: ['other'], replace: true, ...args };
    t.regex(driver.run('publish', publish).message, /cannot be replaced/);
    const then = [{ queue: 'q', values: ['first'] }, publish].map((it) => ({
      op: 'queue.publish',
      ...it,
    }));
    t.regex(driver.send({ op: 'txn', then }).message, /cannot be replaced/);
  }
  t.is(driver.drain(), 'a1 a2');
});

test('jobs that name one time keep their order while the offset between the clocks varies', (t) => {
  const driver = new GroupDriver();
  const at = driver.wallMs + 10_000;
  for (const [i, wallMs] of [100, 107, 80, 120, 95].entries()) {
    driver.pass(100, wallMs);
    driver.publish(`a${i}`, { group: 'a', at });
  }
  driver.pass(10_000);
  t.is(driver.drain(), 'a0 a1 a2 a3 a4');
});

test('the listing of a group misses no job while the listed ones are removed', (t) => {
  const driver = new GroupDriver();
  driver.add('a1 a2 a3 a4 a5 a6 a7 b1');
  for (let after: string | null | undefined; after !== null;) {
    const { jobs, next } = driver.run('jobs', { group: 'a', limit: 2, after });
    for (const { id } of jobs) driver.run('remove', { ids: [id] });
    after = next;
  }
  t.is(driver.drain(), 'b1');
});

test('groups need cluster version 10, and a list with one item for each value', (t) => {
  const older = new TimedDriver(9);
  for (const [op, args] of [
    ['publish', { values: [1], group: 'a' }],
    ['publish', { values: [1], keys: ['a'] }],
    ['configure', { maxRunningPerGroup: 1 }],
    ['configure', { deadLetterQueue: 'other' }],
  ] as const)
    t.regex(older.run(op, args).message, /requires cluster version 10/);
  const driver = new GroupDriver();
  t.regex(driver.run('publish', { values: [1, 2], groups: ['a'] }).message, /groups has 1 items/);
  t.regex(driver.run('publish', { values: [1], groups: [''] }).message, /1 to 1024 bytes/);
  t.regex(driver.run('jobs', { group: 'a', offset: 1 }).message, /omit .*offset/);
});
