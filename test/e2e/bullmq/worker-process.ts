/** Runs the workers of all scenarios on both systems. Each handler waits until the test ends its run. */
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import * as BullMq from 'bullmq';
import { Redis } from 'ioredis';
import { connect, type Job } from '../../../lib/client/client.ts';
import {
  type Command,
  FAILURE,
  type Report,
  type Run,
  type Servers,
  type WorkerSpec,
} from './messages.ts';
import { LOCK_MS, type Scenario, type Work } from './scenario.ts';
import { SCENARIOS_AND_RECIPES } from './scenarios/all.ts';

type Close = (isForced: boolean) => Promise<void>;

const { redis, endpoints, recipesUrl }: Servers = JSON.parse(process.argv[2] ?? '');
const connection = new Redis({ ...redis, maxRetriesPerRequest: null }).setMaxListeners(0);
const client = connect({ endpoints, timeoutMs: 60_000 });
const recipes = (await import(recipesUrl)).default(client);
const workers = new Map<string, { close: Close; runs: ((result: string) => void)[] }>();

function report(queue: string, message: Report): void {
  process.send?.([queue, message]);
}

function createWork(queue: string, run: Omit<Run, 'startedAt'>): Work {
  return async (value = run.value) => {
    report(queue, { kind: 'run', run: { ...run, value, startedAt: Date.now() } });
    const result = await new Promise<string>((resolve) => workers.get(queue)?.runs.push(resolve));
    if (result === FAILURE) throw new Error(FAILURE);
    return result;
  };
}

function startBullMq(queue: string, { bullmq, concurrency = 1, limiter }: Scenario): Close {
  const handle = (job: BullMq.Job) => {
    const { data: value, attemptsMade: attempt, attemptsStarted: delivery, opts } = job;
    const work = createWork(queue, { value, attempt, delivery, tickAt: opts.prevMillis });
    return bullmq ? bullmq(job, work) : work();
  };
  // The test runs the check for stalled jobs, so that they return before the next worker starts.
  const locks = { lockDuration: LOCK_MS, lockRenewTime: 1000, skipStalledCheck: true };
  const worker = new BullMq.Worker(queue, handle, {
    connection,
    concurrency,
    ...(limiter && { limiter }),
    ...locks,
  });
  worker.on('failed', (_, { message }) => report(queue, { kind: 'error', message }));
  worker.on('error', ({ message }) => report(queue, { kind: 'error', message }));
  return (isForced) => worker.close(isForced);
}

function startRaftmq(queue: string, { raftmq, concurrency }: Scenario): Close {
  const handle = (job: Job) => {
    const { value, attempt, delivery, tickAt } = job;
    const work = createWork(queue, { value, attempt, delivery, tickAt });
    return raftmq ? raftmq(job, work, client, queue, recipes) : work();
  };
  // An error without a job can be a warning about a slow host.
  const onError = ({ message }: Error, job?: Job) =>
    job && report(queue, { kind: 'error', message });
  const worker = client.queue(queue).work(handle, { concurrency, ttlMs: LOCK_MS, onError });
  return (isForced) => worker.close(isForced ? { waitMs: 0 } : {});
}

new NodeTracerProvider().register();
process.once('disconnect', () => process.exit());
process.on('message', async ([{ system, queue, scenario }, command]: [WorkerSpec, Command]) => {
  if (command.kind === 'work') {
    const start = system === 'bullmq' ? startBullMq : startRaftmq;
    workers.set(queue, {
      close: start(queue, SCENARIOS_AND_RECIPES[scenario] as Scenario),
      runs: [],
    });
  } else if (command.kind === 'end') {
    workers.get(queue)?.runs.shift()?.(command.result);
  } else {
    const closed = workers.get(queue)?.close(command.kind === 'abort');
    report(queue, { kind: 'closing' });
    await closed;
    report(queue, { kind: 'closed' });
  }
});
