import assert from 'node:assert/strict';
import { DelayedError, UnrecoverableError } from 'bullmq';
import { eventually } from '../../../support/wait.ts';
import { FAILURE } from '../messages.ts';
import { LOCK_MS, type Scenario } from '../scenario.ts';

export const WORKERS: readonly Scenario[] = [
  {
    row: '`new Worker(name, handler, { concurrency })`',
    counterpart: '`work(handler, { concurrency })`',
    concurrency: 2,
    async script(s) {
      for (const value of ['a', 'a', 'b']) await s.add(value);
      await s.start('a');
      await s.start('a');
      await s.expectJobs({ running: ['a', 'a'], ready: ['b'] });
      await s.disturbAndRecover();
      await s.run('b');
      await s.expectJobs({ dead: s.ifThrown('a', 'a') });
    },
  },
  {
    row: '`job.data`, `job.attemptsMade`, `job.attemptsStarted`',
    counterpart:
      '`job.value`, `job.attempt`, `job.delivery`. `attempt` counts from 1, where BullMQ counts from 0',
    differences: ['`attempt` counts from 1, where BullMQ counts from 0'],
    async script(s) {
      const base = s.differ(0, 1);
      await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      const first = await s.start('a');
      assert.deepEqual([first.attempt, first.delivery], [base, 1]);
      await s.disturb();
      if (s.condition !== 'undisturbed') {
        const { attempt, delivery } = await s.run('a');
        assert.deepEqual([attempt, delivery], [s.isInterrupted ? base : base + 1, 2]);
      }
      await s.expectJobs({});
    },
  },
  {
    row: '`updateData` in a handler',
    counterpart:
      '[Save the progress](queues.md#saving-progress) in a key. A dead letter has the original value, where BullMQ shows the saved one',
    async bullmq(job, work) {
      const { data } = job;
      await job.updateData('saved');
      await work(data);
    },
    async raftmq(job, work, client) {
      const { value } = await client.get(`steps/${job.id}`);
      await client.put(`steps/${job.id}`, 'saved');
      await work(value ?? job.value);
    },
    differences: ['A dead letter has the original value, where BullMQ shows the saved one'],
    async script(s) {
      await s.add('a', { attempts: 3 }, { maxAttempts: 3 });
      await s.start('a');
      await s.disturb();
      const attemptsLeft = { undisturbed: 0, throw: 2, kill: 3, shutdown: 3 }[s.condition];
      for (let i = 0; i < attemptsLeft; i += 1) await s.run('saved', FAILURE);
      await s.expectJobs({ dead: attemptsLeft > 0 ? [s.differ('saved', 'a')] : [] });
    },
  },
  {
    row: 'The events `failed` and `error`',
    counterpart:
      '`onError`, which also gets notices about jobs that have not failed. See [events](migrating.md#events)',
    // The deletion of its queue cancels a job of raftmq, which is no error. A second `ack` is one.
    raftmq: async (job, work) => {
      await work();
      if (job.value === 'vanishes') await job.ack().finally(() => job.ack());
    },
    async script(s) {
      await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      await s.add('b');
      await s.run('a', FAILURE);
      await s.run('b');
      await s.runDisturbed('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
      await s.add('vanishes');
      await s.start('vanishes');
      assert.deepEqual(s.errors.splice(0), [FAILURE, ...s.ifThrown(FAILURE)]);
      await s.call(
        (q) => q.obliterate({ force: true }),
        () => {},
      );
      s.end();
      await eventually(() => s.errors.length > 0);
    },
  },
  {
    row: '`UnrecoverableError`',
    counterpart: '`job.fail(reason)`',
    bullmq: (_, work) => work().catch(() => Promise.reject(new UnrecoverableError(FAILURE))),
    raftmq: (job, work) => work().catch(() => job.fail(FAILURE)),
    async script(s) {
      await s.add('a', { attempts: 3 }, { maxAttempts: 3 });
      await s.runDisturbed('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
      await eventually(() => assert.deepEqual(s.errors, s.ifThrown(FAILURE)));
    },
  },
  {
    row: '`moveToDelayed` with `DelayedError`',
    counterpart: '`job.snooze(delayMs)`',
    async bullmq(job, work) {
      if ((await work()) !== 'snooze') return;
      await job.moveToDelayed(Date.now() + 1000, job.token);
      throw new DelayedError();
    },
    async raftmq(job, work) {
      if ((await work()) === 'snooze') await job.snooze(1000);
    },
    async script(s) {
      await s.add('a');
      const [first, second] = [await s.run('a', 'snooze'), await s.runDisturbed('a')];
      assert.ok(second.startedAt >= first.startedAt + 1000);
      assert.deepEqual([second.attempt, second.delivery], [first.attempt, 2]);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: '`lockDuration`',
    counterpart: '`ttlMs`',
    async script(s) {
      await s.add('a');
      const { startedAt } = await s.start('a');
      // A live worker keeps its job beyond that time, and an interrupted one loses it.
      if (!s.isInterrupted) await eventually(() => Date.now() > startedAt + LOCK_MS + 500);
      await s.expectJobs({ running: ['a'] });
      await s.disturbAndRecover();
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
  {
    row: 'Stalled jobs, `maxStalledCount`',
    counterpart:
      'No setting. A job is dead after five [crashes](queues.md#crashes), and shutdowns only delay it. BullMQ fails it after two of either',
    differences: [
      'A job is dead after five [crashes](queues.md#crashes), and shutdowns only delay it. BullMQ fails it after two of either',
    ],
    async script(s) {
      await s.add('a');
      const runs = { undisturbed: 1, throw: 1, kill: s.differ(2, 5), shutdown: 2 }[s.condition];
      for (let i = 0; i < runs; i += 1) {
        await s.start('a');
        await s.disturb();
      }
      // BullMQ fails a stalled job only when a worker takes it again.
      await s.call(
        () => s.startWorker(),
        () => {},
      );
      const survives = s.condition === 'shutdown' && s.differ(false, true);
      if (survives) await s.run('a');
      await s.expectJobs({ dead: survives || s.condition === 'undisturbed' ? [] : ['a'] });
    },
  },
  {
    row: '`worker.close()`',
    counterpart: '`worker.close()`',
    async script(s) {
      for (const value of ['a', 'b', 'c']) await s.add(value);
      await s.runDisturbed('a');
      await s.start('b');
      await s.closeWorker();
      await s.expectJobs({ running: ['b'], ready: ['c'], dead: s.ifThrown('a') });
      assert.equal(s.workerState, 'closing');
      s.end(s.condition === 'throw' ? FAILURE : 'done');
      await eventually(() => s.workerState === 'closed');
      await s.expectJobs({ ready: ['c'], dead: s.ifThrown('a', 'b') });
    },
  },
  {
    row: '`worker.close(true)`',
    counterpart:
      '`worker.close({ waitMs: 0 })`. The running jobs return at once, where BullMQ waits for them to stall',
    differences: ['The running jobs return at once, where BullMQ waits for them to stall'],
    async script(s) {
      await s.add('a');
      await s.runDisturbed('a');
      const id = await s.add('b');
      await s.start('b');
      await s.abortWorker();
      await s.expectJobs({
        ...s.differ({ running: ['b'] }, { ready: ['b'] }),
        dead: s.ifThrown('a'),
      });
      // A job that had waited for its lock to expire would have a count.
      const stalls = await s.call(
        async (q) => (await q.getJob(id))?.stalledCounter,
        async (q) => (await q.get(Number(id)))?.crashes,
      );
      assert.equal(stalls ?? 0, 0);
    },
  },
];
