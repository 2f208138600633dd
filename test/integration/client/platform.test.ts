import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { Client, type ClientOptions } from '../../../lib/client/client.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { loopClock } from '../../support/loop-clock.ts';
import { eventually } from '../../support/wait.ts';
import { expectError, start } from './client-fixture.ts';
import { type Behaviour, type FakeNode, fakeCluster, unusedEndpoint } from './fake-node.ts';

const SPEED = 10;
/** Lets the client's default timeouts pass in a tenth of the time. */
const FAST_CLOCK = loopClock(SPEED);

function connectFast(t: ExecutionContext, options: ClientOptions) {
  const [warnings, printed]: [string[], string[]] = [[], []];
  const warn = (message: string) => void warnings.push(message);
  const printError = (text: string) => void printed.push(text);
  const client = new Client(options, { ...SYSTEM_PLATFORM, clock: FAST_CLOCK, warn, printError });
  t.teardown(() => client.close());
  return { client, warnings, printed };
}

async function startFast(t: ExecutionContext, behaviour: Behaviour, options = {}) {
  const [node] = (await fakeCluster(1)) as [FakeNode];
  node.behaviour = behaviour;
  const { client, printed } = connectFast(t, {
    endpoints: [node.endpoint],
    silenceMs: 60_000,
    ...options,
  });
  t.teardown(() => node.close());
  await client.status({ timeoutMs: 600_000 });
  return { node, client, printed };
}

test.serial('a request under fake timers leaves the client working', async (t) => {
  const { client } = await start(t, 1);
  await client.put('before', 1);
  captureOutput(t, /^The MockTimers API is an experimental feature/);
  mock.timers.enable({ apis: ['setImmediate', 'setTimeout', 'setInterval', 'Date'] });
  const during = client.put('during', 1);
  mock.timers.reset();
  t.like(await during, { rev: 2 });
  t.like(await client.put('after', 1), { rev: 3 });
});

test('a worker, a watch and a stream of events say that they reach no node', async (t) => {
  const endpoint = await unusedEndpoint();
  const { client, warnings } = connectFast(t, { endpoints: [endpoint] });
  client.queue('emails').work(() => {});
  client.watch({ prefix: 'a' });
  client.events();
  await eventually(() => warnings.length >= 3);
  const subjects = warnings.map((line) => line.replace(/ has been failing.*/, '')).sort();
  t.deepEqual(subjects, ['a stream of events', 'a watch', 'the worker of the queue emails']);
  for (const line of warnings) t.true(line.includes(endpoint), line);
});

test('a cluster that answers but commits nothing is not reported as unreachable', async (t) => {
  const behaviour: Behaviour = ({ op }) => (op === 'status' ? undefined : 'silent');
  // The request that opens the session must outlast the put, which a busy host prolongs.
  const { client } = await startFast(t, behaviour, { timeoutMs: 600_000 });
  const error = await expectError(t, client.put('a', 1, { timeoutMs: 4000 }));
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
  t.regex(String(error?.message), /the cluster answers, but has not committed/);
});

test('update and cas end if other writes keep changing the key', async (t) => {
  const { node, client } = await startFast(t, ({ op, key }) => {
    if (op !== 'cas') return undefined;
    const current = key === 'list' ? [1] : node.store.rev;
    node.store.execute({ id: 0, op: 'put', key, value: current }, 1);
    return { ok: true, swapped: false, current, rev: node.store.rev };
  });
  const calls = [client.update('count', () => 1), client.cas('list', { value: [1] }, [2])];
  for (const error of await Promise.all(calls.map((call) => expectError(t, call)))) {
    t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
    t.regex(String(error?.message), /within 5000 ms, because other writes kept changing the key/);
  }
});

test('update succeeds although the key is rewritten with its value during every change', async (t) => {
  const { nodes, client } = await start(t, 1);
  const rewrite = () => nodes[0]?.store.execute({ id: 0, op: 'put', key: 'a', value: [1] }, 1);
  rewrite();
  const updated = await client.update<number[]>('a', (list = []) => {
    rewrite();
    list.push(2);
    return list;
  });
  t.deepEqual(updated, [1, 2]);
  t.like(await client.get('a'), { value: [1, 2] });
});

test('one timeout covers all pages of queues and retryDead', async (t) => {
  const { client } = await startFast(t, ({ op }) => {
    if (op === 'queue.retry') return { ok: true, retried: 1, next: 1 };
    return op === 'queue.list' ? { ok: true, queues: [{ queue: 'q' }], more: true } : undefined;
  });
  const options = { timeoutMs: 5000 };
  const [listed, retried] = await Promise.all([
    expectError(t, client.queues(options)),
    expectError(t, client.queue('q').retryDead(undefined, options)),
  ]);
  t.is(listed?.code, 'TIMEOUT');
  t.like(retried, { code: 'TIMEOUT', outcome: 'unknown' });
  t.regex(String(retried?.message), /it had retried \d+ jobs before that/);
});

/** Returns a job whose settlement gets no reply until after its timeout, and then gets `reply`. */
async function takeJob(t: ExecutionContext, session: boolean, reply: Record<string, unknown>) {
  const takes = [{ ok: true, claim: 1, jobs: [{ id: 1, attempt: 1, value: 'job' }] }];
  const attempts: unknown[] = [];
  const { client, printed } = await startFast(
    t,
    ({ op, seq }) => {
      if (op === 'queue.info') return { ok: true };
      if (op === 'queue.take') return takes.shift() ?? 'silent';
      if (op.startsWith('lease.')) return { ok: true, lease: 1, ttl: 600_000 };
      if (op !== 'txn' && op !== 'queue.release') return undefined;
      return attempts.push(seq) === 1 ? 'silent' : reply;
    },
    { session },
  );
  const { value: job } = await client.queue('q').jobs({ ttlMs: 600_000 }).next();
  return { job: job as NonNullable<typeof job>, attempts, printed };
}

const STEPS = [{ op: 'put', key: 'shipped', value: true }] as const;
const JOB_LOST = { ok: false, code: 'JOB_LOST', outcome: 'rejected', message: 'lost' };

test('an ack with steps keeps its sequence number, and so learns that it had no effect', async (t) => {
  const { job, attempts } = await takeJob(t, true, JOB_LOST);
  const then = STEPS;
  t.like(await expectError(t, job.ack({ then })), { code: 'JOB_LOST', outcome: 'rejected' });
  t.deepEqual(attempts, [attempts[0], attempts[0]]);
  t.is(typeof attempts[0], 'number');
});

test('without a session, a settlement that may not have happened has an unknown outcome', async (t) => {
  const [acked, failed] = await Promise.all([
    takeJob(t, false, JOB_LOST),
    takeJob(t, false, { ok: true, lost: [1] }),
  ]);
  const then = STEPS;
  const calls = [acked.job.ack({ then }), failed.job.fail()];
  for (const error of await Promise.all(calls.map((call) => expectError(t, call))))
    t.like(error, { code: 'JOB_LOST', outcome: 'unknown' });
  t.regex(String(failed.printed[0]), /^raftmq: job 1 of the queue q failed on attempt 1: /);
});
