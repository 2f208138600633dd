import assert from 'node:assert/strict';
import { HOUR_MS, type Scenario } from '../scenario.ts';

export const LIMITS: readonly Scenario[] = [
  {
    row: '`limiter: { max, duration }`',
    counterpart:
      '[`configure({ rateLimit: { count, periodMs } })`](queues.md#rate-and-concurrency-limits), for all workers. Retries and repeated deliveries count',
    concurrency: 20,
    limiter: { max: 3, duration: HOUR_MS },
    async script(s) {
      await s.configure({ rateLimit: { count: 3, periodMs: HOUR_MS } });
      await s.add('a', { attempts: 2 }, { maxAttempts: 2 });
      await s.runDisturbed('a');
      for (const value of s.ifThrown('a')) await s.run(value);
      await s.expectJobs({});
      const ready = ['b', 'c', 'd'];
      for (const value of ready) await s.add(value);
      // The second delivery of the first job has used a part of the limit.
      for (const value of ready.splice(0, s.condition === 'undisturbed' ? 2 : 1))
        await s.run(value);
      await s.expectJobs({ ready });
    },
  },
  {
    row: '`setGlobalRateLimit(max, duration)`',
    counterpart: 'The same setting',
    concurrency: 20,
    async script(s) {
      await s.call(
        (q) => q.setGlobalRateLimit(1, HOUR_MS),
        (q) => q.configure({ rateLimit: { count: 1, periodMs: HOUR_MS } }),
      );
      for (const value of ['a', 'b']) await s.add(value);
      await s.start('a');
      await s.expectJobs({ running: ['a'], ready: ['b'] });
      await s.disturb();
      s.startWorker();
      await s.expectJobs({ ready: s.isInterrupted ? ['a', 'b'] : ['b'], dead: s.ifThrown('a') });
    },
  },
  {
    row: '`setGlobalConcurrency(n)`',
    counterpart: '`configure({ maxRunning })`',
    concurrency: 20,
    async script(s) {
      await s.call(
        (q) => q.setGlobalConcurrency(1),
        (q) => q.configure({ maxRunning: 1 }),
      );
      for (const value of ['a', 'b']) await s.add(value);
      await s.start('a');
      await s.expectJobs({ running: ['a'], ready: ['b'] });
      await s.disturbAndRecover();
      assert.equal((await s.run('b')).delivery, 1);
      await s.expectJobs({ dead: s.ifThrown('a') });
    },
  },
];
