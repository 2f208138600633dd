import assert from 'node:assert/strict';
import { eventually } from '../../../support/wait.ts';
import { HOUR_MS, type Scenario } from '../scenario.ts';
import type { Trial } from '../trial.ts';

/** Runs the job `a`, and expects its key to stay taken until the job ends. */
async function expectOneJob(s: Trial, add: (value: string) => Promise<unknown>): Promise<void> {
  await add('a');
  await add('while waiting');
  await s.start('a');
  await add('while running');
  await s.disturb();
  if (s.isInterrupted) {
    await add('after the interruption');
    await s.run('a');
  }
  await s.expectJobs({ dead: s.ifThrown('a') });
}

async function waitForTtl(s: Trial, id: string): Promise<void> {
  await s.call(
    (q) => eventually(async () => !(await q.getDeduplicationJobId(id))),
    () => {},
  );
}

export const KEYS: readonly Scenario[] = [
  {
    row: '`jobId`',
    counterpart:
      '[`key`](queues.md#keys), which is a string. It is free once the job has completed or failed, whereas BullMQ ignores the ID until that job is removed',
    differences: [
      'It is free once the job has completed or failed, whereas BullMQ ignores the ID until that job is removed',
    ],
    async script(s) {
      const add = (value: string) => s.add(value, { jobId: 'k' }, { key: 'k' });
      await assert.rejects(s.add('numeric', { jobId: 7 as never }, { key: 7 as never }));
      await expectOneJob(s, add);
      await add('b');
      for (const value of s.differ([], ['b'])) await s.run(value);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`deduplication: { id }`',
    counterpart: '`key`. A number is rejected, where BullMQ converts it to a string',
    differences: ['A number is rejected, where BullMQ converts it to a string'],
    async script(s) {
      const add = (value: string, id = '7') => s.add(value, { deduplication: { id } }, { key: id });
      await expectOneJob(s, add);
      await add('b');
      const numeric = add('numeric', 7 as never);
      await (s.differ(false, true) ? assert.rejects(numeric, { code: 'BAD_REQUEST' }) : numeric);
      await s.run('b');
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`deduplication` with `keepLastIfActive`',
    counterpart:
      '`key` and `replace`. The new value also replaces a job that is waiting, is interrupted or needs a retry, where BullMQ runs the old value',
    differences: [
      'The new value also replaces a job that is waiting, is interrupted or needs a retry, where BullMQ runs the old value',
    ],
    async script(s) {
      const deduplication = { id: 'k', keepLastIfActive: true };
      const add = (value: string) =>
        s.add(value, { deduplication, attempts: 2 }, { key: 'k', replace: true, maxAttempts: 2 });
      await add('a');
      await add('b');
      await s.start(s.differ('a', 'b'));
      await add('c');
      await add('d');
      await s.disturb();
      if (s.condition !== 'undisturbed')
        for (const value of s.differ(['a'], [])) await s.run(value);
      await s.run('d');
      await s.expectJobs({});
    },
  },
  {
    row: '`deduplication` with `extend` and `replace`, to debounce',
    counterpart:
      '`key`, `replace` and `delayMs`. A publish during a run waits for that run, and replaces it if it is interrupted. BullMQ adds an independent job',
    differences: [
      'A publish during a run waits for that run, and replaces it if it is interrupted. BullMQ adds an independent job',
    ],
    concurrency: 2,
    async script(s) {
      const add = (value: string, delay: number) =>
        s.add(
          value,
          { delay, deduplication: { id: 'k', ttl: delay, extend: true, replace: true } },
          { key: 'k', replace: true, delayMs: delay },
        );
      await add('a', HOUR_MS);
      await add('b', 200);
      await s.start('b');
      await waitForTtl(s, 'k');
      await add('c', HOUR_MS);
      await s.expectJobs({ running: ['b'], delayed: s.differ(['c'], []) });
      await s.disturb();
      if (s.isInterrupted) for (const value of s.differ(['b'], [])) await s.run(value);
      await s.expectJobs({ delayed: ['c'], dead: s.ifThrown('b') });
    },
  },
  {
    row: '`deduplication` with `ttl`, to throttle',
    counterpart:
      "`once`. It always lasts 24 hours, where BullMQ's ID is free after `ttl`. For a shorter period, put its number in the key, such as the current minute",
    differences: ["always lasts 24 hours, where BullMQ's ID is free after `ttl`"],
    async script(s) {
      const add = (value: string, id = 'long', ttl = HOUR_MS) =>
        s.add(value, { deduplication: { id, ttl } }, { once: id });
      await expectOneJob(s, add);
      await add('after the end');
      await add('b', 'short', 100);
      await s.run('b');
      await waitForTtl(s, 'short');
      await add('c', 'short', 100);
      for (const value of s.differ(['c'], [])) await s.run(value);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
];
