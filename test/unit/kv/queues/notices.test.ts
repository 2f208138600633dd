import test from 'ava';
import { pack } from '../../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../../lib/protocol/msgpack/raw.ts';
import { DEPTH_MAX } from '../../../../lib/protocol/msgpack/walk.ts';
import { GroupDriver } from './groups-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';
import { LONG_MS } from './version-7-fixture.ts';

const ROOM = 1 << 20;
const createDriver = (settings: object = {}) =>
  new GroupDriver({ deadLetterQueue: 'dead', ...settings });
const listNotices = (driver: GroupDriver): AnyReply[] =>
  driver.run('jobs', { queue: 'dead', state: 'ready' }).jobs.map(({ value }: AnyReply) => value);

test('the entry that makes a dead letter publishes its notice, whatever the cause', (t) => {
  const driver = createDriver({ keepDead: { count: 0 } });
  const [id] = driver.add('a1', { key: 'k' });
  driver.finish({ as: 'dead', reason: 'no such file\n  at read (files.js:1:1)' });
  driver.publish('retried', { maxAttempts: 1 });
  driver.finish({ as: 'retry' });
  driver.publish('fatal');
  while (driver.crash().length > 0) driver.pass(LONG_MS);
  const [first, ...others] = listNotices(driver);
  const fields = { key: 'k', group: 'a', attempts: 1, reason: 'no such file', value: 'a1' };
  t.deepEqual(first, { queue: 'q', id, ...fields });
  t.like(others, [
    { value: 'retried', reason: 'the job has no attempts left' },
    { value: 'fatal', reason: 'its worker crashed 5 times while running it' },
  ]);
  t.is(driver.run('info').dead, 0);
});

test('a letter whose notice does not fit stays beyond keepDead, until there is room', (t) => {
  const driver = createDriver({ keepDead: { count: 0 } });
  driver.run('configure', { queue: 'dead', maxBytes: 100 });
  driver.add('a1 b1 c1');
  for (const _ of [1, 2, 3]) driver.finish({ as: 'dead' });
  t.like(driver.run('info'), { dead: 2, unforwarded: 2 });
  t.is(driver.forward(ROOM), 0);
  for (const value of ['b1', 'c1']) {
    driver.run('purge', { queue: 'dead' });
    t.is(driver.forward(ROOM), 1);
    t.like(listNotices(driver), [{ value }]);
  }
  t.like(driver.run('info'), { dead: 0, unforwarded: undefined });
});

test('notices stay within the room that the leader has logged', (t) => {
  const driver = createDriver();
  driver.run('configure', { queue: 'dead' });
  driver.forward(250);
  driver.add('a1 b1');
  for (const _ of [1, 2]) driver.finish({ as: 'dead' });
  t.like(driver.run('info'), { dead: 2, unforwarded: 1 });
  t.deepEqual([driver.forward(50), driver.forward(150), driver.forward(ROOM)], [0, 1, 0]);
  t.is(listNotices(driver).length, 2);
});

test('a letter that keepDead would have removed makes room for its own notice', (t) => {
  const reason = `failed\n  at ${'x'.repeat(300)}`;
  for (const [keepDead, forwarded] of [
    [{ count: 1 }, ['a1', 'b1']],
    [{ age: 1000 }, ['a1']],
    [{ count: 3 }, []],
  ] as const) {
    const driver = createDriver({ keepDead });
    driver.run('configure', { queue: 'dead' });
    driver.forward(0);
    driver.add('a1 b1 c1');
    for (const ms of [0, 1000, 0]) {
      driver.pass(ms);
      driver.finish({ as: 'dead', reason });
    }
    const { queueBytes } = driver.machine.accounting;
    t.is(driver.forward(0), forwarded.length);
    t.deepEqual(
      listNotices(driver).map(({ value }) => value),
      [...forwarded],
    );
    t.like(driver.run('info'), { dead: 3 - forwarded.length, unforwarded: 3 - forwarded.length });
    t.true(driver.machine.accounting.queueBytes <= queueBytes);
  }
});

test('a notice that is larger than the letter that it replaces needs room for the difference', (t) => {
  const driver = createDriver({ keepDead: { count: 0 } });
  driver.run('configure', { queue: 'dead' });
  driver.forward(0);
  driver.publish('x'.repeat(1000));
  driver.finish({ as: 'dead' });
  t.deepEqual([driver.forward(0), driver.forward(200)], [0, 1]);
});

test('a notice that could never fit omits the value', (t) => {
  const driver = createDriver();
  driver.run('configure', { queue: 'dead', maxBytes: 500 });
  driver.publish('x'.repeat(500));
  driver.finish({ as: 'dead' });
  t.deepEqual(Object.keys(listNotices(driver)[0] ?? {}), ['queue', 'id', 'attempts', 'reason']);
});

test('the notice of the most deeply nested value is still a valid value', (t) => {
  const driver = createDriver();
  const nest = (length: number) =>
    new Raw(pack(Array.from({ length }).reduce((value) => [value], 0)));
  t.like(driver.run('publish', { values: [nest(DEPTH_MAX)] }), { ok: false });
  driver.publish(nest(DEPTH_MAX - 1));
  driver.finish({ as: 'dead' });
  t.notThrows(() => pack(listNotices(driver)[0]));
});

test('the queue that a notice creates belongs to the owner that has named it', (t) => {
  const driver = new GroupDriver();
  driver.add('a1');
  driver.run('configure', { deadLetterQueue: 'dead', owner: 7 });
  driver.finish({ as: 'dead' });
  t.is(driver.machine.context.database.queues.catalog.find('dead')?.owner, 7);
});

test('neither a notice nor a letter from before the setting is forwarded', (t) => {
  const driver = new GroupDriver();
  driver.add('a1 b1');
  driver.finish({ as: 'dead' });
  driver.run('configure', { deadLetterQueue: 'dead' });
  driver.run('configure', { queue: 'dead', deadLetterQueue: 'q' });
  driver.finish({ as: 'dead' });
  const { claim, ids } = driver.take(driver.lease, 10, { queue: 'dead' });
  driver.run('release', { queue: 'dead', claim, ids, as: 'dead' });
  t.is(driver.forward(ROOM), 0);
  t.like(driver.run('info', { queue: 'dead' }), { published: 1, dead: 1, unforwarded: undefined });
  t.like(driver.run('info'), { ready: 0, dead: 2 });
});

test('removing the setting returns unforwarded letters to keepDead', (t) => {
  const driver = createDriver({ keepDead: { count: 1 } });
  driver.forward(0);
  const [retried] = driver.add('a1 b1 c1');
  for (const _ of [1, 2, 3]) driver.finish({ as: 'dead' });
  driver.run('retry', { ids: [retried] });
  t.like(driver.run('info'), { dead: 2, unforwarded: 2 });
  t.is(driver.run('configure', { deadLetterQueue: '' }).deadLetterQueue, undefined);
  t.is(driver.forward(ROOM), 0);
  t.like(driver.run('info'), { dead: 1, unforwarded: undefined });
});

test('the failed runs of a job in a full queue share one letter, and each gets a notice', (t) => {
  const driver = new GroupDriver({ deadLetterQueue: 'dead', maxBytes: 30 }, 11);
  driver.run('configure', { queue: 'dead', maxBytes: 1 });
  const id = driver.publish('x'.repeat(20), { key: 'k', repeat: { every: 1000 } });
  const failRuns = (count: number): void => {
    for (let i = 0; i < count; i += 1) {
      driver.pass(3000);
      t.truthy(driver.finish({ as: 'dead' }));
    }
  };
  failRuns(5);
  t.like(driver.run('info'), { dead: 1, unforwarded: 1, delayed: 1, bytes: 42 });
  driver.run('configure', { queue: 'dead', maxBytes: 1000 });
  t.is(driver.forward(ROOM), 5);
  t.like(driver.run('info'), { dead: 0, bytes: 21 });
  failRuns(1);
  t.like(listNotices(driver).slice(4), [{ key: 'k', value: 'x'.repeat(20) }, { id }]);
});

test('the leader reads a waiting letter once, and names only the queues that fit together', (t) => {
  const driver = new GroupDriver({}, 11);
  driver.run('configure', { queue: 'dead', maxBytes: 1 });
  for (let i = 0; i < 300; i += 1) {
    const queue = `q${100 + i}`;
    driver.run('configure', { queue, deadLetterQueue: 'dead' });
    driver.publish('a', { queue });
    driver.start(queue).settle('a', { as: 'dead' });
  }
  const limits = { room: ROOM, bytesMax: null };
  const scan = () => driver.machine.queues.notices.scanUnforwarded(limits, driver.wallMs);
  t.true(scan().isPartial);
  t.like(scan(), { fitting: [], isPartial: false, blocked: { maxBytes: { queues: 300 } } });
  driver.run('configure', { queue: 'dead', maxBytes: 160 });
  t.like(scan(), { fitting: { 0: 'q100', 1: 'q101', length: 2 }, isPartial: false });
  t.is(driver.send({ op: 'queue.forward', room: ROOM, queues: [null] }).forwarded, 0);
  t.is(driver.send({ op: 'queue.forward', room: ROOM, queues: ['q101', 'gone'] }).forwarded, 1);
  t.deepEqual(scan().fitting, ['q100']);
});

test('a queue cannot be its own dead letter queue', (t) => {
  t.regex(createDriver().run('configure', { deadLetterQueue: 'q' }).message, /name another queue/);
});
