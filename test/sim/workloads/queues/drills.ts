/**
 * Scripted lives of workers, in which the cluster is healthy and only the workers fail. Each drill has
 * queues of its own, and ends only if its jobs make the promised progress. interruptions.ts checks the same
 * lives under faults, where no progress is promised.
 */
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { CRASHES_TO_DIE } from '../../checkers/attempts.ts';
import { ISOLATION_CRASHES } from '../../history/queue-runs.ts';
import type { LibraryProcess } from '../../library/process.ts';
import type { QueueContext } from './context.ts';

const DEPLOYMENTS = 3;
const OTHER_JOBS = 6;

export const DRILLS: Readonly<Record<string, (context: QueueContext) => Promise<void>>> = {
  'a series of deployments': deployRepeatedly,
  'the delivery of jobs after crashes': crashDuringRetries,
  'the life of a poison job': runPoisonJob,
};

/** Long jobs outlive several generations of workers and lose no attempt. */
async function deployRepeatedly(context: QueueContext): Promise<void> {
  const { sim, ttlMs } = context;
  const [operator, queue] = await openQueue(context, 'deployed');
  await publishAll(operator, queue, ['long 1', 'long 2']);
  await operator.insist(() => queue.publish('single', { maxAttempts: 1, once: 'single' }));
  let singleRuns = 0;
  for (let generation = 0; generation <= DEPLOYMENTS; generation += 1) {
    const process = context.startProcess();
    const [client, started] = [process.connect(), new Set<unknown>()];
    const handler = async (job: Job): Promise<void> => {
      if (job.value === 'single') singleRuns += 1;
      else started.add(job.value);
      sim.observe(() => {
        invariant(job.attempt === 1, `${job.value} has lost an attempt to a deployment`);
        invariant(singleRuns <= 1, 'a job with one attempt has run twice');
      });
      if (generation < DEPLOYMENTS) await holdUntil(process, job, () => false);
    };
    const prefetch = process.prng.integer(0, 2);
    const worker = client.queue('deployed').work(handler, { concurrency: 3, prefetch, ttlMs });
    await operator.waitUntil(() => started.size === 2);
    if (generation === DEPLOYMENTS) await operator.insist(() => queue.idle());
    await (process.prng.happens(0.7)
      ? worker.close({ waitMs: ttlMs / 8 })
      : client.close({ waitMs: 0 }));
    process.kill();
  }
  await checkDeadLetters(operator, queue, (value) => value === 'single');
  sim.checker.coverage.workersDeployed += 1;
}

/** Crashes hit two jobs that are being retried, until they are isolated. Other jobs must still be delivered. */
async function crashDuringRetries(context: QueueContext): Promise<void> {
  const { sim, ttlMs } = context;
  const [operator, queue] = await openQueue(context, 'retried');
  await publishAll(operator, queue, ['long 1', 'long 2']);
  const finished = new Set<unknown>();
  let isReleased = false;
  let crashes = 0;
  for (let kills = 0; kills <= ISOLATION_CRASHES; kills += 1) {
    const [isLast, areIsolated] = [kills === ISOLATION_CRASHES, crashes === ISOLATION_CRASHES];
    const process = context.startProcess();
    const running = new Set<Job>();
    const handler = async (job: Job): Promise<unknown> => {
      if (!String(job.value).startsWith('long')) return finished.add(job.value);
      if (job.attempt === 1) throw new Error('the first attempt fails');
      const isAlone = [...running].every(({ signal }) => signal.aborted);
      sim.observe(() =>
        invariant(!areIsolated || isAlone, 'a process runs two isolated jobs at once'),
      );
      running.add(job);
      return holdUntil(process, job, () => isReleased).finally(() => running.delete(job));
    };
    process.connect().queue('retried').work(handler, { concurrency: 3, ttlMs });
    await operator.waitUntil(() => running.size >= (isLast ? 1 : 2));
    const others = Array.from({ length: OTHER_JOBS }, (_, i) => `other ${kills}.${i}`);
    await publishAll(operator, queue, others);
    await operator.waitUntil(() => others.every((value) => finished.has(value)));
    isReleased = isLast;
    if (isReleased) await operator.insist(() => queue.idle());
    // A worker whose renewal was late has returned its jobs, so its death is no crash for them.
    if ([...running].filter(({ signal }) => !signal.aborted).length === 2) crashes += 1;
    process.kill();
  }
  await checkDeadLetters(operator, queue, () => false);
  sim.checker.coverage.crashedDuringRetries += 1;
}

/** A job kills every process that runs it. The jobs of another queue in that process must survive. */
async function runPoisonJob(context: QueueContext): Promise<void> {
  const { ttlMs } = context;
  const [operator, poisoned] = await openQueue(context, 'poisoned');
  const [reader, bystanders] = await openQueue(context, 'bystanders');
  await operator.insist(() => poisoned.publish('poison', { once: 'poison' }));
  await publishAll(reader, bystanders, ['sound 1', 'sound 2']);
  const startWorkers = (): LibraryProcess => {
    const process = context.startProcess();
    const client = process.connect();
    const crash = (): Promise<void> => process.sleep(1 / 16).then(() => process.kill());
    client.queue('poisoned').work(crash, { ttlMs });
    client.queue('bystanders').work(() => process.sleep(1), { ttlMs, concurrency: 2 });
    return process;
  };
  let process = startWorkers();
  for (;;) {
    await operator.sleep(1 / 2);
    if (!process.host.isAlive) process = startWorkers();
    if ((await operator.insist(() => poisoned.info())).dead > 0) break;
  }
  await reader.insist(() => bystanders.idle());
  process.kill();
  await checkDeadLetters(reader, bystanders, () => false);
  const [{ reason = '' } = {}] = await operator.listDeadLetters(poisoned);
  const crashes = Number(/crashed (\d+) times/.exec(reason)?.[1]);
  invariant(
    crashes >= CRASHES_TO_DIE.min && crashes <= CRASHES_TO_DIE.max,
    `a poison job became a dead letter with the reason "${reason}"`,
  );
}

async function openQueue(context: QueueContext, name: string): Promise<[LibraryProcess, Queue]> {
  const process = context.startProcess();
  const queue = process.connect().queue(name);
  await process.insist(() => queue.configure({ maxAttempts: 2, backoffMs: 0 }));
  return [process, queue];
}

/** The library sends concurrent publishes as one batch. */
async function publishAll(process: LibraryProcess, queue: Queue, values: string[]): Promise<void> {
  await Promise.all(values.map((value) => process.insist(() => queue.publish(value))));
}

/** Keeps a job running until `isDone` returns true, and throws if its signal aborts first. */
async function holdUntil(process: LibraryProcess, job: Job, isDone: () => boolean): Promise<void> {
  while (!isDone()) {
    await process.sleep(1 / 2, job.signal);
    job.signal.throwIfAborted();
  }
}

async function checkDeadLetters(
  process: LibraryProcess,
  queue: Queue,
  isExpected: (value: unknown) => boolean,
): Promise<void> {
  for (const { value, reason } of await process.listDeadLetters(queue))
    invariant(isExpected(value), `the sound job ${value} became a dead letter: ${reason}`);
}
