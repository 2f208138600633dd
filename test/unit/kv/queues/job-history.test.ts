import test from 'ava';
import { request } from '../state-machine-fixture.ts';
import type { AnyReply } from './queues-fixture.ts';
import { TimedDriver } from './version-7-fixture.ts';

function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

/** Completes jobs whose IDs start at 1. */
function createHistory(batches: number, batchJobs: number, result: unknown): TimedDriver {
  const driver = new TimedDriver(9);
  driver.run('configure', { keepCompleted: {} });
  for (const _ of range(batches)) {
    const { ids } = driver.run('publish', { values: range(batchJobs) });
    const { claim } = driver.run('take', { lease: driver.lease, limit: batchJobs });
    driver.run('ack', { claim, ids, results: ids.map((id: number) => ({ id, value: result })) });
  }
  return driver;
}

test('every offset gives the matching part of a listing, in both directions', (t) => {
  const driver = createHistory(2, 5, 'x'.repeat(250));
  for (const args of [{}, { priority: 3 }, { delay: 900 }, {}, { delay: 500 }, { priority: 1 }])
    driver.run('publish', { values: range(5), ...args });
  const { claim, ids } = driver.take(driver.lease, 6);
  driver.run('release', { claim, ids: ids.slice(0, 3), as: 'dead' });
  driver.take(driver.lease, 2);
  driver.run('remove', { ids: [2, 13] });
  for (const state of ['ready', 'delayed', 'running', 'dead', 'completed']) {
    const { jobs } = driver.run('jobs', { state });
    t.is(jobs.length, driver.run('info')[state]);
    for (const [reverse, all] of [
      [false, jobs],
      [true, jobs.toReversed()],
    ]) {
      for (const offset of range(all.length + 2))
        t.deepEqual(
          driver.run('jobs', { state, reverse, offset, limit: 2 }).jobs,
          all.slice(offset, offset + 2),
        );
    }
  }
});

test('a deep offset is read in steps, and a page at either end in one', (t) => {
  const driver = createHistory(3, 800, 'x'.repeat(500));
  const read = (offset: number) => {
    const steps = driver.machine.readInSteps(
      request({ op: 'queue.jobs', queue: 'q', state: 'completed', offset, limit: 1 }),
    );
    for (let count = 1; ; count += 1) {
      const { done, value } = (steps as AnyReply).next();
      if (done) return [value.jobs[0].id, count];
    }
  };
  t.deepEqual([10, 1150, 1250, 2390].map(read), [
    [11, 1],
    [1151, 2],
    [1251, 2],
    [2391, 1],
  ]);
});

for (const [cause, verb, args, kept] of [
  ['a lower count', 'configure', { keepCompleted: { count: 1 } }, 1],
  ['their age', 'configure', { keepCompleted: { age: 0 } }, 0],
  ['a lower maxBytes', 'configure', { maxBytes: 1 }, 0],
  ['a trim', 'trim', { keep: 1 }, 1],
  ['a purge', 'purge', { state: 'completed' }, 0],
] as const) {
  test(`clock entries remove many completed jobs in steps because of ${cause}`, (t) => {
    const driver = createHistory(2, 800, 1);
    driver.run(verb, args);
    t.true(driver.countRows('jobs') > 2);
    for (let i = 0; i < 2; i += 1) driver.pass(0);
    // The value of the last job needs a shared row and its counter.
    t.deepEqual([driver.run('info').completed, driver.countRows('jobs')], [kept, 2 * kept]);
  });
}

test('an invalid result or progress report changes nothing', (t) => {
  const driver = createHistory(0, 0, null);
  const id = driver.publish('a');
  const { claim, ids } = driver.take(driver.lease);
  for (const results of [[{ id: 2 }], [{ id }, { id }], [{ id, value: 1, error: 'e' }], [1]])
    t.like(driver.run('ack', { claim, ids, results }), { code: 'BAD_REQUEST' });
  t.regex(
    driver.run('progress', { claim, job: id, value: 'x'.repeat(1024) }).message,
    /limit is 1024/,
  );
  t.like(driver.get(id), { state: 'running', progress: undefined });
});
