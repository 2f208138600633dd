import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import type { Queue, WorkOptions } from '../../../lib/client/client.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { collect, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

const PROGRAM = fileURLToPath(new URL('./crashing-process.js', import.meta.url));
const HOUR_MS = 3_600_000;
const DEADLINE_MS = 600_000;

/** Each test has its own cluster, because a new suspect in any queue prolongs the life of the others. */
async function setUp(t: ExecutionContext, options: WorkOptions) {
  t.timeout(DEADLINE_MS);
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client({ timeoutMs: 30_000 });
  const [main, other] = [client.queue<string>('main'), client.queue<string>('other')];
  for (const queue of [main, other]) await queue.configure({ backoffMs: 10 });
  const endpoint = `${cluster.config.nodes[0]?.client}`;
  const argv = [PROGRAM, endpoint, JSON.stringify({ ttlMs: 3000, ...options }), 'main', 'other'];
  const start = () => startProcess(t, process.execPath, argv);
  /** Restarts the process after each crash until `isDone`, and returns the results of all runs. */
  const supervise = async (isDone: () => Promise<boolean>) => {
    const runs = [];
    for (let isOver = false; !isOver;) {
      const worker = start();
      const check = async (): Promise<boolean> => {
        isOver = await isDone();
        return isOver || worker.child.signalCode !== null;
      };
      await eventually(check, undefined, DEADLINE_MS);
      worker.signal('SIGTERM');
      runs.push(await worker.finish());
    }
    return runs;
  };
  return { main, other, start, supervise };
}

function publish(queue: Queue<string>, kind: string, count: number, ms: number) {
  return Promise.all(range(count).map((n) => queue.publish(`${kind}/${n}/${ms}`)));
}

async function isDrained(...queues: Queue<string>[]): Promise<boolean> {
  const infos = await Promise.all(queues.map((queue) => queue.info()));
  return infos.every(({ ready, running, delayed }) => ready + running + delayed === 0);
}

test('a poison job dies, and the short and long jobs of its process all succeed', async (t) => {
  const { main, other, supervise } = await setUp(t, { concurrency: 8 });
  for (const queue of [main, other]) await publish(queue, 'sound', 2, 5000);
  await publish(main, 'poison', 1, 200);
  for (const queue of [main, other]) await publish(queue, 'sound', 20, 10);
  const runs = await supervise(() => isDrained(main, other));
  t.log(`${runs.length - 1} crashes`);
  t.like(await main.info(), { acknowledged: 22, dead: 1, crashed: 1, suspects: 0 });
  t.like(await other.info(), { acknowledged: 22, dead: 0, suspects: 0 });
  const [dead] = await collect(main.deadLetters());
  t.is(dead?.value, 'poison/0/200');
  t.regex(`${dead?.reason}`, /its worker crashed \d+ times/);
  // The log of the last crash names the job.
  t.regex(`${runs.at(-2)?.stderr}`, new RegExp(`job ${dead?.id} of the queue main, .* crashed`));
});

test('six poison jobs die, and a long job in another queue survives them', async (t) => {
  const { main, other, supervise } = await setUp(t, { concurrency: 2 });
  await publish(other, 'sound', 1, 5000);
  await publish(main, 'poison', 6, 200);
  const runs = await supervise(() => isDrained(main, other));
  t.log(`${runs.length - 1} crashes`);
  t.like(await main.info(), { dead: 6, crashed: 6 });
  t.like(await other.info(), { acknowledged: 1, dead: 0 });
});

test('with prefetch, a poison job makes no other job a suspect', async (t) => {
  const { main, supervise } = await setUp(t, { prefetch: 32 });
  await publish(main, 'poison', 1, 0);
  await publish(main, 'sound', 40, 0);
  const runs = await supervise(() => isDrained(main));
  t.like(await collect(main.deadLetters()), [{ value: 'poison/0/0', crashes: 5 }]);
  t.like(await main.info(), { acknowledged: 40, dead: 1 });
  const suspects = runs.flatMap(({ stderr }) => stderr.match(/starting job \d+/g) ?? []);
  t.is(new Set(suspects).size, 1);
});

test('with prefetch and one attempt, a crash kills only the job that had started', async (t) => {
  const { main, supervise } = await setUp(t, { prefetch: 32 });
  await main.configure({ maxAttempts: 1 });
  await publish(main, 'sound', 5, 1);
  await publish(main, 'poison', 1, 0);
  await publish(main, 'sound', 20, 0);
  const starts = (await supervise(() => isDrained(main))).flatMap(({ lines }) => lines);
  t.like(await main.info(), { acknowledged: 25, dead: 1 });
  t.deepEqual([starts.length, new Set(starts).size], [26, 26]);
});

test('deployments cost a long job and the jobs behind it no attempt', async (t) => {
  const { main, start } = await setUp(t, { prefetch: 2, ttlMs: HOUR_MS });
  await main.configure({ maxAttempts: 2 });
  await publish(main, 'sound', 3, HOUR_MS);
  for (let deployments = 0; deployments < 8; deployments += 1) {
    const worker = start();
    await worker.waitForStdout('start');
    worker.signal('SIGTERM');
    t.like(await worker.finish(), { code: 0, stderr: '' });
  }
  await untilCounts(main, { ready: 3 });
  const jobs = await collect(main.list({ state: 'ready' }));
  t.like(
    jobs,
    range(3).map(() => ({ attempts: 0, crashes: undefined })),
  );
});
