import test from 'ava';
import { findNextTick } from '../../../../lib/util/cron.ts';
import { enableVersion } from '../state-machine-fixture.ts';
import { LONG_MS, START_MS, TimedDriver } from './version-7-fixture.ts';

const MINUTE = 60_000;
const EACH_MINUTE = [{ every: MINUTE }, { cron: '* * * * *' }];
const DAILY = { cron: '0 0 * * *' };
const TOMORROW = START_MS + 86_400_000;

/** A driver at cluster version 8 with one repeating job, which also plans ticks as a leader does. */
class Schedule extends TimedDriver {
  constructor(repeat: object) {
    super(8);
    this.declare(repeat);
  }

  declare(repeat: object, value = 'a') {
    return this.run('publish', { values: [value], key: 'k', replace: true, repeat });
  }

  override run(verb: string, args?: object) {
    const reply = super.run(verb, args);
    while (this.machine.queues.unplannedCount > 0)
      for (const { serial, cron, timeZone, afterMs } of this.machine.queues.listUnplanned(0, 9))
        this.send({
          op: 'queue.plan',
          serials: [serial],
          times: [findNextTick(cron, timeZone, afterMs)],
        });
    return reply;
  }

  /** Runs the job while it is ready, and returns the minute of each tick with the delivery. */
  drain(): string[] {
    const { claim, ids, jobs } = this.take(this.lease);
    if (!claim) return [];
    this.run('ack', { claim, ids });
    return [`${(jobs[0].tickAt - START_MS) / MINUTE}/${jobs[0].delivery}`, ...this.drain()];
  }
}

for (const repeat of EACH_MINUTE) {
  const kind = 'cron' in repeat ? 'a cron job' : 'an interval';

  test(`a new schedule keeps the run of ${kind} that is due, has failed or is snoozing`, (t) => {
    for (const release of [null, { as: 'retry' }, { as: 'unused', delay: 5 * MINUTE }]) {
      const driver = new Schedule(repeat);
      driver.pass(MINUTE);
      if (release) driver.finish(release);
      driver.declare({ every: 9 * MINUTE });
      driver.declare(DAILY);
      driver.pass(LONG_MS);
      t.deepEqual(driver.drain(), [release ? '1/2' : '1/1']);
      t.is(driver.get('k').readyAt, TOMORROW);
    }
  });

  test(`a schedule that changes while ${kind} runs affects only the ticks after the change`, (t) => {
    for (const [as, changedAfterMs, runs] of [
      ['interrupted', 1, ['1/2']],
      ['interrupted', MINUTE + 1, ['1/2', '2/1']],
      ['ack', 1, []],
      ['ack', MINUTE + 1, ['2/1']],
    ] as const) {
      const driver = new Schedule(repeat);
      driver.pass(MINUTE);
      const { claim, ids } = driver.take(driver.lease);
      driver.pass(changedAfterMs);
      driver.declare(DAILY, 'b');
      t.like(driver.get('k'), { value: 'a', replacement: { value: 'b', repeat: DAILY } });
      driver.pass(5 * MINUTE);
      driver.run(as === 'ack' ? as : 'release', { claim, ids, ...(as !== 'ack' && { as }) });
      t.deepEqual(driver.drain(), runs);
      t.like(driver.get('k'), { value: 'b', readyAt: TOMORROW });
    }
  });

  test(`the backoff of ${kind} ends at its next tick, which then gets a run of its own`, (t) => {
    const driver = new Schedule(repeat);
    driver.run('configure', { backoff: 60 * MINUTE });
    driver.pass(MINUTE);
    driver.finish({ as: 'retry' });
    t.like(driver.get('k'), { tickAt: START_MS + MINUTE, readyAt: START_MS + 2 * MINUTE });
    driver.pass(MINUTE + 1000);
    t.deepEqual(driver.drain(), ['1/2', '2/1']);
  });

  test(`each failed run of ${kind} is retried with its own tick`, (t) => {
    const driver = new Schedule(repeat);
    for (const _ of [1, 2]) {
      driver.pass(MINUTE);
      driver.finish({ as: 'dead' });
    }
    t.like(driver.run('retry'), { retried: 2, superseded: undefined });
    driver.pass(MINUTE);
    t.deepEqual(driver.drain(), ['1/2', '2/2', '3/1']);
  });

  test(`the retries of ${kind} wait for its current run, and those that do not fit stay dead`, (t) => {
    const driver = new Schedule(repeat);
    for (let i = 0; i <= 33; i += 1) {
      driver.finish({ as: 'dead' });
      driver.pass(MINUTE);
    }
    const { claim, ids } = driver.take(driver.lease);
    t.like(driver.run('retry'), { retried: 32, superseded: 1 });
    driver.run('ack', { claim, ids });
    t.is(new Set(driver.drain()).size, 32);
    t.is(driver.run('retry').retried, 1);
    t.deepEqual(driver.drain(), ['33/2']);
  });

  test(`a long backoff ends at the first tick when its job becomes ${kind}, and after crashes`, (t) => {
    const driver = new Schedule({ every: 60 * MINUTE });
    driver.run('configure', { backoff: 60 * MINUTE });
    driver.pass(60 * MINUTE);
    driver.finish({ as: 'retry' });
    driver.declare(repeat);
    driver.pass(MINUTE);
    t.deepEqual([driver.crash(), driver.crash()], [['a'], ['a']]);
    t.is(driver.run('info').delayed, 1);
    t.is(driver.get('k').readyAt, START_MS + 62 * MINUTE);
  });
}

test('a run that failed before the upgrade can be retried under another schedule', (t) => {
  const driver = new TimedDriver(7);
  driver.publish('a', { key: 'k', repeat: { every: MINUTE } });
  driver.pass(MINUTE);
  driver.finish({ as: 'dead' });
  driver.publish('b', { key: 'k', repeat: DAILY, replace: true });
  enableVersion(driver.machine, 8);
  t.is(driver.run('retry').retried, 1);
  t.like(driver.take(driver.lease).jobs, [{ value: 'b', tickAt: START_MS + MINUTE, delivery: 2 }]);
});

test('a dead letter whose key a repeating job has taken stays dead', (t) => {
  const driver = new TimedDriver(8);
  const id = driver.publish('old', { key: 'k' });
  driver.finish({ as: 'dead' });
  driver.publish('new', { key: 'k', repeat: DAILY });
  t.like(driver.run('retry'), { retried: 0, superseded: 1 });
  t.is(driver.get(id).state, 'dead');
});

test('an unchanged declaration of a running job succeeds in a full queue, and stores nothing', (t) => {
  const driver = new Schedule({ every: MINUTE });
  driver.pass(MINUTE);
  driver.take(driver.lease);
  driver.run('configure', { maxBytes: 1 });
  const digest = driver.machine.digest();
  t.like(driver.declare({ every: MINUTE }), { ok: true, added: false });
  t.is(driver.machine.digest(), digest);
  t.is(driver.declare({ every: MINUTE }, 'b').code, 'QUEUE_FULL');
});

test('an interval keeps its pace and repeats no tick, however far the clock is set back', (t) => {
  for (const backMs of [500, 3000, MINUTE, 3 * MINUTE, 20 * MINUTE, 1e10]) {
    const driver = new Schedule({ every: MINUTE });
    const runs = Array.from({ length: 12 }, (_, i) => {
      driver.pass(MINUTE, i === 5 ? MINUTE - backMs : MINUTE);
      return driver.drain();
    });
    t.true(
      runs.every(({ length }) => length === 1),
      `${backMs} ms: ${runs.join(' ')}`,
    );
    t.is(new Set(runs.flat()).size, 12);
  }
});

test('older repeating jobs are listed after the upgrade, and a purge keeps or counts them', (t) => {
  const driver = new TimedDriver(7);
  const ids = Array.from({ length: 1100 }, (_, i) =>
    driver.publish(i, { key: `${i}`, repeat: { every: MINUTE } }),
  );
  driver.pass(MINUTE);
  for (const delay of [0, 0, MINUTE]) driver.run('publish', { values: Array(700).fill(0), delay });
  driver.take(driver.lease, 3);
  enableVersion(driver.machine, 8);
  t.is(driver.run('jobs', { repeating: true }).code, 'NOT_READY');
  for (let i = 0; i < 4; i += 1) driver.pass(0);
  const readPages = (verb: string, args: object) => {
    const pages = [driver.run(verb, args)];
    while (pages.at(-1).next) pages.push(driver.run(verb, { ...args, after: pages.at(-1).next }));
    return pages;
  };
  const purges = readPages('purge', { keepRepeating: true });
  t.is(
    purges.reduce((sum, { purged }) => sum + purged, 0),
    2100,
  );
  const listed = readPages('jobs', { repeating: true }).flatMap(({ jobs }) => jobs);
  t.deepEqual(
    listed.map(({ id }) => id),
    ids,
  );
  t.like(driver.run('purge'), { purged: 1097, repeating: 1097 });
  t.is(readPages('jobs', { repeating: true }).flatMap(({ jobs }) => jobs).length, 3);
  t.like(driver.run('purge', { state: 'running' }), { purged: 3, repeating: 3 });
});

test('the arguments of version 8 are rejected below it, and in wrong combinations', (t) => {
  const [older, driver] = [new TimedDriver(7), new TimedDriver(8)];
  for (const [verb, args] of [
    ['configure', { redeliver: true }],
    ['purge', { keepRepeating: true }],
    ['release', { claim: 1, ids: [1], as: 'interrupted' }],
  ] as const)
    t.regex(older.run(verb, args).message, /requires cluster version 8/);
  for (const [verb, args, message] of [
    ['configure', { redeliver: 1 }, /redeliver must be true or false/],
    ['purge', { after: '00' }, /set keepRepeating/],
    ['purge', { keepRepeating: true, after: '00' }, /the field next/],
    ['jobs', { repeating: false }, /state is missing/],
    ['jobs', { repeating: true, state: 'ready' }, /either state or repeating/],
    ['jobs', { reverse: true, repeating: true }, /only to a state/],
  ] as const)
    t.regex(driver.run(verb, args).message, message);
});
