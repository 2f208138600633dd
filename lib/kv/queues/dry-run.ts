import {
  OPERATIONS,
  type OperationsWith,
  type Step,
  type TxnStep,
} from '../../protocol/client/operations.ts';
import { TXN_REMOVALS_MAX } from '../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { jobLost, tooManyJobs, tooManyRemovals } from '../stored-errors.ts';
import { removeJobs } from './cleanup/removal.ts';
import { countBytes, lacksWallClock, publish } from './publish/publish.ts';
import type { Queue } from './queue.ts';
import { acknowledge, endRemovedJobs } from './settle/settle.ts';
import type { QueueDatabase, QueueStore } from './store.ts';

/** Limits the work of one entry, and the size of its reply. */
const TXN_JOBS_MAX = 10_000;

export type QueueStepName = OperationsWith<{ isStep: true; touches: 'queues' }>;
type QueueStep = Step<QueueStepName>;

function isQueueStep(step: TxnStep): step is QueueStep {
  return OPERATIONS[step.op].touches === 'queues';
}

/** Returns the error that a queue step of a txn would produce, or null. */
export function findQueueStepError(
  { queues, now, lagMs, state }: QueueDatabase,
  allSteps: readonly TxnStep[],
): ErrorReply | null {
  const steps = allSteps.filter(isQueueStep);
  if (steps.length === 0 || areSureToSucceed(queues, steps)) return null;
  const fork = { queues: queues.fork(), now, lagMs, state };
  let [jobs, removals] = [0, 0];
  for (const step of steps) {
    if (step.op === 'queue.remove') removals += step.ids?.length ?? 1;
    else jobs += (step.op === 'queue.ack' ? step.ids : step.values).length;
    if (jobs > TXN_JOBS_MAX) return tooManyJobs(TXN_JOBS_MAX);
    if (removals > TXN_REMOVALS_MAX) return tooManyRemovals(TXN_REMOVALS_MAX);
    const error = tryStep(fork, step);
    if (error) return error;
  }
  return null;
}

/**
 * Returns the reply to a txn that has failed. If a lost job is the cause, its worker settles that job no more, so
 * the deliveries of the removed ones end although no step takes effect.
 */
export function rejectSteps(
  database: QueueDatabase,
  steps: readonly TxnStep[],
  error: ErrorReply,
): ErrorReply {
  if (error.code !== 'JOB_LOST') return error;
  const removed = steps.flatMap((it) =>
    it.op === 'queue.ack' ? endRemovedJobs(database, it) : [],
  );
  return removed.length === 0 ? error : { ...error, removed };
}

/** Runs a step on a fork of the queues, and returns its error. That is exact, but doubles its cost. */
function tryStep(fork: QueueDatabase, step: QueueStep): ErrorReply | null {
  if (step.op === 'queue.ack') {
    const [lost] = acknowledge(fork, step).lost;
    return lost === undefined ? null : jobLost(step.queue, lost);
  }
  const result = step.op === 'queue.publish' ? publish(fork, step) : removeJobs(fork, step);
  return 'ok' in result ? result : null;
}

/**
 * Recognizes the usual steps: acknowledgements of jobs that are still held, and publishes to queues that have
 * room even if no key finds an earlier job. They need no fork, which would look up every key a second time.
 */
function areSureToSucceed(queues: QueueStore, steps: readonly QueueStep[]): boolean {
  const sizes = new Map<Queue, number>();
  const claims = new Map<string, Set<number>>();
  let jobs = 0;
  for (const step of steps) {
    const queue = queues.catalog.find(step.queue);
    if (queue === null || queue.formerLists > 0 || step.op === 'queue.remove') return false;
    if (step.op === 'queue.ack') {
      const held = claims.getOrInsertComputed(`${queue.id} ${step.claim}`, () => {
        const claimed = queues.claims.find(queue.id, step.claim)?.jobs ?? [];
        return new Set(claimed.filter(({ extras }) => !extras.isRemoved).map(({ id }) => id));
      });
      if (!step.ids.every((id) => held.delete(id))) return false;
      jobs += step.ids.length;
      continue;
    }
    const bytes = (sizes.get(queue) ?? queue.bytes) + countBytes(step);
    if (bytes > queue.maxBytes || lacksWallClock(queues, step)) return false;
    if ((step.replace ?? step.repeat) && mayHaveGroups(queue, steps)) return false;
    sizes.set(queue, bytes);
    jobs += step.values.length;
  }
  return jobs <= TXN_JOBS_MAX;
}

/** Returns whether a step that replaces a job may find one with a group, which is an error. */
function mayHaveGroups(queue: Queue, steps: readonly QueueStep[]): boolean {
  return (
    queue.usesGroups === 1 ||
    steps.some((step) => step.op === 'queue.publish' && (step.group ?? step.groups) !== null)
  );
}
