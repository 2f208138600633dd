import { pack } from '../../protocol/msgpack/encode.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { ReplyFields } from './operation.ts';

/** The arguments of the queue operations that simulated clients send. */
export type QueueRequest = {
  readonly op: string;
  readonly queue?: string;
  readonly values?: readonly unknown[];
  readonly delay?: number;
  readonly once?: string;
  readonly lease?: number | 'keep';
  readonly limit?: number;
  readonly serial?: number;
  readonly wait?: number;
  readonly claim?: number;
  readonly ids?: readonly number[];
  readonly as?: 'retry' | 'dead' | 'unused';
  readonly reason?: string;
  /** A queue name for `queue.list`, and otherwise a job ID. */
  readonly from?: string | number;
  readonly maxAttempts?: number;
  readonly maxBytes?: number;
  readonly backoff?: number;
};

export type TakenJob = { readonly id: number; readonly attempt: number; readonly value: unknown };

export type ModelJob = {
  readonly id: number;
  readonly value: unknown;
  readonly bytes: number;
  attempts: number;
  readyAt: number;
  /** True if the job is delivered one per lease, because a lease has expired while it held it. */
  isIsolated: boolean;
  /** Null unless the job is a dead letter. */
  reason: string | null;
  holder: { readonly lease: number; readonly claim: number } | null;
};

export type ModelQueue = {
  /** In the order of their IDs. */
  readonly jobs: Map<number, ModelJob>;
  readonly onceKeys: Map<string, { readonly ids: readonly number[]; readonly expiresAt: number }>;
  options: { readonly maxAttempts: number; readonly maxBytes: number; readonly backoff: number };
  published: number;
  acknowledged: number;
};

/** These repeat the figures of docs/queues.md, so that a wrong constant in lib/kv is detected. */
const DEFAULT_OPTIONS = { maxAttempts: 5, maxBytes: 256 << 20, backoff: 1000 };
const ONCE_WINDOW_MS = 86_400_000;
const BACKOFF_MS_MAX = 3_600_000;

/**
 * A reference model of the writes to work queues in docs/protocol.md. It has no size limit but
 * `maxBytes`. queue-reads.ts compares the replies to reads with it.
 */
export class QueueModel {
  /** The jobs that each claim started with. */
  readonly claims = new Map<number, readonly TakenJob[]>();
  #queues = new Map<string, ModelQueue>();
  /** By lease, the last take with a serial that delivered jobs. */
  readonly #lastTakes = new Map<number, { readonly serial: number; readonly claim: number }>();
  #lastJobId = 0;

  get byName(): ReadonlyMap<string, ModelQueue> {
    return this.#queues;
  }

  /**
   * Returns the reply without `index`, and for a take also without `jobs`.
   *
   * @param now The log time.
   * @param claim The ID for the claim, if the request is a take.
   */
  write(request: QueueRequest, now: number, claim: number): ReplyFields {
    const { op, queue: name = '' } = request;
    const queue = this.#queues.get(name) ?? createQueue();
    if (op === 'queue.publish' || op === 'queue.configure') this.#queues.set(name, queue);
    switch (op) {
      case 'queue.publish':
        return this.#publish(queue, request, now);
      case 'queue.take':
        return this.#take(queue, request, now, claim);
      case 'queue.ack':
      case 'queue.release':
        return settle(queue, request, now);
      case 'queue.configure':
        return configure(queue, request);
      case 'queue.retry':
        return retryDead(queue, request, now);
      case 'queue.purge':
        return purge(queue);
      case 'queue.delete':
        return { deleted: this.#queues.delete(name) };
      default:
        throw new Error(`the model of queues lacks the operation ${op}`);
    }
  }

  /** Returns a function that undoes the publishes and acknowledgements that follow this call. */
  checkpoint(): () => void {
    const lastJobId = this.#lastJobId;
    const copies = [...this.#queues].map(([name, queue]): [string, ModelQueue] => [
      name,
      { ...queue, jobs: new Map(queue.jobs), onceKeys: new Map(queue.onceKeys) },
    ]);
    return () => {
      this.#queues = new Map(copies);
      this.#lastJobId = lastJobId;
    };
  }

  endLease(lease: number, end: 'expired' | 'revoked' | 'unused'): void {
    const cause = end === 'expired' ? 'expired' : 'was revoked';
    for (const queue of this.#queues.values()) {
      for (const job of listJobs(queue).filter(({ holder }) => holder?.lease === lease)) {
        job.holder = null;
        if (end === 'unused') job.attempts -= 1;
        else if (job.attempts >= queue.options.maxAttempts)
          job.reason = `the lease of the worker ${cause} during the last attempt`;
        job.isIsolated = job.reason === null && (job.isIsolated || end === 'expired');
      }
    }
  }

  #publish(queue: ModelQueue, request: QueueRequest, now: number): ReplyFields {
    const { values = [], delay = 0, once } = request;
    const earlier = once === undefined ? undefined : queue.onceKeys.get(once);
    if (earlier && earlier.expiresAt > now) return { ids: earlier.ids };
    const state = { attempts: 0, isIsolated: false, reason: null, holder: null };
    const jobs = values.map((value, i): ModelJob => {
      const id = this.#lastJobId + 1 + i;
      return { id, value, bytes: pack(value).length, readyAt: timeAfter(now, delay), ...state };
    });
    if (countBytes([...listJobs(queue), ...jobs]) > queue.options.maxBytes)
      return { ok: false, code: 'QUEUE_FULL' };
    for (const job of jobs) queue.jobs.set(job.id, job);
    this.#lastJobId += jobs.length;
    queue.published += jobs.length;
    const ids = jobs.map(({ id }) => id);
    if (once !== undefined)
      queue.onceKeys.set(once, { ids, expiresAt: timeAfter(now, ONCE_WINDOW_MS) });
    return { ids };
  }

  #take(queue: ModelQueue, request: QueueRequest, now: number, claim: number): ReplyFields {
    const { limit = 1, serial } = request;
    const lease = Number(request.lease);
    const last = this.#lastTakes.get(lease);
    if (last && serial !== undefined && serial <= last.serial)
      return serial < last.serial ? { ok: false, code: 'BAD_REQUEST' } : { claim: last.claim };
    const ready = listJobs(queue)
      .filter((job) => stateOf(job, now) === 'ready')
      .sort((a, b) => a.readyAt - b.readyAt);
    const holdsIsolated = [...this.#queues.values()]
      .flatMap(listJobs)
      .some(({ isIsolated, holder }) => isIsolated && holder?.lease === lease);
    const isolated = ready.filter(({ isIsolated }) => isIsolated).slice(0, holdsIsolated ? 0 : 1);
    const jobs = [...isolated, ...ready.filter(({ isIsolated }) => !isIsolated)].slice(0, limit);
    if (jobs.length === 0) return { claim: null };
    for (const job of jobs) {
      job.attempts += 1;
      job.holder = { lease, claim };
    }
    const taken = jobs.map(({ id, attempts, value }) => ({ id, attempt: attempts, value }));
    this.claims.set(claim, taken);
    if (serial !== undefined) this.#lastTakes.set(lease, { serial, claim });
    return { claim };
  }
}

export function createQueue(): ModelQueue {
  const totals = { published: 0, acknowledged: 0 };
  return { jobs: new Map(), onceKeys: new Map(), options: DEFAULT_OPTIONS, ...totals };
}

function settle(queue: ModelQueue, request: QueueRequest, now: number): ReplyFields {
  const lost: number[] = [];
  for (const id of new Set(request.ids)) {
    const job = queue.jobs.get(id);
    if (!job?.holder || job.holder.claim !== request.claim) lost.push(id);
    else if (request.op === 'queue.release') release(queue, job, request, now);
    else {
      queue.jobs.delete(id);
      queue.acknowledged += 1;
    }
  }
  return { lost };
}

function release({ options }: ModelQueue, job: ModelJob, request: QueueRequest, now: number): void {
  const { as, delay, reason } = request;
  const { maxAttempts, backoff } = options;
  job.holder = null;
  if (as === 'unused') {
    job.attempts -= 1;
    if (delay) Object.assign(job, { isIsolated: false, readyAt: timeAfter(now, delay) });
    return;
  }
  job.isIsolated = false;
  if (as === 'dead') job.reason = reason ?? 'the worker failed the job';
  else if (job.attempts >= maxAttempts) job.reason = reason ?? 'the job has no attempts left';
  const backoffMs = Math.min(backoff * 2 ** (job.attempts - 1), Math.max(backoff, BACKOFF_MS_MAX));
  job.readyAt = timeAfter(now, delay ?? backoffMs);
}

function configure(queue: ModelQueue, request: QueueRequest): ReplyFields {
  const { maxAttempts, maxBytes, backoff } = { ...queue.options, ...request };
  queue.options = { maxAttempts, maxBytes, backoff };
  return queue.options;
}

function retryDead(queue: ModelQueue, { ids, from = 0 }: QueueRequest, now: number): ReplyFields {
  const dead = listJobs(queue).filter(
    ({ id, reason }) => reason !== null && (ids?.includes(id) ?? id >= Number(from)),
  );
  for (const job of dead) Object.assign(job, { reason: null, attempts: 0, readyAt: now });
  return { retried: dead.length, next: null };
}

function purge(queue: ModelQueue): ReplyFields {
  const purged = listJobs(queue).filter(({ holder }) => holder === null);
  for (const { id } of purged) queue.jobs.delete(id);
  return { purged: purged.length };
}

export function listJobs({ jobs }: ModelQueue): ModelJob[] {
  return [...jobs.values()];
}

export function stateOf(job: ModelJob, now: number): 'ready' | 'running' | 'delayed' | 'dead' {
  if (job.reason !== null) return 'dead';
  if (job.holder) return 'running';
  return job.readyAt > now ? 'delayed' : 'ready';
}

export function countBytes(jobs: readonly ModelJob[]): number {
  return jobs.reduce((sum, { bytes }) => sum + bytes, 0);
}

function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}
