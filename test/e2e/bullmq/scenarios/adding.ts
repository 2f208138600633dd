import assert from 'node:assert/strict';
import { FAILURE } from '../messages.ts';
import { HOUR_MS, type Scenario } from '../scenario.ts';
import type { Trial } from '../trial.ts';

/** Disturbs the job `a`. If it throws, each retry must wait for its delay, and throws too. */
async function expectRetries(s: Trial, delays: readonly number[]): Promise<void> {
  let previous = await s.runDisturbed('a');
  for (const delayMs of s.condition === 'throw' ? delays : []) {
    const run = await s.run('a', FAILURE);
    const waitedMs = run.startedAt - previous.startedAt;
    assert.ok(waitedMs >= delayMs, `a retry waited for ${waitedMs} of ${delayMs} ms`);
    previous = run;
  }
  await s.expectJobs({ dead: s.ifThrown('a') });
}

export const ADDING: readonly Scenario[] = [
  {
    row: '`new Queue(name)`',
    counterpart:
      '`client.queue(name)`. **Until you configure it, a job has five attempts**, where BullMQ gives it one',
    differences: ['a job has five attempts**, where BullMQ gives it one'],
    settings: { backoffMs: 0 },
    async script(s) {
      await s.add('a');
      await expectRetries(s, s.differ([], [0, 0, 0, 0]));
    },
  },
  {
    row: '`add(name, data)`',
    counterpart:
      '`publish(value)`. A job has no name, so put it in the value. A `Date` stays a `Date`, where BullMQ delivers a string',
    differences: ['A `Date` stays a `Date`, where BullMQ delivers a string'],
    async script(s) {
      const date = new Date(0);
      await s.add({ date });
      const value = { date: s.differ(date.toISOString(), date) };
      await s.runDisturbed(value);
      await s.expectJobs({ dead: s.ifThrown(value) });
    },
  },
  {
    row: '`addBulk(jobs)`',
    counterpart:
      'Several calls of `publish` before one `await`, or a [transaction](queues.md#publishing-in-a-transaction) to add all or none',
    async script(s) {
      const values = ['a', 'b'];
      const jobs = values.map((data) => ({ name: 'job', data }));
      await s.call(
        (q) => q.addBulk(jobs),
        (q) => Promise.all(values.map((value) => q.publish(value))),
      );
      await s.call(
        (q) => q.addBulk(jobs),
        (q, client) => {
          const then = [{ op: 'queue.publish', queue: q.name, values }] as const;
          return client.txn({ then });
        },
      );
      await s.runDisturbed('a');
      for (const value of ['b', 'a', 'b']) await s.run(value);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`delay`',
    counterpart:
      '`delayMs`, or `at`, which may be in the past. A negative delay is rejected, where BullMQ runs the job at once',
    differences: ['A negative delay is rejected, where BullMQ runs the job at once'],
    async script(s) {
      await s.add('later', { delay: HOUR_MS }, { at: Date.now() + HOUR_MS });
      await s.add('overdue', { delay: -5000 }, { at: Date.now() - 5000 });
      await s.run('overdue');
      const negative = s.add('negative', { delay: -1 }, { delayMs: -1 });
      if (s.differ(false, true)) await assert.rejects(negative, { code: 'BAD_REQUEST' });
      else await negative.then(() => s.run('negative'));
      const addedAt = Date.now();
      await s.add('a', { delay: 1000 }, { delayMs: 1000 });
      assert.ok((await s.runDisturbed('a')).startedAt >= addedAt + 1000);
      await s.expectJobs({ delayed: ['later'], dead: s.ifThrown('a') });
    },
  },
  {
    row: '`priority`',
    counterpart:
      '`priority`, from 0 to 9. **A higher priority goes first**, and a job without one goes last. In BullMQ, both are the other way around',
    differences: [
      'A higher priority goes first**, and a job without one goes last. In BullMQ, both are the other way around',
    ],
    async script(s) {
      for (const priority of [1, 2]) await s.add(priority, { priority }, { priority });
      await s.add('none');
      await s.run(s.differ('none', 2));
      await s.runDisturbed(1);
      await s.run(s.differ(2, 'none'));
      await s.expectJobs({ dead: s.ifThrown(1) });
    },
  },
  {
    row: '`attempts`',
    counterpart: '`maxAttempts`, for one job or in `configure`. An interruption uses no attempt',
    async script(s) {
      await s.add('a', { attempts: 3 }, { maxAttempts: 3 });
      await s.run('a', FAILURE);
      await s.run('a', FAILURE);
      await expectRetries(s, []);
    },
  },
  {
    row: '`attempts: 1`',
    counterpart:
      '`maxAttempts: 1` and `configure({ redeliver: true })`. **Without `redeliver`, an interrupted job becomes a dead letter**, where BullMQ runs it again',
    settings: { redeliver: true },
    async script(s) {
      await s.add('a', { attempts: 1 }, { maxAttempts: 1 });
      await expectRetries(s, []);
    },
  },
  {
    row: '`attempts: 1`',
    differences: [
      'Without `redeliver`, an interrupted job becomes a dead letter**, where BullMQ runs it again',
    ],
    settings: { maxAttempts: 1 },
    async script(s) {
      await s.add('a', { attempts: 1 });
      await s.start('a');
      await s.disturb();
      await s.expectJobs(
        s.isInterrupted ? s.differ({ ready: ['a'] }, { dead: ['a'] }) : { dead: s.ifThrown('a') },
      );
    },
  },
  {
    row: '`backoff` of type `exponential`',
    counterpart:
      '`configure({ backoffMs })`, for the whole queue. The [backoff](queues.md#retries-and-dead-letters) has no jitter, and stops growing at an hour',
    settings: { maxAttempts: 3, backoffMs: 1000 },
    async script(s) {
      await s.add('a', { attempts: 3, backoff: { type: 'exponential', delay: 1000 } });
      await expectRetries(s, [1000, 2000]);
    },
  },
  {
    row: '`backoff` of type `fixed`',
    counterpart:
      'Catch the error, and call `job.retry({ delayMs })`. Throw it in the last attempt, so that the dead letter records it',
    raftmq: (job, work) =>
      work().catch((error) => {
        if (job.attempt === job.maxAttempts) throw error;
        return job.retry({ delayMs: 1000 });
      }),
    async script(s) {
      const id = await s.add(
        'a',
        { attempts: 3, backoff: { type: 'fixed', delay: 1000 } },
        { maxAttempts: 3 },
      );
      await expectRetries(s, [1000, 1000]);
      const reason = await s.call(
        async (q) => (await q.getJob(id))?.failedReason,
        async (q) => (await q.get(Number(id)))?.reason,
      );
      assert.equal(String(reason).includes(FAILURE), s.condition === 'throw');
    },
  },
  {
    row: '`removeOnComplete`',
    counterpart:
      '[`configure({ keepCompleted: { count, ageMs } })`](queues.md#results-and-progress), for the whole queue. **By default a completed job is removed**, where BullMQ keeps it',
    differences: ['By default a completed job is removed**, where BullMQ keeps it'],
    async script(s) {
      const exists = async (id: string) =>
        Boolean(
          await s.call(
            (q) => q.getJob(id),
            (q) => q.get(Number(id)),
          ),
        );
      const [a, b] = [await s.add('a', { removeOnComplete: true }), await s.add('b')];
      await s.runDisturbed('a');
      await s.run('b');
      await s.expectJobs({ dead: s.ifThrown('a') });
      assert.equal(await exists(a), s.condition === 'throw');
      assert.equal(await exists(b), s.differ(true, false));

      await s.configure({ keepCompleted: { count: 1 } });
      for (const value of ['c', 'd']) {
        await s.add(value, { removeOnComplete: { count: 1 } });
        await s.run(value);
        await s.expectJobs({ completed: [value] }, ['completed']);
      }
    },
  },
  {
    row: '`removeOnFail`',
    counterpart:
      "`configure({ keepDead: { count, ageMs } })`, for the whole queue. `true` is a count of 0. BullMQ's `age` is in seconds, and applies only when another job fails",
    differences: ["BullMQ's `age` is in seconds, and applies only when another job fails"],
    async script(s) {
      await s.configure({ keepDead: { count: 0 } });
      await s.add('a', { removeOnFail: true });
      await s.runDisturbed('a');
      await s.expectJobs({});

      await s.configure({ keepDead: { count: 1 } });
      for (const value of ['b', 'c']) {
        await s.add(value, { removeOnFail: { count: 1, age: 1 } });
        await s.run(value, FAILURE);
        await s.expectJobs({ dead: [value] });
      }

      await s.configure({ keepDead: { ageMs: 1000 } });
      await s.add('d', { delay: 1500, removeOnFail: { age: 1 } }, { delayMs: 1500 });
      await s.start('d');
      await s.expectJobs({ running: ['d'], dead: s.differ(['c'], []) });
      s.end(FAILURE);
      await s.expectJobs({ dead: s.differ(['d'], []) });
    },
  },
];
