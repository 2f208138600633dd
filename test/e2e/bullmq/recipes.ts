/** Runs the recipes of docs/queues.md as they are printed, under the conditions of the tables. */
import assert from 'node:assert/strict';
import { trace } from '@opentelemetry/api';
import { collect } from '../../integration/queues/queue-fixture.ts';
import { eventually } from '../../support/wait.ts';
import { importTracing } from '../manual/compile-recipes.ts';
import { HOUR_MS, type Scenario } from './scenario.ts';

const { publishTraced, runTraced } = await importTracing();

/** The `row` of each scenario names the functions of its recipe. They run only on raftmq. */
export const RECIPES: readonly Scenario[] = [
  {
    row: 'setReportTime, findNextReport, cancelReports',
    queue: 'reports',
    async script(s) {
      const [ada, grace] = [{ customer: 'ada' }, { customer: 'grace' }];
      const hour = (new Date().getUTCHours() + 12) % 24;
      // The recipe's own ticks are a day apart, so a short interval starts the run.
      await s.add(ada, {}, { key: 'ada', repeat: { everyMs: 200 } });
      await s.start(ada);
      assert.equal(await s.recipes.findNextReport('ada'), undefined);
      for (const { customer } of [ada, grace]) await s.recipes.setReportTime(customer, hour, 'UTC');
      await s.disturbAndRecover();
      const next = await eventually(async () => {
        // A tick of the old schedule may have become due before the change.
        if (s.hasNewRun) await s.run(ada);
        return (await s.recipes.findNextReport('ada')) ?? false;
      });
      assert.equal(new Date(next).getUTCHours(), hour);
      await s.recipes.cancelReports('ada');
      await s.expectJobs({ delayed: [grace], dead: s.ifThrown(ada) });
    },
  },
  {
    row: 'listSchedules',
    async script(s) {
      const list = async () => {
        const schedules = await collect<{ key: string }>(s.recipes.listSchedules(s.queue));
        return schedules.map(({ key }) => key).sort();
      };
      await s.add('a', {}, { key: 'a', repeat: { everyMs: 200 } });
      await s.add('b', {}, { key: 'b', repeat: { everyMs: HOUR_MS } });
      await s.start('a');
      assert.deepEqual(await list(), ['a', 'b']);
      await s.disturb();
      assert.deepEqual(await list(), ['a', 'b']);
      await s.start('a');
      await s.expectJobs({ running: ['a'], delayed: ['b'], dead: s.ifThrown('a') });
      assert.deepEqual(await list(), ['a', 'b']);
    },
  },
  {
    row: 'runNow',
    async script(s) {
      await s.add('a', {}, { key: 'a', repeat: { everyMs: HOUR_MS } });
      const findTick = async () => (await s.queue.get({ key: 'a' }))?.tickAt;
      const tickAt = Number(await findTick());
      await s.recipes.runNow(s.queue, 'a');
      await s.start('a');
      await s.recipes.runNow(s.queue, 'a');
      await s.disturbAndRecover();
      await s.expectJobs({ delayed: ['a'], dead: s.ifThrown('a') });
      await s.recipes.runNow(s.queue, 'a');
      await s.run('a');
      await s.expectJobs({ delayed: ['a'], dead: s.ifThrown('a') });
      assert.equal(await findTick(), tickAt);
    },
  },
  {
    row: 'runSteps',
    settings: { maxAttempts: 2, backoffMs: 0 },
    raftmq: (job, work, _client, _queue, { runSteps }) =>
      runSteps(job, { invoice: () => work('invoice'), email: () => work('email') }),
    async script(s) {
      const id = await s.add('a');
      await s.run('invoice');
      await s.runDisturbed('email');
      for (const step of s.ifThrown('email')) await s.run(step);
      await s.expectJobs({});
      assert.deepEqual((await s.client.prefix(`steps/${id}/`)).entries, []);
    },
  },
  {
    row: 'publishTraced, runTraced',
    settings: { maxAttempts: 2, backoffMs: 0 },
    raftmq: (job, work, client, queue) =>
      runTraced(client.queue(queue), job, () => work(trace.getActiveSpan()?.spanContext().traceId)),
    async script(s) {
      const traceId = await trace.getTracer('test').startActiveSpan('request', async (span) => {
        assert.ok(span.isRecording(), 'the SDK must be registered');
        await publishTraced(s.queue, { to: 'ada' });
        return span.spanContext().traceId;
      });
      await s.runDisturbed(traceId);
      for (const value of s.ifThrown(traceId)) await s.run(value);
      await s.expectJobs({});
    },
  },
];
