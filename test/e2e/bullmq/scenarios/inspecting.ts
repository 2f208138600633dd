import assert from 'node:assert/strict';
import { FAILURE } from '../messages.ts';
import { HOUR_MS, type Scenario } from '../scenario.ts';
import type { Trial } from '../trial.ts';
import { DAILY, listKeys, upsert } from './schedulers.ts';

/** Leaves a job in each state, whose value is the name of that state. */
async function fillStates(s: Trial): Promise<void> {
  for (const value of ['dead', 'running', 'ready']) await s.add(value);
  await s.add('delayed', { delay: HOUR_MS }, { delayMs: HOUR_MS });
  await s.run('dead', FAILURE);
  await s.start('running');
}

export const INSPECTING: readonly Scenario[] = [
  {
    row: '`getJob(id)`',
    counterpart:
      "`get(id)` or `get({ key })`. A key does not find a dead letter, where BullMQ's custom ID does",
    differences: ["A key does not find a dead letter, where BullMQ's custom ID does"],
    async script(s) {
      const id = await s.add('a', { jobId: 'k', removeOnComplete: true }, { key: 'k' });
      const find = (job: number | { key: string }) =>
        s.call(
          async (q) => (await q.getJob(id))?.data,
          async (q) => (await q.get(job))?.value,
        );
      const findBoth = () => Promise.all([find(Number(id)), find({ key: 'k' })]);
      assert.deepEqual(await findBoth(), ['a', 'a']);
      await s.runDisturbed('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
      const [dead] = s.ifThrown('a');
      assert.deepEqual(await findBoth(), [dead, s.differ(dead, undefined)]);
    },
  },
  {
    row: '`getJobs(types)`, `getJobCounts()`',
    counterpart:
      '`list({ state })`, `info()`. `waiting` and `prioritized` are `ready`, `active` is `running`, and `failed` is `dead`',
    async script(s) {
      await fillStates(s);
      await s.add('ready', { priority: 9 }, { priority: 0 });
      await s.expectJobs({
        ready: ['ready', 'ready'],
        running: ['running'],
        delayed: ['delayed'],
        dead: ['dead'],
      });
      await s.disturbAndRecover();
      await s.run('ready');
      await s.run('ready');
      await s.expectJobs({ delayed: ['delayed'], dead: ['dead', ...s.ifThrown('running')] });
    },
  },
  {
    row: '`timestamp`, `processedOn`, `finishedOn`, `failedReason`',
    counterpart:
      '`publishedAt`, `startedAt`, `completedAt` or `failedAt`, `reason`. A dead letter has no `startedAt`, where BullMQ keeps it. `reason` includes the stack, where BullMQ has only the message',
    differences: [
      'A dead letter has no `startedAt`, where BullMQ keeps it',
      '`reason` includes the stack, where BullMQ has only the message',
    ],
    async script(s) {
      await s.configure({ keepCompleted: { count: 1 } });
      const id = await s.add('a');
      const isRecent = (time: unknown) => Math.abs(Date.now() - Number(time)) < HOUR_MS;
      const read = () =>
        s.call(
          (q) =>
            q
              .getJob(id)
              .then((job) => [
                job?.timestamp,
                job?.processedOn,
                job?.finishedOn,
                job?.failedReason,
              ]),
          (q) =>
            q
              .get(Number(id))
              .then((job) => [
                job?.publishedAt,
                job?.startedAt,
                job?.completedAt ?? job?.failedAt,
                job?.reason,
              ]),
        );
      await s.start('a');
      assert.deepEqual((await read()).slice(0, 3).map(isRecent), [true, true, false]);
      await s.disturb();
      if (s.condition === 'undisturbed') {
        await s.expectJobs({});
        return assert.deepEqual((await read()).slice(0, 3).map(isRecent), [true, true, true]);
      }
      if (s.isInterrupted) await s.run('a', FAILURE);
      await s.expectJobs({ dead: ['a'] });
      const fields = await read();
      assert.match(
        String(fields.pop()),
        new RegExp(s.differ(`^${FAILURE}$`, `${FAILURE}\\n +at `)),
      );
      assert.deepEqual(fields.map(isRecent), [true, s.differ(true, false), true]);
    },
  },
  {
    row: '`updateData` or `changeDelay` for a waiting job',
    counterpart:
      '`publish` with `key` and `replace`. It sets the value and all options again, including `repeat`, and adds the job if there is none. The job gets all its attempts again, where BullMQ keeps the count',
    differences: ['The job gets all its attempts again, where BullMQ keeps the count'],
    settings: { maxAttempts: 2, backoffMs: HOUR_MS },
    async script(s) {
      const options = { key: 'k', replace: true };
      await s.add(
        'a',
        { jobId: 'k', attempts: 2, backoff: HOUR_MS, delay: HOUR_MS },
        { ...options, delayMs: HOUR_MS },
      );
      await s.call(
        async (q) => (await q.getJob('k'))?.updateData('b'),
        (q) => q.publish('b', { ...options, delayMs: HOUR_MS }),
      );
      await s.expectJobs({ delayed: ['b'] });
      await s.call(
        async (q) => (await q.getJob('k'))?.changeDelay(100),
        (q) => q.publish('b', { ...options, delayMs: 100 }),
      );
      await s.run('b', FAILURE);
      await s.expectJobs({ delayed: ['b'] });
      await s.call(
        async (q) => (await q.getJob('k'))?.changeDelay(1),
        (q) => q.publish('b', options),
      );
      await s.runDisturbed('b');
      await s.expectJobs(s.differ({ dead: s.ifThrown('b') }, { delayed: s.ifThrown('b') }));
    },
  },
  {
    row: '`promote()`',
    counterpart: '`promote([id])`',
    settings: { maxAttempts: 2, backoffMs: HOUR_MS },
    async script(s) {
      const id = await s.add(
        'a',
        { attempts: 2, backoff: HOUR_MS, delay: HOUR_MS },
        { delayMs: HOUR_MS },
      );
      const promote = () =>
        s.call(
          async (q) => (await q.getJob(id))?.promote(),
          (q) => q.promote([Number(id)]),
        );
      await promote();
      await s.run('a', FAILURE);
      await s.expectJobs({ delayed: ['a'] });
      await promote();
      await s.runDisturbed('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`remove(id)`',
    counterpart:
      '`remove([id])` or `remove({ key })`. It also [cancels a running job](queues.md#cancelling-a-job), which BullMQ refuses',
    differences: [
      'It also [cancels a running job](queues.md#cancelling-a-job), which BullMQ refuses',
    ],
    async script(s) {
      const id = await s.add('a');
      await s.add('b', { jobId: 'k' }, { key: 'k' });
      await s.start('a');
      await s.call(
        (q) => q.remove('k'),
        (q) => q.remove({ key: 'k' }),
      );
      await s.call(
        (q) => q.remove(id),
        (q) => q.remove([Number(id)]),
      );
      await s.expectJobs({ running: ['a'] });
      await s.disturb();
      if (s.isInterrupted) for (const value of s.differ(['a'], [])) await s.run(value);
      await s.expectJobs({ dead: s.differ(s.ifThrown('a'), []) });
    },
  },
  {
    row: '`retryJobs()`',
    counterpart: '`retryDead()`. A job gets all its attempts again, where BullMQ gives it one',
    differences: ['A job gets all its attempts again, where BullMQ gives it one'],
    async script(s) {
      await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      await s.run('a', FAILURE);
      await s.run('a', FAILURE);
      await s.expectJobs({ dead: ['a'] });
      await s.call(
        (q) => q.retryJobs(),
        (q) => q.retryDead(),
      );
      await s.runDisturbed('a');
      for (const value of s.differ([], s.ifThrown('a'))) await s.run(value, FAILURE);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`pause()`, `resume()`',
    counterpart: '`pause()`, `resume()`',
    async script(s) {
      await s.add('a');
      await s.start('a');
      await s.call(
        (q) => q.pause(),
        (q) => q.pause(),
      );
      await s.add('b');
      await s.disturb();
      s.startWorker();
      const ready = s.isInterrupted ? ['a', 'b'] : ['b'];
      await s.expectJobs({ ready, dead: s.ifThrown('a') });
      await s.call(
        (q) => q.resume(),
        (q) => q.resume(),
      );
      for (const value of ready) await s.run(value);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`drain()`, `clean(0, 0, type)`',
    counterpart:
      '`purge({ state })`, with the state `ready` for `drain()`. Both keep repeating jobs',
    async script(s) {
      await upsert(s, 'daily', { pattern: DAILY }, { cron: DAILY });
      await fillStates(s);
      await s.call(
        (q) => q.drain(),
        (q) => q.purge({ state: 'ready' }),
      );
      await s.disturbAndRecover();
      await s.expectJobs({
        delayed: ['daily', 'delayed'],
        dead: ['dead', ...s.ifThrown('running')],
      });
      for (const [type, state] of [
        ['delayed', 'delayed'],
        ['failed', 'dead'],
      ] as const)
        await s.call(
          (q) => q.clean(0, 0, type),
          (q) => q.purge({ state }),
        );
      await s.expectJobs({ delayed: ['daily'] });
      await s.call(
        (q) => q.clean(0, 0, 'delayed'),
        (q) => q.purge({ state: 'delayed' }),
      );
      assert.deepEqual(await listKeys(s), ['daily']);
    },
  },
  {
    row: '`obliterate()`',
    counterpart:
      '`delete()`. It also removes running jobs, for which BullMQ needs `force`. **It removes the settings too**, so call `configure` again, or use `purge({ keepRepeating: false })`',
    differences: ['It also removes running jobs, for which BullMQ needs `force`'],
    async script(s) {
      await upsert(s, 'daily', { pattern: DAILY }, { cron: DAILY });
      await fillStates(s);
      const deleted = s.call(
        (q) => q.obliterate(),
        (q) => q.delete(),
      );
      await (s.differ(true, false) ? assert.rejects(deleted, /active jobs/) : deleted);
      await s.call(
        (q) => q.obliterate({ force: true }),
        () => {},
      );
      await s.disturb();
      await s.expectJobs({});
      assert.deepEqual(await listKeys(s), []);
    },
  },
];
