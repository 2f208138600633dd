import assert from 'node:assert/strict';
import { type Queue, QueueEvents } from 'bullmq';
import { collect } from '../../../integration/queues/queue-fixture.ts';
import { eventually } from '../../../support/wait.ts';
import { FAILURE } from '../messages.ts';
import type { Scenario, Work } from '../scenario.ts';

const KEEP = { keepCompleted: { count: 100 } };

async function waitUntilFinished(queue: Queue, id: string): Promise<unknown> {
  const events = new QueueEvents(queue.name, {
    connection: queue.opts.connection,
    lastEventId: '0',
  });
  try {
    return await (await queue.getJob(id))?.waitUntilFinished(events);
  } finally {
    await events.close();
  }
}

/** Returns the kind of result that the script names when it ends the run. */
async function returnAsNamed(_: unknown, work: Work): Promise<unknown> {
  const name = await work();
  if (name !== 'cycle') return name === 'nothing' ? undefined : name;
  const cycle: unknown[] = [];
  cycle.push(cycle);
  return cycle;
}

export const RESULTS: readonly Scenario[] = [
  {
    row: '`returnvalue`',
    counterpart: '`result`. A job whose result cannot be stored completes, where BullMQ fails it',
    differences: ['A job whose result cannot be stored completes, where BullMQ fails it'],
    bullmq: returnAsNamed,
    raftmq: returnAsNamed,
    async script(s) {
      await s.configure(KEEP);
      const id = await s.add('a');
      await s.runDisturbed('a');
      for (const value of ['nothing', 'cycle']) {
        await s.add(value);
        await s.run(value, value);
      }
      await s.expectJobs({ dead: [...s.ifThrown('a'), ...s.differ(['cycle'], [])] });
      const result = await s.call(
        async (q) => (await q.getJob(id))?.returnvalue,
        async (q) => (await q.get(Number(id)))?.result,
      );
      assert.equal(result ?? null, s.condition === 'throw' ? null : 'done');
    },
  },
  {
    row: '`waitUntilFinished(events, ttl)`',
    counterpart:
      '[`result(id, { timeoutMs })`](queues.md#results-and-progress). It waits through retries, and rejects for a dead letter',
    async script(s) {
      await s.configure(KEEP);
      const id = await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      const wait = () =>
        s
          .call(
            (q) => waitUntilFinished(q, id),
            (q) => q.result(Number(id)),
          )
          .catch(({ message }) => `rejected: ${message}`);
      const early = wait();
      await s.run('a', FAILURE);
      await s.runDisturbed('a');
      await s.expectJobs({ dead: s.ifThrown('a') });
      const expected = s.condition === 'throw' ? new RegExp(`^rejected: .*${FAILURE}`) : /^done$/;
      for (const outcome of [await early, await wait()]) assert.match(String(outcome), expected);
    },
  },
  {
    row: '`updateProgress(value)`',
    counterpart: '`job.progress(value)`, which needs no `await`',
    async bullmq(job, work) {
      await job.updateProgress({ run: job.attemptsStarted });
      await work();
    },
    async raftmq(job, work) {
      job.progress({ run: job.delivery });
      await work();
    },
    async script(s) {
      const id = await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      const read = () =>
        s.call(
          async (q) => (await q.getJob(id))?.progress,
          async (q) => (await q.get(Number(id)))?.progress,
        );
      await s.start('a');
      await eventually(async () => assert.deepEqual(await read(), { run: 1 }));
      await s.disturb();
      if (s.condition !== 'undisturbed') {
        await s.start('a');
        await eventually(async () => assert.deepEqual(await read(), { run: 2 }));
        s.end();
      }
      await s.expectJobs({});
    },
  },
  {
    row: '`getCompleted(start, end)`',
    counterpart: "`list({ state: 'completed', reverse: true, offset, limit })`",
    async script(s) {
      await s.configure(KEEP);
      // BullMQ orders the jobs that complete in one millisecond by their IDs.
      for (const value of ['a', 'b', 'c', 'd']) {
        await s.add(value);
        await (value === 'c' ? s.runDisturbed(value) : s.run(value));
      }
      await s.expectJobs({ dead: s.ifThrown('c') });
      const options = { state: 'completed', reverse: true, offset: 1, limit: 2 } as const;
      const page = await s.call(
        async (q) => (await q.getCompleted(1, 2)).map((job) => job.data),
        async (q) => (await collect(q.list(options))).map((job) => job.value),
      );
      assert.deepEqual(page, s.condition === 'throw' ? ['b', 'a'] : ['c', 'b']);
    },
  },
];
