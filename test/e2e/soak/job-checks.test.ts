import test from 'ava';
import type { QueueInfo } from '../../../lib/client/client.ts';
import { checkRate, checkRunCount, KeyRuns } from './checks/job-runs.ts';
import {
  checkDeadLetters,
  createValue,
  DeliveryOrder,
  type JobCounters,
  type JobPlan,
  JobTracker,
  WorkerProgress,
} from './checks/jobs.ts';

/** Returns a tracker with job 1, which has the ID 7 and adds to both counters. */
function setUp(plan: Partial<JobPlan> = {}, keepsAttempts = true) {
  const problems: string[] = [];
  const tracker = new JobTracker((problem) => problems.push(problem), keepsAttempts);
  const job = tracker.create({ bytes: 10, isInTxn: true, hasResult: true, ...plan });
  tracker.confirm(job, 7);
  const deliver = (fields: object = {}) => {
    const { signal } = new AbortController();
    const delivery = {
      id: 7,
      attempt: job.attemptMin,
      value: createValue(job),
      signal,
      ...fields,
    };
    tracker.start(delivery);
    return delivery;
  };
  const finish = (): void => tracker.stop(job, deliver(), true);
  const drain = (info: Partial<QueueInfo> = {}, counters: Partial<JobCounters> = {}): void => {
    const counts = { dead: 0, bytes: 0, published: 1, acknowledged: 1, ...info } as QueueInfo;
    tracker.checkDrained(counts, { published: 1, results: 1, ...counters });
  };
  return { problems, tracker, job, deliver, finish, drain };
}

type Scenario = (context: ReturnType<typeof setUp>) => unknown;

const drainedWith =
  (info: Partial<QueueInfo>, counters?: Partial<JobCounters>): Scenario =>
  ({ finish, drain }) => [finish(), drain(info, counters)];

const FAULTS: readonly (readonly [fault: string, problem: RegExp, scenario: Scenario])[] = [
  [
    'a lost job',
    /^job 1 with the ID 7 was lost$/,
    ({ drain }) => drain({ published: 0, acknowledged: 0 }, { published: 0, results: 0 }),
  ],
  ['a duplicated job', /two IDs 7 and 8/, ({ deliver }) => deliver({ id: 8 })],
  ['a repeated publish with a new ID', /two IDs/, ({ tracker, job }) => tracker.confirm(job, 8)],
  [
    'an altered job',
    /was altered/,
    ({ deliver }) => deliver({ value: { number: 1, padding: Buffer.alloc(10) } }),
  ],
  ['an invented job', /never published/, ({ deliver }) => deliver({ value: { number: 2 } })],
  [
    'reordered jobs',
    /^job 2 has the ID 6, but job 1 has the ID 7$/,
    ({ tracker, job }) => {
      const next = tracker.create({ bytes: 1 });
      tracker.confirm(next, 6);
      tracker.checkOrder([job, next]);
    },
  ],
  [
    'a delivery after a rejection',
    /was rejected/,
    ({ tracker, job, deliver }) => [tracker.abandon(job, 'rejected'), deliver()],
  ],
  [
    'a rejection after a delivery',
    /was rejected/,
    ({ tracker, job, deliver }) => [deliver(), tracker.abandon(job, 'rejected')],
  ],
  ['a job that runs twice at once', /two places/, ({ deliver }) => [deliver(), deliver()]],
  [
    'a failed attempt that is repeated',
    /^job 1 ran as attempt 1 after it had reached attempt 2$/,
    ({ tracker, job, deliver }) => {
      const delivery = deliver();
      tracker.stop(job, delivery, false);
      tracker.retry(job, delivery);
      deliver({ attempt: 1 });
    },
  ],
  [
    'an attempt that is lost without a failure',
    /^job 1 ran as attempt 2 after only 0 failures$/,
    ({ finish, deliver }) => [finish(), deliver({ attempt: 2 })],
  ],
  [
    'a job that returns after its acknowledgement',
    /returned after/,
    ({ tracker, job, finish, deliver }) => [finish(), tracker.acknowledge(job), deliver()],
  ],
  [
    'a second acknowledgement',
    /acknowledged twice/,
    ({ tracker, job }) => [tracker.acknowledge(job), tracker.acknowledge(job)],
  ],
  ['a repeated result', /acknowledgements, not 1/, drainedWith({}, { results: 2 })],
  ['a missing result', /acknowledgements, not 1/, drainedWith({}, { results: 0 })],
  ['a part of a transaction', /publishes, not 1/, drainedWith({}, { published: 0 })],
  ['leaked bytes', /has 3 bytes/, drainedWith({ bytes: 3 })],
  ['a dead letter', /has 1 dead/, drainedWith({ dead: 1 })],
  ['a wrong total of publishes', /has 2 published/, drainedWith({ published: 2 })],
  ['a wrong total of acknowledgements', /has 0 acknowledged/, drainedWith({ acknowledged: 0 })],
];

for (const [fault, problem, scenario] of FAULTS) {
  test(`the job tracker reports ${fault}`, (t) => {
    const context = setUp();
    scenario(context);
    t.is(context.problems.length, 1);
    t.regex(context.problems[0] ?? '', problem);
  });
}

test('the job tracker reports a job that arrives before its delay has passed', (t) => {
  const { problems, deliver } = setUp({ delayMs: 3_600_000 });
  deliver();
  t.regex(problems.join(), /^job 1 was delivered \d+ ms early$/);
});

test('the job tracker accepts a redelivery after an abort, and an unknown publish that is missing', (t) => {
  const { problems, tracker, deliver, finish, drain } = setUp();
  const first = new AbortController();
  deliver({ signal: first.signal });
  first.abort();
  finish();
  tracker.abandon(tracker.create({ bytes: 1 }), 'unknown');
  drain();
  t.deepEqual(problems, []);
});

test('the job tracker expects every delivery of an older cluster to use an attempt', (t) => {
  const { problems, finish, deliver } = setUp({}, false);
  finish();
  finish();
  deliver({ attempt: 2 });
  t.deepEqual(problems, ['job 1 ran as attempt 2 after it had reached attempt 3']);
});

test('the job tracker forgets finished jobs, but not one that is still due', (t) => {
  const { problems, tracker, job, deliver, drain } = setUp();
  const delivery = deliver();
  tracker.stop(job, delivery, false);
  for (let i = 0; i < 100_000; i++) tracker.stop(tracker.create({ bytes: 1 }), delivery, true);
  t.true(tracker.size <= 40_000);
  drain();
  t.deepEqual(problems, ['job 1 with the ID 7 was lost']);
});

test('the job tracker counts a confirmed job as waiting until its first delivery', (t) => {
  const { tracker, job, finish } = setUp();
  tracker.confirm(job, 7);
  t.is(tracker.waiting, 1);
  finish();
  finish();
  t.is(tracker.waiting, 0);
});

test('the progress check reports a worker that stays idle while jobs are published', (t) => {
  const progress = new WorkerProgress(2);
  t.is(progress.onBatch(), null);
  progress.onJob();
  t.is(progress.onBatch(), null);
  t.is(progress.onBatch(), 'the worker ran no job while 2 batches were published');
});

test('the order check reports a job that arrives late or for a second time', (t) => {
  const order = new DeliveryOrder();
  t.is(order.next({ id: 5, attempt: 1 }), null);
  t.regex(order.next({ id: 4, attempt: 1 }) ?? '', /after the ID 5/);
  t.regex(order.next({ id: 6, attempt: 2 }) ?? '', /attempt 2/);
});

test('the dead letter check reports a missing, repeated or altered letter', (t) => {
  const letter = { id: 1, value: 'a', attempts: 2, reason: 'a fails' };
  const expired = { ...letter, reason: 'the lease of the worker expired during the last attempt' };
  t.is(checkDeadLetters([{ ...letter, maxAttempts: 2 }], [letter], true), null);
  t.is(checkDeadLetters([expired], [letter], false), null);
  const changes = [{ value: 'b' }, { attempts: 3 }, { reason: '' }, expired];
  for (const letters of [[], [letter, letter], ...changes.map((c) => [{ ...letter, ...c }])]) {
    t.regex(checkDeadLetters(letters, [letter], true) ?? '', /^the dead letters are/);
  }
});

test('the key check reports overlapping runs, and an older value after a newer one', (t) => {
  const runs = new KeyRuns();
  const lease = new AbortController();
  const run = (value: number, key = 'a', { signal } = new AbortController()) => ({
    key,
    value,
    signal,
  });
  const [second, third] = [run(2), run(3)];
  t.is(runs.start(run(1, 'a', lease)), null);
  t.is(runs.start(run(1, 'b')), null);
  lease.abort();
  t.is(runs.start(second), null);
  t.is(runs.start(third), 'two runs of the key a overlap');
  runs.stop(second);
  runs.stop(third);
  t.is(runs.start(run(2)), 'value 2 of the key a ran after value 3');
});

test('the check of a repeating job reports more runs than ticks', (t) => {
  t.is(checkRunCount(13, 10_000, 1000), null);
  t.regex(checkRunCount(14, 10_000, 1000) ?? '', /ran 14 times in 10000 ms/);
});

test('the rate check reports a crash that slows other jobs', (t) => {
  t.is(checkRate(40, 35), null);
  t.regex(checkRate(40, 2) ?? '', /at 2.0 per second instead of 40.0/);
});
