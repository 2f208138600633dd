import type { OperationsWith, Step, TxnStep } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { QUEUES_MAX } from './catalog.ts';
import { jobLost, queueFull, tooManyJobs, tooManyQueues, wallClockUnknown } from './errors.ts';
import { findUniqueJob } from './lookup.ts';
import { findGrowth, measureJob } from './publish.ts';
import { NEW_QUEUE, type Queue } from './queue.ts';
import type { QueueStore } from './store.ts';

/** Limits the work of one entry, and the size of its reply. */
const TXN_JOBS_MAX = 10_000;

export type QueueStepName = OperationsWith<{ isStep: true; touches: 'queues' }>;

/** Describes one kind of step on a queue. Its handler is in writes.ts. */
type QueueStep<Args = TxnStep> = {
  /** Repeats the effect of the step on the dry run, and returns the error that it would produce. */
  readonly predict: (dryRun: QueueDryRun, step: Args) => ErrorReply | null;
  /** The number of jobs that count against the limit of a txn. */
  readonly countJobs: (step: Args) => number;
};

const QUEUE_STEPS: { readonly [Name in QueueStepName]: QueueStep<Step<Name>> } = {
  'queue.publish': {
    predict: (dryRun, step) => dryRun.publish(step),
    countJobs: ({ values }) => values.length,
  },
  'queue.ack': {
    predict: (dryRun, step) => dryRun.acknowledge(step),
    countJobs: ({ ids }) => ids.length,
  },
};

const QUEUE_STEPS_BY_NAME = new Map(Object.entries(QUEUE_STEPS)) as ReadonlyMap<string, QueueStep>;

/** Returns undefined for a step on keys. Pass the result only steps that have the same `op`. */
function findQueueStep({ op }: TxnStep): QueueStep | undefined {
  return QUEUE_STEPS_BY_NAME.get(op);
}

/** Returns the error that a queue step of a txn would produce, or null. */
export function findQueueStepError(
  queues: QueueStore,
  steps: readonly TxnStep[],
): ErrorReply | null {
  if (canAllBePublished(queues, steps)) return null;
  let dryRun: QueueDryRun | undefined;
  let jobs = 0;
  for (const step of steps) {
    const queueStep = findQueueStep(step);
    if (queueStep === undefined) continue;
    jobs += queueStep.countJobs(step);
    if (jobs > TXN_JOBS_MAX) return tooManyJobs(TXN_JOBS_MAX);
    dryRun ??= new QueueDryRun(queues);
    const error = queueStep.predict(dryRun, step);
    if (error) return error;
  }
  return null;
}

/**
 * Recognizes the batches of the client library: publishes to one queue that has room even if no key finds
 * an earlier job. They need no dry run, which would look up every key a second time.
 */
function canAllBePublished({ catalog }: QueueStore, steps: readonly TxnStep[]): boolean {
  const [first] = steps;
  const queue = first?.op === 'queue.publish' ? catalog.find(first.queue) : null;
  if (queue === null) return false;
  let [jobs, bytes] = [0, queue.bytes];
  for (const step of steps) {
    if (step.op !== 'queue.publish' || step.queue !== queue.name) return false;
    if (step.at !== null && catalog.counters.wallMs === 0) return false;
    jobs += step.values.length;
    bytes += findGrowth(step, null);
  }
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

  constructor(queues: QueueStore) {
    this.#queues = queues;
  }

  publish(step: Step<'queue.publish'>): ErrorReply | null {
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
      this.#createdCount += 1;
      if (catalog.count + this.#createdCount > QUEUES_MAX) return tooManyQueues(name, QUEUES_MAX);
    }
    if (step.at !== null && catalog.counters.wallMs === 0) return wallClockUnknown();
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
    const stored = queue && findUniqueJob(this.#queues, queue, step.unique.bytes);
    const before = this.#uniqueJobs.get(key) ?? (stored && measureJob(this.#queues, stored));
    const growth = findGrowth(step, before);
    this.#uniqueJobs.set(key, (before ?? 0) + growth);
    return growth;
  }

  acknowledge({ queue: name, claim, ids }: Step<'queue.ack'>): ErrorReply | null {
    const key = `${name}\0${claim}`;
    const held = this.#held.get(key) ?? this.#readClaim(name, claim);
    this.#held.set(key, held);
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
    return new Map(jobs.map((job) => [job.id, job.bytes]));
  }
}
