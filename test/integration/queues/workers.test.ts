import { once } from 'node:events';
import test from 'ava';
import { from, lastValueFrom, mergeMap, take, toArray } from 'rxjs';
import type { Client, Job } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { shortTimerClock } from '../../support/short-timer-clock.ts';
import { eventually } from '../../support/wait.ts';
import {
  collect,
  createGate,
  outcomeOf,
  range,
  recordMessages,
  takeAll,
  untilCounts,
} from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queues. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

const HOUR_MS = 3_600_000;
const LOST = 'JOB_LOST rejected';

/** Returns a queue with the jobs from 0 to `count - 1`. */
async function fill(name: string, count: number, owner = client) {
  const queue = owner.queue<number>(name);
  await Promise.all(range(count).map((n) => queue.publish(n)));
  return queue;
}

async function next<Value>(jobs: AsyncIterator<Job<Value>>): Promise<Job<Value>> {
  return (await jobs.next()).value;
}

async function takeAttempts(queue: string): Promise<[value: unknown, attempt: number][]> {
  return (await takeAll(client, queue)).map(({ value, attempt }) => [value, attempt]);
}

test('a worker runs as many jobs at once as its concurrency allows', async (t) => {
  const queue = await fill('concurrency', 30);
  const gate = createGate();
  const started: number[] = [];
  let [running, runningMax] = [0, 0];
  const handler = async ({ value }: Job<number>) => {
    started.push(value);
    running += 1;
    runningMax = Math.max(runningMax, running);
    await gate.opened;
    await client.get('any');
    running -= 1;
  };
  const worker = queue.work(handler, { concurrency: 4 });
  await eventually(() => started.length >= 4);
  t.like(await queue.info(), { ready: 26, running: 4 });
  gate.open();
  await untilCounts(queue, { acknowledged: 30, bytes: 0 });
  await worker.close();
  t.deepEqual([started, runningMax], [range(30), 4]);
});

test('a job that times out is aborted and retried, and frees its slot', async (t) => {
  const queue = await fill('timeout', 2);
  await queue.configure({ maxAttempts: 2, backoffMs: 0 });
  const stuck: Job[] = [];
  const { messages, onError } = recordMessages();
  const worker = queue.work((job) => job.value === 0 && new Promise(() => stuck.push(job)), {
    timeoutMs: 20,
    onError,
  });
  await untilCounts(queue, { dead: 1, acknowledged: 1 });
  await worker.close();
  t.deepEqual(
    stuck.map(({ attempt, signal }) => `${attempt} ${signal.reason.code}`),
    ['1 TIMEOUT', '2 TIMEOUT'],
  );
  t.is(await outcomeOf((stuck[0] as Job).ack()), LOST);
  t.regex(`${(await collect(queue.deadLetters()))[0]?.reason}`, /timed out after 20 ms/);
  t.is(messages.filter((message) => message.includes('timed out after 20 ms')).length, 2);
});

test('a job that throws waits for the backoff, and retry can override that', async (t) => {
  const queue = await fill('backoff', 2);
  await queue.configure({ backoffMs: HOUR_MS });
  const runs: string[] = [];
  const { messages, onError } = recordMessages();
  const handler = async ({ value, attempt, retry }: Job<number>) => {
    runs.push(`${value}/${attempt}`);
    if (value === 0) throw new Error('not now');
    if (attempt < 3) await retry({ delayMs: attempt - 1 });
  };
  const worker = queue.work(handler, { onError });
  await untilCounts(queue, { delayed: 1, acknowledged: 1 });
  await worker.close();
  t.deepEqual(runs, ['0/1', '1/1', '1/2', '1/3']);
  t.deepEqual(messages, ['not now']);
});

test('whatever a handler throws becomes the reason of the dead letter', async (t) => {
  const hostile = Object.defineProperty({}, 'message', { get: () => JSON.parse('') });
  const cases: [thrown: unknown, reason: RegExp][] = [
    [new Error('no such user'), /^no such user$/],
    ['text', /^text$/],
    [undefined, /^undefined$/],
    [new Error('€'.repeat(2000)), /^€{288}$/],
    [new Error('half \ud83d'), /^half \ufffd$/],
    [new RangeError(), /RangeError/],
    [new AggregateError([new Error('connection refused')]), /connection refused/],
    [{ status: 503 }, /503/],
    [hostile, /cannot be described/],
  ];
  const queue = await fill('reasons', cases.length);
  await queue.configure({ maxAttempts: 1 });
  const { messages, onError } = recordMessages();
  const handler = ({ value }: Job<number>) => Promise.reject(cases[value]?.[0]);
  const worker = queue.work(handler, { concurrency: 9, onError });
  await untilCounts(queue, { dead: cases.length });
  await worker.close();
  for (const { value, reason } of await collect(queue.deadLetters())) {
    t.regex(reason, cases[value]?.[1] as RegExp);
  }
  t.is(messages.length, cases.length);
});

test('a handler may acknowledge with steps, awaited or not, and throw afterwards', async (t) => {
  const queue = await fill('steps', 3);
  const { messages, onError } = recordMessages();
  const handler = async ({ value, ack }: Job<number>) => {
    const then = [
      { op: 'increment', key: 'steps/count' },
      { op: 'queue.publish', queue: 'steps/next', values: [value] },
    ] as const;
    const acknowledged = ack({ then });
    if (value > 0) await acknowledged;
    if (value > 1) throw new Error('too late to matter');
  };
  const worker = queue.work(handler, { onError });
  await untilCounts(queue, { acknowledged: 3, delayed: 0 });
  await worker.close();
  t.is((await client.get('steps/count')).value, 3);
  t.like(await client.queue('steps/next').info(), { ready: 3 });
  t.deepEqual(messages, ['too late to matter']);
});

test('a job whose steps fail is still running, and can be settled again', async (t) => {
  const queue = await fill('failed-step', 1);
  await client.queue('failed-step/next').configure({ maxBytes: 1 });
  await client.put('failed-step/text', 'not a number');
  await using jobs = queue.jobs();
  const job = await next(jobs);
  const steps = [
    [{ op: 'queue.publish', queue: 'failed-step/next', values: ['large'] }, 'QUEUE_FULL'],
    [{ op: 'increment', key: 'failed-step/text' }, 'BAD_REQUEST'],
    [{ op: 'put', key: 'failed-step/key', value: 1, lease: 2 ** 40 }, 'LEASE_EXPIRED'],
    [{ op: 'nothing' }, 'BAD_REQUEST'],
  ] as const;
  for (const [step, code] of steps) {
    const then = [step as never];
    await t.throwsAsync(job.ack({ then }), { code });
  }
  t.like(await queue.info(), { running: 1 });
  t.false(job.signal.aborted);
  await job.ack();
  t.like(await queue.info(), { running: 0, acknowledged: 1 });
});

test('only the first settlement of a job counts', async (t) => {
  const queue = await fill('twice', 1);
  await using jobs = queue.jobs();
  const job = await next(jobs);
  const then = [{ op: 'put', key: 'twice/key', value: 1 }] as const;
  const calls = [job.ack(), job.fail('no'), job.ack({ then })];
  t.deepEqual(await Promise.all(calls.map(outcomeOf)), ['ok', LOST, LOST]);
  t.is(await outcomeOf(job.retry()), LOST);
  t.like(await queue.info(), { acknowledged: 1, dead: 0, delayed: 0 });
  t.false((await client.get('twice/key')).found);
});

test('deleting a queue loses its running jobs, and its workers continue', async (t) => {
  const queue = await fill('deleted', 2);
  await using jobs = queue.jobs({ concurrency: 2 });
  const [first, second] = [await next(jobs), await next(jobs)];
  await queue.delete();
  const then = [{ op: 'put', key: 'deleted/key', value: 1 }] as const;
  t.deepEqual([await outcomeOf(first.ack()), await outcomeOf(second.ack({ then }))], [LOST, LOST]);
  t.true(first.signal.aborted);
  t.false((await client.get('deleted/key')).found);
  await queue.publish(7);
  t.is((await next(jobs)).value, 7);
});

test('close waits for the running job, and may be called twice', async (t) => {
  const queue = await fill('close', 1);
  const gate = createGate();
  const started: Job[] = [];
  const worker = queue.work((job) => started.push(job) && gate.opened, { concurrency: 2 });
  await eventually(() => started.length > 0);
  let isClosed = false;
  const closed = Promise.race([worker.close(), worker.close()]).then(() => {
    isClosed = true;
  });
  await queue.publish(1);
  await untilCounts(queue, { ready: 1, running: 1 });
  t.deepEqual([isClosed, started[0]?.signal.aborted, worker.signal.aborted], [false, false, true]);
  gate.open();
  await closed;
  t.like(await queue.info(), { acknowledged: 1 });
  await worker.close();
  t.deepEqual([started.length, await takeAttempts('close')], [1, [[1, 1]]]);
});

test('a handler that closes its worker returns the other jobs of its take unused', async (t) => {
  const queue = await fill('self-close', 3);
  const worker = queue.work((): void => void worker.close(), { concurrency: 3 });
  await once(worker.signal, 'abort');
  await worker.close();
  t.deepEqual(await takeAttempts('self-close'), [
    [1, 1],
    [2, 1],
  ]);
});

test('closing the client with waitMs 0 aborts a running job, which returns at once', async (t) => {
  // The deadlines of `close` never pass, so it waits for the job to return however busy the host is.
  const owner = cluster.client({}, shortTimerClock(500));
  const queue = await fill('client-close', 1, owner);
  const started: Job[] = [];
  const worker = queue.work((job) => started.push(job) && once(job.signal, 'abort'));
  await eventually(() => started.length > 0);
  await owner.close({ waitMs: 0 });
  await worker.close();
  t.is(started[0]?.signal.reason.code, 'CLOSED');
  t.deepEqual(await takeAttempts('client-close'), [[0, 1]]);
});

test('jobs yields nothing while concurrency jobs are unsettled', async (t) => {
  const queue = await fill('backpressure', 5);
  await using jobs = queue.jobs({ concurrency: 2 });
  const [first] = [await next(jobs), await next(jobs)];
  const third = next(jobs);
  t.like(await Promise.race([third, queue.info()]), { ready: 3, running: 2 });
  await first.ack();
  t.is((await third).value, 2);
  t.like(await queue.info(), { ready: 2, running: 2 });
});

test('break returns the jobs that were not yielded, and keeps the one that was', async (t) => {
  const queue = await fill('break', 3);
  const yielded: Job[] = [];
  for await (const job of queue.jobs({ concurrency: 3 })) if (yielded.push(job)) break;
  await untilCounts(queue, { ready: 2, running: 1 });
  await yielded[0]?.ack();
  t.deepEqual(await takeAttempts('break'), [
    [1, 1],
    [2, 1],
  ]);
});

test('a signal ends a stream of jobs that is waiting', async (t) => {
  const queue = await fill('signal', 1);
  t.deepEqual(await collect(queue.jobs({ signal: AbortSignal.abort() })), []);
  const controller = new AbortController();
  for await (const job of queue.jobs({ signal: controller.signal })) {
    t.is(job.attempt, 1);
    void job.ack().then(() => controller.abort());
  }
  await queue.publish(1);
  await untilCounts(queue, { ready: 1, acknowledged: 1 });
});

test('RxJS from() consumes jobs', async (t) => {
  const queue = await fill('rxjs', 6);
  const acknowledge = (job: Job<number>) => job.ack().then(() => job.value);
  const values = from(queue.jobs({ concurrency: 3 })).pipe(mergeMap(acknowledge), take(6));
  t.deepEqual((await lastValueFrom(values.pipe(toArray()))).sort(), range(6));
});

test('unsubscribing from an idle stream of jobs strands no job', async (t) => {
  const queue = client.queue<number>('unsubscribe');
  const acknowledge = (job: Job<number>) => job.ack();
  const done = lastValueFrom(from(queue.jobs()).pipe(mergeMap(acknowledge), take(1)));
  await queue.publish(0);
  await done;
  await queue.publish(1);
  await untilCounts(queue, { acknowledged: 1 });
  const attempts: number[] = [];
  const worker = queue.work(({ attempt }) => void attempts.push(attempt));
  await eventually(() => attempts.length > 0, undefined, 8000);
  await worker.close();
  t.deepEqual(attempts, [1]);
});
