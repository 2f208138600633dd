import type { JobState } from '../../protocol/client/queue-operations.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { hasFeature } from '../../raft/membership/cluster-version.ts';
import type { ReplyFields } from './operation.ts';
import {
  countBytes,
  createQueue,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  stateOf,
} from './queue-state.ts';

/** The arguments of the queue operations that simulated clients send. */
export type QueueRequest = {
  readonly op: string;
  readonly queue?: string;
  readonly values?: readonly unknown[];
  readonly delay?: number;
  readonly at?: number;
  readonly priority?: number;
  readonly once?: string;
  readonly window?: number;
  readonly unique?: string;
  readonly replace?: boolean;
  readonly job?: number;
  readonly state?: JobState;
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

/** These repeat the figures of the manual, so that a wrong constant in lib/kv is detected. */
const ONCE_WINDOW_MS = 86_400_000;
const BACKOFF_MS_MAX = 3_600_000;
const WALL_MARGIN_MS = CLOCK_STEP_MS + 1000;
const CREATING_OPS: readonly string[] = ['queue.configure', 'queue.pause'];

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
  #lastPlace = 0;
  #hasJobControl = false;
  /** The last recorded wall clock minus the log time of that record, or null. */
  #wallOffsetMs: number | null = null;

  get byName(): ReadonlyMap<string, ModelQueue> {
    return this.#queues;
  }

  enable(version: number): void {
    this.#hasJobControl ||= hasFeature(version, 'jobControl');
  }

  /** Ends the delays that the leader's wall clock has passed. */
  recordWallClock(wallMs: number, now: number): void {
    if (!this.#hasJobControl) return;
    this.#wallOffsetMs = wallMs - now;
    const due = this.#allJobs()
      .filter((job) => stateOf(job, now) === 'delayed' && job.wallAt > 0 && job.wallAt <= wallMs)
      .sort((a, b) => a.wallAt - b.wallAt || a.id - b.id);
    for (const job of due) this.#schedule(job, now, 0);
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
    if (CREATING_OPS.includes(op)) this.#queues.set(name, queue);
    switch (op) {
      case 'queue.publish':
        return this.#publish(queue, request, now);
      case 'queue.take':
        return this.#take(queue, request, now, claim);
      case 'queue.ack':
      case 'queue.release':
        return this.#settle(queue, request, now);
      case 'queue.configure':
        return configure(queue, request);
      case 'queue.retry':
        return this.#retryDead(queue, request, now);
      case 'queue.remove':
        return { removed: [...new Set(request.ids)].filter((id) => queue.jobs.delete(id)).length };
      case 'queue.purge':
        return purge(queue, request, now);
      case 'queue.pause':
      case 'queue.resume':
        queue.paused = op === 'queue.pause';
        return { paused: queue.paused };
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
      const { maxAttempts } = queue.options;
      for (const job of listJobs(queue).filter(({ holder }) => holder?.lease === lease)) {
        job.holder = null;
        if (end === 'expired' && this.#hasJobControl) recordExpiry(job, maxAttempts);
        else job.isIsolated ||= end === 'expired';
        if (end === 'unused') job.attempts -= 1;
        else if (job.attempts >= maxAttempts)
          makeDead(job, `the lease of the worker ${cause} during the last attempt`);
      }
    }
  }

  #allJobs(): ModelJob[] {
    return [...this.#queues.values()].flatMap(listJobs);
  }

  /** Without a delay, the job goes behind all others, which a new one does by its ID. */
  #schedule(job: ModelJob, now: number, delay: number, isNew = false): ModelJob {
    const offset = this.#wallOffsetMs;
    const goesLast = delay === 0 && !isNew && this.#hasJobControl;
    job.readyAt = timeAfter(now, delay);
    job.wallAt = delay === 0 || offset === null ? 0 : now + offset + delay + WALL_MARGIN_MS;
    job.place = goesLast ? [this.#lastJobId, ++this.#lastPlace] : [];
    return job;
  }

  #publish(queue: ModelQueue, request: QueueRequest, now: number): ReplyFields {
    const { queue: name = '', at, once, window = ONCE_WINDOW_MS, unique, replace } = request;
    const toResult = (ids: readonly number[], added: boolean): ReplyFields =>
      this.#hasJobControl ? { ids, added } : { ids };
    const earlier = once === undefined ? undefined : queue.onceKeys.get(once);
    if (earlier && earlier.expiresAt > now) return toResult(earlier.ids, false);
    if (at !== undefined && this.#wallOffsetMs === null) return { ok: false, code: 'NOT_READY' };
    const untilAt = at === undefined ? 0 : Math.max(0, at - now - Number(this.#wallOffsetMs));
    const waiting = listJobs(queue).find((job) => job.unique === unique);
    const jobs = waiting && !replace ? [] : createJobs(request, waiting?.id ?? this.#lastJobId + 1);
    const growth = countBytes(jobs) - (waiting && replace ? waiting.bytes : 0);
    if (growth > 0 && countBytes(listJobs(queue)) + growth > queue.options.maxBytes)
      return { ok: false, code: 'QUEUE_FULL' };
    this.#queues.set(name, queue);
    for (const job of jobs)
      queue.jobs.set(job.id, this.#schedule(job, now, request.delay ?? untilAt, !waiting));
    if (!waiting) {
      this.#lastJobId += jobs.length;
      queue.published += jobs.length;
    }
    const ids = waiting ? [waiting.id] : jobs.map(({ id }) => id);
    if (once !== undefined) queue.onceKeys.set(once, { ids, expiresAt: timeAfter(now, window) });
    return toResult(ids, !waiting);
  }

  #take(queue: ModelQueue, request: QueueRequest, now: number, claim: number): ReplyFields {
    const { limit = 1, serial } = request;
    const lease = Number(request.lease);
    const last = this.#lastTakes.get(lease);
    if (last && serial !== undefined && serial <= last.serial)
      return serial < last.serial ? { ok: false, code: 'BAD_REQUEST' } : { claim: last.claim };
    const jobs = this.#findEligible(queue, lease, now).slice(0, limit);
    if (jobs.length === 0) return { claim: null };
    for (const job of jobs) {
      job.attempts += 1;
      Object.assign(job, { holder: { lease, claim }, unique: null, place: [], wallAt: 0 });
    }
    const taken = jobs.map(({ id, attempts, value }) => ({ id, attempt: attempts, value }));
    this.claims.set(claim, taken);
    if (serial !== undefined) this.#lastTakes.set(lease, { serial, claim });
    return { claim };
  }

  #findEligible(queue: ModelQueue, lease: number, now: number): readonly ModelJob[] {
    const ready = listInState(queue, 'ready', now);
    const held = this.#allJobs().filter(({ holder }) => holder?.lease === lease);
    const holdsIsolated = held.some(({ isIsolated }) => isIsolated);
    const isolated = ready.filter(({ isIsolated }) => isIsolated).slice(0, 1);
    const ordinary = ready.filter(({ isIsolated }) => !isIsolated);
    if (!this.#hasJobControl) return holdsIsolated ? ordinary : [...isolated, ...ordinary];
    if (queue.paused || holdsIsolated) return [];
    if (isolated.length === 0) return ordinary;
    return held.length === 0 ? isolated : [];
  }

  /** The jobs are settled in the order in which their claim delivered them. */
  #settle(queue: ModelQueue, request: QueueRequest, now: number): ReplyFields {
    const lost = new Set(request.ids);
    for (const { id } of this.claims.get(Number(request.claim)) ?? []) {
      const job = queue.jobs.get(id);
      if (!job?.holder || job.holder.claim !== request.claim || !lost.delete(id)) continue;
      if (request.op === 'queue.release') this.#release(queue, job, request, now);
      else {
        queue.jobs.delete(id);
        queue.acknowledged += 1;
      }
    }
    return { lost: [...lost] };
  }

  #release({ options }: ModelQueue, job: ModelJob, request: QueueRequest, now: number): void {
    const { as, delay, reason } = request;
    const { maxAttempts, backoff } = options;
    job.holder = null;
    if (as === 'unused') job.attempts -= 1;
    if (as === 'unused' && !delay) return;
    job.isIsolated = false;
    if (as === 'dead') return makeDead(job, reason ?? 'the worker failed the job');
    if (as === 'retry' && job.attempts >= maxAttempts)
      return makeDead(job, reason ?? 'the job has no attempts left');
    if (as === 'retry' && this.#hasJobControl) job.reason = reason || null;
    const backoffMs = Math.min(
      backoff * 2 ** (job.attempts - 1),
      Math.max(backoff, BACKOFF_MS_MAX),
    );
    this.#schedule(job, now, delay ?? backoffMs);
  }

  #retryDead(queue: ModelQueue, { ids, from = 0 }: QueueRequest, now: number): ReplyFields {
    let retried = 0;
    for (const id of ids ?? [...queue.jobs.keys()].filter((it) => it >= Number(from))) {
      const job = queue.jobs.get(id);
      if (!job?.isDead) continue;
      this.#schedule(Object.assign(job, { isDead: false, reason: null, attempts: 0 }), now, 0);
      retried += 1;
    }
    return { retried, next: null };
  }
}

function createJobs(
  { values = [], priority = 0, unique }: QueueRequest,
  firstId: number,
): ModelJob[] {
  const state = { attempts: 0, isIsolated: false, isDead: false, reason: null, holder: null };
  const common = { priority, unique: unique ?? null, readyAt: 0, wallAt: 0, place: [], ...state };
  return values.map((value, i) => ({
    id: firstId + i,
    value,
    bytes: pack(value).length,
    ...common,
  }));
}

/** Only a job that ran alone uses its last attempt, and a job runs alone from its second expiry on. */
function recordExpiry(job: ModelJob, maxAttempts: number): void {
  if (!job.isIsolated && maxAttempts > 1) job.attempts = Math.min(job.attempts, maxAttempts - 1);
  job.isIsolated ||= job.attempts >= 2 || job.attempts >= maxAttempts - 1;
  job.reason = 'the lease of the worker expired';
}

function makeDead(job: ModelJob, reason: string): void {
  Object.assign(job, { isDead: true, isIsolated: false, reason });
}

function configure(queue: ModelQueue, request: QueueRequest): ReplyFields {
  const { maxAttempts, maxBytes, backoff } = { ...queue.options, ...request };
  queue.options = { maxAttempts, maxBytes, backoff };
  return queue.options;
}

function purge(queue: ModelQueue, { state }: QueueRequest, now: number): ReplyFields {
  const purged = listJobs(queue).filter((job) =>
    state ? stateOf(job, now) === state : !job.holder,
  );
  for (const { id } of purged) queue.jobs.delete(id);
  return { purged: purged.length, ...(state && { remaining: 0 }) };
}

function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}
