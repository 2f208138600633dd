import type { OperationsWith, Step, TxnStep } from '../../protocol/client/operations.ts';
import { TXN_REMOVALS_MAX } from '../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { OwnerCounts } from '../owners.ts';
import {
  jobLost,
  queueFull,
  tooManyJobs,
  tooManyRemovals,
  wallClockUnknown,
} from '../stored-errors.ts';
import { removeJobs } from './cleanup/removal.ts';
import { findGrowth, lacksWallClock, measureReplaced, publish } from './publish/publish.ts';
import { NEW_QUEUE, type Queue } from './queue.ts';
import { acknowledge, endRemovedJobs } from './settle/settle.ts';
import type { QueueDatabase, QueueStore } from './store.ts';
import { findCreationError } from './tables/catalog.ts';

/** Limits the work of one entry, and the size of its reply. */
const TXN_JOBS_MAX = 10_000;

export type QueueStepName = OperationsWith<{ isStep: true; touches: 'queues' }>;
type QueueStep = Step<QueueStepName>;

/** The number of jobs that each step publishes or acknowledges, and that it removes. */
const JOB_COUNTS: {
  readonly [Name in QueueStepName]: (step: Step<Name>) => readonly [number, number];
} = {
  'queue.publish': ({ values }) => [values.length, 0],
  'queue.ack': ({ ids }) => [ids.length, 0],
  'queue.remove': ({ ids }) => [0, ids?.length ?? 1],
};

function isQueueStep(step: TxnStep): step is QueueStep {
  return Object.hasOwn(JOB_COUNTS, step.op);
}

/** Returns the error that a queue step of a txn would produce, or null. */
export function findQueueStepError(
  { queues, now, lagMs, state }: QueueDatabase,
  allSteps: readonly TxnStep[],
): ErrorReply | null {
  if (canAllBePublished(queues, allSteps)) return null;
  const steps = allSteps.filter(isQueueStep);
  if (steps.length === 0) return null;
  const dryRun = needsFork(queues, steps)
    ? { queues: queues.fork(), now, lagMs, state }
    : new QueueDryRun(queues);
  let [jobs, removals] = [0, 0];
  for (const step of steps) {
    const counts = JOB_COUNTS[step.op](step as never);
    jobs += counts[0];
    removals += counts[1];
    if (jobs > TXN_JOBS_MAX) return tooManyJobs(TXN_JOBS_MAX);
    if (removals > TXN_REMOVALS_MAX) return tooManyRemovals(TXN_REMOVALS_MAX);
    const error = dryRun instanceof QueueDryRun ? dryRun.predict(step) : tryStep(dryRun, step);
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

/** Returns whether keys or removals may affect the steps, which `QueueDryRun` does not follow. */
function needsFork({ catalog }: QueueStore, steps: readonly QueueStep[]): boolean {
  const publishes = steps.some(({ op }) => op === 'queue.publish');
  return steps.some((step) => {
    if (step.op === 'queue.ack') return publishes && Number(catalog.find(step.queue)?.keyBytes) > 0;
    if (step.op === 'queue.remove' || step.key !== null || step.keys !== null) return true;
    return step.replace === true && mayHaveGroups(catalog.find(step.queue), steps);
  });
}

/** Returns whether a step that replaces a job may find one with a group, which is an error. */
function mayHaveGroups(queue: Queue | null, steps: readonly TxnStep[]): boolean {
  return (
    queue?.usesGroups === 1 ||
    steps.some((step) => step.op === 'queue.publish' && (step.group ?? step.groups) !== null)
  );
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
 * Recognizes the batches of the client library: publishes to one queue that has room even if no key finds
 * an earlier job. They need no dry run, which would look up every key a second time.
 */
function canAllBePublished(queues: QueueStore, steps: readonly TxnStep[]): boolean {
  const [first] = steps;
  const queue = first?.op === 'queue.publish' ? queues.catalog.find(first.queue) : null;
  if (queue === null || queue.formerLists > 0) return false;
  let [jobs, bytes] = [0, queue.bytes];
  for (const step of steps) {
    if (step.op !== 'queue.publish' || step.queue !== queue.name) return false;
    if (lacksWallClock(queues, step)) return false;
    jobs += step.values.length;
    bytes += findGrowth(step, null);
  }
  const replaces = steps.some(
    (step) => step.op === 'queue.publish' && (step.replace ?? step.repeat),
  );
  if (replaces && mayHaveGroups(queue, steps)) return false;
  return jobs <= TXN_JOBS_MAX && bytes <= queue.maxBytes;
}

/** Tracks the effects that steps would have on later ones, without changing the database. */
class QueueDryRun {
  readonly #queues: QueueStore;
  /** The change in the size of each queue. */
  readonly #growth = new Map<string, number>();
  /** By queue and claim, the size of each job that is still held. */
  readonly #held = new Map<string, Map<number, number>>();
  readonly #onceKeys = new Set<string>();
  /** By queue and unique key, the size of the job that a step has published. */
  readonly #uniqueJobs = new Map<string, number>();
  #createdCount = 0;
  #owners: OwnerCounts | null = null;

  constructor(queues: QueueStore) {
    this.#queues = queues;
  }

  predict(step: QueueStep): ErrorReply | null {
    if (step.op === 'queue.publish') return this.#publish(step);
    return step.op === 'queue.ack' ? this.#acknowledge(step) : null;
  }

  #publish(step: Step<'queue.publish'>): ErrorReply | null {
    const { queue: name, once } = step;
    const { catalog, onceKeys } = this.#queues;
    const queue = catalog.find(name);
    if (once) {
      // A queue name cannot contain the separator.
      const key = `${name}\0${once.text}`;
      if (this.#onceKeys.has(key) || (queue && onceKeys.find(queue.id, once.bytes))) return null;
      this.#onceKeys.add(key);
    }
    if (queue === null && !this.#growth.has(name)) {
      this.#owners ??= new OwnerCounts(catalog.owners);
      const count = catalog.count + this.#createdCount;
      const error = findCreationError({ count, owners: this.#owners }, step);
      if (error) return error;
      this.#createdCount += 1;
      this.#owners.add(step.owner ?? 0, 1);
    }
    if (lacksWallClock(this.#queues, step)) return wallClockUnknown();
    const { bytes, maxBytes } = queue ?? NEW_QUEUE;
    const [growth, added] = [this.#growth.get(name) ?? 0, this.#addValues(queue, step)];
    this.#growth.set(name, growth + added);
    if (added <= 0 || bytes + growth + added <= maxBytes) return null;
    return queueFull(name, bytes + growth, added, maxBytes);
  }

  /** Returns the change in the size of the queue. */
  #addValues(queue: Queue | null, step: Step<'queue.publish'>): number {
    if (step.unique === null) return findGrowth(step, null);
    const key = `${step.queue}\0${step.unique.text}`;
    const stored = queue && this.#queues.findUniqueJob(queue, step.unique.bytes);
    const before = this.#uniqueJobs.get(key) ?? (stored && measureReplaced(this.#queues, stored));
    const growth = findGrowth(step, before);
    this.#uniqueJobs.set(key, (before ?? 0) + growth);
    return growth;
  }

  #acknowledge({ queue: name, claim, ids }: Step<'queue.ack'>): ErrorReply | null {
    const key = `${name}\0${claim}`;
    const held = this.#held.getOrInsertComputed(key, () => this.#readClaim(name, claim));
    for (const id of new Set(ids)) {
      const bytes = held.get(id);
      if (bytes === undefined) return jobLost(name, id);
      held.delete(id);
      this.#growth.set(name, (this.#growth.get(name) ?? 0) - bytes);
    }
    return null;
  }

  #readClaim(name: string, id: number): Map<number, number> {
    const queue = this.#queues.catalog.find(name);
    const jobs = (queue && this.#queues.claims.find(queue.id, id))?.jobs ?? [];
    return new Map(jobs.flatMap((job) => (job.extras.isRemoved ? [] : [[job.id, job.bytes]])));
  }
}
