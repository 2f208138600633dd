import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import type { Job } from '../../../lib/client/client.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { collect, createGate, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { fileContext } from '../../support/file-context.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster } from '../support/cluster.ts';
import { jobValues, Ledger } from './ledger.ts';

const WORKER = fileURLToPath(new URL('./worker-process.js', import.meta.url));
const TTL_MS = 3000;

/** One cluster for all tests, which mostly wait for leases and therefore run concurrently. */
const settings = { raft: { election: [1500, 3000] } };
const started = processCluster(fileContext(), { nodes: 3, settings });

async function setUp(t: ExecutionContext, queue: string) {
  const cluster = await started;
  await cluster.leader();
  const endpoints = cluster.addresses.map(({ client }) => client);
  const client = cluster.connect({ endpoints, timeoutMs: 30_000 });
  const startWorker = () =>
    startProcess(t, process.execPath, [WORKER, `${endpoints[0]}`, queue, `${TTL_MS}`]);
  return { client, ledger: new Ledger(client, queue), startWorker };
}

test('jobs that run for three times their lease run once', async (t) => {
  const { ledger } = await setUp(t, 'slow');
  await ledger.publishAll(jobValues('slow', 3));
  const attempts: number[] = [];
  const handler = async (job: Job<string>) => {
    attempts.push(job.attempt);
    await sleep(3 * TTL_MS, null, { signal: job.signal });
    ledger.finish(job);
  };
  const workers = [2, 2].map((concurrency) =>
    ledger.queue.work(handler, { concurrency, ttlMs: TTL_MS }),
  );
  await ledger.untilDrained();
  await Promise.all(workers.map((worker) => worker.close()));
  t.deepEqual(attempts, [1, 1, 1]);
  await ledger.verify(t);
});

test('the job of a blocked worker moves, and its late ack is rejected', async (t) => {
  const { client, ledger, startWorker } = await setUp(t, 'blocked');
  await ledger.publish('block');
  const blocked = startWorker();
  await blocked.waitForStdout('blocking');
  for await (const job of ledger.queue.jobs()) {
    t.is(job.attempt, 1);
    blocked.child.stdin.write('\n');
    t.is(await blocked.waitForStdout('resumed'), 'resumed: aborted true, ack JOB_LOST rejected');
    t.false((await client.get('result')).found);
    ledger.finish(job);
    await job.ack();
    break;
  }
  // The worker that was blocked continues with a new lease.
  await ledger.publish('next');
  const [, id] = (await blocked.waitForStdout(/^finished \d+ next$/)).split(' ');
  ledger.finish({ id: Number(id), value: 'next' });
  await ledger.verify(t);
});

test('a job that throws and one that kills its worker become the only dead letters', async (t) => {
  const { ledger, startWorker } = await setUp(t, 'poison');
  await ledger.queue.configure({ maxAttempts: 3, backoffMs: 10 });
  await ledger.publishAll([...jobValues('before', 2), 'kill', 'throw', ...jobValues('after', 20)]);
  const recordOutput = async (worker: ReturnType<typeof startWorker>) => {
    for (const [, id, value = ''] of (await worker.finish()).lines.map((line) => line.split(' '))) {
      ledger.finish({ id: Number(id), value });
    }
  };
  let [survivor, crashes] = [startWorker(), 0];
  for (; ; survivor = startWorker(), crashes += 1) {
    const { child } = survivor;
    await eventually(
      async () => child.signalCode !== null || (await ledger.queue.info()).crashed > 0,
    );
    if (child.signalCode === null) break;
    await recordOutput(survivor);
  }
  // The crashes that other suspects have shared do not all count against the job.
  t.true(crashes >= 5 && crashes <= 7, `${crashes} crashes`);
  await untilCounts(ledger.queue, { dead: 2, acknowledged: 22 });
  t.true(survivor.signal('SIGKILL'));
  await recordOutput(survivor);
  t.like(await collect(ledger.queue.deadLetters()), [
    { value: 'kill', crashes },
    { value: 'throw', attempts: 3 },
  ]);
  await ledger.verify(t);
});

test('closing workers more than maxAttempts times strands no job and costs no attempt', async (t) => {
  const { ledger } = await setUp(t, 'deployment');
  await ledger.queue.configure({ maxAttempts: 1 });
  for (let round = 0; round < 4; round += 1) {
    const gate = createGate();
    const running: Job<string>[] = [];
    const handler = async (job: Job<string>) => {
      running.push(job);
      await gate.opened;
      ledger.finish(job);
    };
    await ledger.publish(`long/${round}`);
    // The free slots keep a take waiting, which gets the jobs that arrive after the close.
    const worker = ledger.queue.work(handler, { concurrency: 100, ttlMs: 600_000 });
    await eventually(() => running.length > 0);
    const closed = worker.close();
    await ledger.publishAll(jobValues(`late/${round}`, 3));
    await untilCounts(ledger.queue, { ready: 3, running: running.length });
    gate.open();
    await closed;
    t.true(running.every(({ attempt }) => attempt === 1));
    t.like(await ledger.queue.info(), { ready: 3, running: 0, dead: 0 });
  }
  t.like(await ledger.verify(t), [{ attempt: 1 }, { attempt: 1 }, { attempt: 1 }]);
});
