import test, { type ExecutionContext } from 'ava';
import { Client } from '../../../lib/client/client.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { shortTimerClock } from '../../support/short-timer-clock.ts';
import { eventually } from '../../support/wait.ts';
import { collect, outcomeOf, untilCounts } from './queue-fixture.ts';
import { checkBacklogDrains } from './space-drain.ts';

const LARGE = 'x'.repeat(5000);
// biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
const GROWING = { then: [{ op: 'put', key: 'result', value: LARGE }] } as const;
/** The error that the node logs, and the warning of a worker whose acknowledgement lacks space. */
const LACK_OF_SPACE = /at the limit that the quota|are waiting for space, .*?: txn: /;

/** Starts a node whose quota is exactly full, with a queue whose jobs have two attempts. */
async function startFull(t: ExecutionContext, values: readonly unknown[]) {
  const { warnings } = captureOutput(t, LACK_OF_SPACE);
  const settings = { 'db.quotaBytes': 20_000 };
  const cluster = await testCluster({ size: 1, settings });
  t.teardown(() => cluster.close());
  const { client } = cluster;
  const queue = client.queue('q');
  await queue.configure({ maxAttempts: 2 });
  const ids: number[] = [];
  for (const value of values) ids.push((await queue.publish(value)).id);
  const fill = (bytes: number) => outcomeOf(client.put('ballast', 'x'.repeat(bytes)));
  const { bytes } = await queue.info();
  const free = 20_000 - 91 - bytes - 22 * values.length - 'ballast'.length - 3;
  t.deepEqual([await fill(free), await fill(free + 1)], ['ok', 'NO_SPACE rejected']);
  const endpoint = (await client.members()).members[0]?.client as string;
  return { queue, endpoint, firstId: Number(ids[0]), warnings };
}

test.serial(
  'a job that fails at the quota becomes a dead letter with a short reason',
  async (t) => {
    const { queue } = await startFull(t, [1]);
    await queue.configure({ maxAttempts: 1 });
    await using _ = queue.work(() => Promise.reject(new Error('é'.repeat(500))), { onError() {} });
    await untilCounts(queue, { dead: 1 });
    t.like(await collect(queue.deadLetters()), [{ reason: 'é'.repeat(32) }]);
  },
);

test.serial('a backlog at the quota drains, although its handler writes', async (t) => {
  const { printed } = captureOutput(t, LACK_OF_SPACE);
  const cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': 50_000 } });
  t.teardown(() => cluster.close());
  await checkBacklogDrains(t, cluster.client, 2000);
  t.regex(String(printed[0]), /^raftmq node 1 error: .* the quota of 48\.8 KiB/);
});

test.serial('a job that lacks space lets the jobs behind it free that space', async (t) => {
  const { queue } = await startFull(t, ['grows', LARGE, LARGE]);
  await using _ = queue.work((job) => {
    t.is(job.attempt, 1);
    return job.ack(job.value === 'grows' ? GROWING : {});
  });
  t.like(await untilCounts(queue, { acknowledged: 3 }), { dead: 0 });
});

test.serial('a worker warns once and pauses', async (t) => {
  const { queue, warnings } = await startFull(t, [1]);
  const startsMs: number[] = [];
  const worker = queue.work((job) => {
    t.is(job.attempt, 1);
    startsMs.push(performance.now());
    return job.ack(GROWING);
  });
  await eventually(() => startsMs.length > 4);
  await worker.close();
  // The take that is already in flight when a job fails cannot be delayed.
  t.true(Number(startsMs[4]) - Number(startsMs[0]) > 400, startsMs.join());
  const { ready, delayed, dead } = await queue.info();
  t.deepEqual([ready + delayed, dead], [1, 0]);
  t.is(warnings.length, 1);
  t.regex(String(warnings[0]), /queue q are waiting for space, which uses no attempts: .*quota/);
});

test.serial('closing a client returns a job that lacks space with its attempt', async (t) => {
  const { queue, endpoint, firstId } = await startFull(t, [1]);
  // The deadlines of `close` never pass, so it waits for the job to return however busy the host is.
  const clock = shortTimerClock(500);
  const other = new Client({ endpoints: [endpoint] }, { ...SYSTEM_PLATFORM, clock });
  const consume = async (): Promise<void> => {
    for await (const job of other.queue('q').jobs()) await job.ack(GROWING);
  };
  await t.throwsAsync(consume(), { code: 'NO_SPACE' });
  await other.close({ waitMs: 0 });
  t.like(await untilCounts(queue, { running: 0 }), { ready: 1, dead: 0 });
  t.like(await queue.get(firstId), { attempts: 0 });
});

test.serial('a job with one attempt that lacks space runs once', async (t) => {
  const { queue } = await startFull(t, [1]);
  await queue.configure({ maxAttempts: 1 });
  let calls = 0;
  await using _ = queue.work((job) => ++calls && job.ack(GROWING), { onError: () => {} });
  await eventually(async () => calls > 1 || (await queue.info()).dead === 1);
  t.is(calls, 1);
  t.regex(String((await collect(queue.deadLetters()))[0]?.reason), /NO_SPACE|quota/);
});
