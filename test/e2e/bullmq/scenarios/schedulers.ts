import assert from 'node:assert/strict';
import type * as BullMq from 'bullmq';
import type { Job, PublishOptions } from '../../../../lib/client/client.ts';
import { collect } from '../../../integration/queues/queue-fixture.ts';
import { eventually } from '../../../support/wait.ts';
import type { Run } from '../messages.ts';
import { HOUR_MS, type Scenario } from '../scenario.ts';
import type { Trial } from '../trial.ts';

const EACH_SECOND = '* * * * * *';
const DISTANT_HOUR = (new Date().getUTCHours() + 12) % 24;
/** This expression has no tick during the test, in any time zone that the test uses. */
export const DAILY = `0 ${DISTANT_HOUR} * * *`;

/** Declares a schedule whose key is also the value of its jobs. */
export async function upsert(
  s: Trial,
  key: string,
  bullmq: BullMq.RepeatOptions,
  repeat: PublishOptions['repeat'],
): Promise<void> {
  await s.call(
    (q) => q.upsertJobScheduler(key, bullmq, { data: key }),
    (q) => q.publish(key, { key, repeat }),
  );
}

export async function listKeys(s: Trial): Promise<unknown[]> {
  const schedules = await s.call(
    (q) => q.getJobSchedulers(),
    (q) => collect(q.list({ repeating: true })),
  );
  return schedules.map(({ key }) => key).sort();
}

function findNext(s: Trial, key: string): Promise<number | undefined> {
  return s.call(
    async (q) => (await q.getJobScheduler(key))?.next,
    async (q) => (await q.get({ key }))?.readyAt,
  );
}

/** Disturbs a run. Only an interruption repeats its tick, and the schedule always continues. */
async function expectNextTick(s: Trial, { value, tickAt }: Run): Promise<void> {
  await s.disturb();
  if (s.isInterrupted) assert.equal((await s.run(value)).tickAt, tickAt);
  assert.ok(Number((await s.start(value)).tickAt) > Number(tickAt));
  await s.expectJobs({ running: [value], dead: s.ifThrown(value) }, ['running', 'dead']);
}

function endSchedule(job: Job, queue: string): Promise<void> {
  const then = [{ op: 'queue.remove', queue, key: String(job.key) }] as const;
  return job.ack({ then });
}

export const SCHEDULERS: readonly Scenario[] = [
  {
    row: '`upsertJobScheduler(id, { pattern, tz })`',
    counterpart:
      '`publish(value, { key, repeat: { cron, timeZone } })`. **The default time zone is UTC**, where BullMQ uses that of the process. Runs never overlap, where BullMQ starts the next one beside a slow one',
    differences: ['The default time zone is UTC**, where BullMQ uses that of the process'],
    async script(s) {
      const findOffset = async () => {
        const next = await eventually(async () => (await findNext(s, 'a')) ?? false);
        return (DISTANT_HOUR - new Date(next).getUTCHours() + 24) % 24;
      };
      await upsert(s, 'a', { pattern: DAILY }, { cron: DAILY });
      assert.equal(await findOffset(), s.differ(9, 0));
      await upsert(
        s,
        'a',
        { pattern: DAILY, tz: 'Asia/Dubai' },
        { cron: DAILY, timeZone: 'Asia/Dubai' },
      );
      assert.equal(await findOffset(), 4);
      await upsert(s, 'a', { pattern: EACH_SECOND }, { cron: EACH_SECOND });
      await expectNextTick(s, await s.start('a'));
    },
  },
  {
    row: '`upsertJobScheduler(id, { pattern, tz })`',
    differences: ['Runs never overlap, where BullMQ starts the next one beside a slow one'],
    concurrency: 2,
    async script(s) {
      await upsert(s, 'a', { pattern: EACH_SECOND }, { cron: EACH_SECOND });
      await s.start('a');
      // This job gets the second slot only if the ticks before it do not.
      await s.add('b', { delay: 3000 }, { delayMs: 3000 });
      const second = await s.start(s.differ('a', 'b'));
      await s.call(
        (q) => q.pause(),
        (q) => q.pause(),
      );
      await s.disturb();
      await s.expectJobs({ dead: s.ifThrown('a', second.value) }, ['running', 'dead']);
    },
  },
  {
    row: '`upsertJobScheduler(id, { every })`',
    counterpart:
      "The same with `repeat: { everyMs }`. The first run is after one interval, whereas BullMQ's is at once",
    differences: ["The first run is after one interval, whereas BullMQ's is at once"],
    async script(s) {
      await upsert(s, 'hourly', { every: HOUR_MS }, { everyMs: HOUR_MS });
      for (const value of s.differ(['hourly'], [])) await s.run(value);
      await s.expectJobs({ delayed: ['hourly'] });
      await upsert(s, 'a', { every: 1000 }, { everyMs: 1000 });
      await s.runDisturbed('a');
      await s.start('a');
      await s.expectJobs({ running: ['a'], dead: s.ifThrown('a') }, ['running', 'dead']);
    },
  },
  {
    row: '`immediately`',
    counterpart: '[Run the schedule now](queues.md#managing-schedules)',
    async script(s) {
      await upsert(s, 'a', { pattern: DAILY, immediately: true }, { cron: DAILY });
      await s.call(
        () => {},
        (q) => q.publish('a', { key: 'a/now' }),
      );
      await s.runDisturbed('a');
      await s.expectJobs({ delayed: ['a'], dead: s.ifThrown('a') });
    },
  },
  {
    row: '`startDate`',
    counterpart: 'Let the handler return at once if `job.tickAt` is earlier',
    raftmq: async (job, work) => Number(job.tickAt) < Number(job.value) || (await work()),
    async script(s) {
      const startDate = Date.now() + 4000;
      await upsert(
        s,
        String(startDate),
        { pattern: EACH_SECOND, startDate },
        { cron: EACH_SECOND },
      );
      const run = await s.start(String(startDate));
      assert.ok(Number(run.tickAt) >= startDate);
      await expectNextTick(s, run);
    },
  },
  {
    row: '`endDate`',
    counterpart:
      'Let the handler [end the job](queues.md#delayed-and-repeating-jobs) if `job.tickAt` is later',
    raftmq: (job, work, _, queue) =>
      Number(job.tickAt) > Number(job.value) ? endSchedule(job, queue) : work(),
    async script(s) {
      // The first tick must precede the end, so the time starts when the worker is ready.
      await s.add('first');
      await s.run('first');
      const endDate = Date.now() + 8000;
      const key = String(endDate);
      await upsert(s, key, { pattern: EACH_SECOND, endDate }, { cron: EACH_SECOND });
      await s.runDisturbed(key);
      const ticks: number[] = [];
      await eventually(async () => {
        if (s.hasNewRun) ticks.push(Number((await s.run(key)).tickAt));
        return (
          Date.now() > endDate && !(await s.count(['ready', 'running', 'delayed'])).some(Boolean)
        );
      });
      assert.deepEqual(
        ticks.filter((tick) => tick > endDate),
        [],
      );
      await s.expectJobs({ dead: s.ifThrown(key) });
    },
  },
  {
    row: '`limit`',
    counterpart:
      'Let the handler `increment` a key if `job.delivery` is 1, and end the job when the count exceeds the limit',
    async raftmq(job, work, client, queue) {
      const isOver = job.delivery === 1 && (await client.increment(`runs/${job.id}`)).value > 2;
      await (isOver ? endSchedule(job, queue) : work());
    },
    async script(s) {
      await upsert(s, 'a', { pattern: EACH_SECOND, limit: 2 }, { cron: EACH_SECOND });
      await s.runDisturbed('a');
      await s.run('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`getJobScheduler(id)`, `getJobSchedulers()`',
    counterpart:
      '`get({ key })`, [`list({ repeating: true })`](queues.md#managing-schedules). `next` is `readyAt`. It is missing while a run is due or running, where BullMQ always has a time',
    differences: ['It is missing while a run is due or running, where BullMQ always has a time'],
    async script(s) {
      await s.add('ordinary', { delay: HOUR_MS }, { delayMs: HOUR_MS, key: 'ordinary' });
      await upsert(s, 'a', { pattern: EACH_SECOND }, { cron: EACH_SECOND });
      await upsert(s, 'daily', { pattern: DAILY }, { cron: DAILY });
      const run = await s.start('a');
      assert.equal(typeof (await findNext(s, 'a')), s.differ('number', 'undefined'));
      assert.deepEqual(await listKeys(s), ['a', 'daily']);
      await expectNextTick(s, run);
      assert.deepEqual(await listKeys(s), ['a', 'daily']);
    },
  },
  {
    row: '`removeJobScheduler(id)`',
    counterpart:
      '`remove({ key })`. A run that has begun is [cancelled](queues.md#cancelling-a-job), where BullMQ keeps it as an ordinary job',
    differences: [
      'A run that has begun is [cancelled](queues.md#cancelling-a-job), where BullMQ keeps it as an ordinary job',
    ],
    async script(s) {
      // With these intervals, both systems start one run, and no second one is due during it.
      await upsert(s, 'a', { every: HOUR_MS }, { everyMs: 500 });
      await s.start('a');
      await s.call(
        (q) => q.removeJobScheduler('a'),
        (q) => q.remove({ key: 'a' }),
      );
      await s.disturb();
      if (s.isInterrupted) for (const value of s.differ(['a'], [])) await s.run(value);
      await s.expectJobs({ dead: s.differ(s.ifThrown('a'), []) });
      assert.deepEqual(await listKeys(s), []);
    },
  },
];
