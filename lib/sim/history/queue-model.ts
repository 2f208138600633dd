import { isDeepStrictEqual } from 'node:util';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { ReplyFields } from './operation.ts';

/** The arguments of the queue operations that simulated clients send. */
export type QueueRequest = {
  readonly op: string;
  readonly queue?: string;
  readonly values?: readonly string[];
  readonly delay?: number;
  readonly once?: string;
  readonly lease?: number | 'keep';
  readonly limit?: number;
  readonly serial?: number;
  readonly claim?: number;
  readonly ids?: readonly number[];
  readonly as?: 'retry' | 'dead' | 'unused';
  readonly maxAttempts?: number;
  readonly maxBytes?: number;
  readonly backoff?: number;
};

export type TakenJob = { readonly id: number; readonly attempt: number; readonly value: string };

type Job = {
  readonly id: number;
  readonly value: string;
  attempts: number;
  readyAt: number;
  /** True if the job is delivered one per lease, because a lease has expired while it held it. */
  isIsolated: boolean;
  isDead: boolean;
  holder: { readonly lease: number; readonly claim: number } | null;
};

type Queue = {
  /** In the order of their IDs. */
  readonly jobs: Map<number, Job>;
  readonly onceIds: Map<string, readonly number[]>;
  options: { readonly maxAttempts: number; readonly maxBytes: number; readonly backoff: number };
  published: number;
  acknowledged: number;
};

const DEFAULT_OPTIONS = { maxAttempts: 5, maxBytes: 256 << 20, backoff: 1000 };

/**
 * A reference model of the work queues in docs/protocol.md. It has no size limit but `maxBytes`,
 * never forgets a `once` key, and cannot purge or delete a queue. Its values are short strings.
 */
export class QueueModel {
  /** The jobs that each claim started with. */
  readonly claims = new Map<number, readonly TakenJob[]>();
  readonly #queues = new Map<string, Queue>();
  /** By lease, the last take with a serial that delivered jobs. */
  readonly #lastTakes = new Map<number, { readonly serial: number; readonly claim: number }>();
  #lastJobId = 0;

  /**
   * Returns the reply without `index`, and for a take also without `jobs`.
   *
   * @param now The log time.
   * @param claim The ID for the claim, if the request is a take.
   */
  write(request: QueueRequest, now: number, claim: number): ReplyFields {
    const queue = this.#open(request);
    const { op, ids } = request;
    if (op === 'queue.publish') return this.#publish(queue, request, now);
    if (op === 'queue.take') return this.#take(queue, request, now, claim);
    if (op === 'queue.ack' || op === 'queue.release') return this.#settle(queue, request, now);
    if (op === 'queue.configure') {
      const { maxAttempts, maxBytes, backoff } = { ...queue.options, ...request };
      queue.options = { maxAttempts, maxBytes, backoff };
      return queue.options;
    }
    const dead = listJobs(queue).filter(({ id, isDead }) => isDead && (ids?.includes(id) ?? true));
    for (const job of dead) Object.assign(job, { isDead: false, attempts: 0, readyAt: now });
    return { retried: dead.length, next: null };
  }

  /** Returns the IDs of an acknowledgement or a release that its claim does not hold. */
  findLost(request: QueueRequest): readonly number[] {
    const { jobs } = this.#open(request);
    return (request.ids ?? []).filter((id) => jobs.get(id)?.holder?.claim !== request.claim);
  }

  endLease(lease: number, end: 'expired' | 'revoked' | 'unused'): void {
    for (const queue of this.#queues.values()) {
      for (const job of listJobs(queue).filter(({ holder }) => holder?.lease === lease)) {
        job.holder = null;
        if (end === 'unused') job.attempts -= 1;
        job.isDead = job.attempts >= queue.options.maxAttempts;
        job.isIsolated = !job.isDead && (job.isIsolated || end === 'expired');
      }
    }
  }

  /** Returns whether the current state explains the reply to `queue.info` or `queue.dead`. */
  matches(request: QueueRequest, reply: ReplyFields, now: number): boolean {
    const queue = this.#open(request);
    if (request.op === 'queue.info')
      return isDeepStrictEqual(reply, { ...reply, ...this.#summarize(queue, now) });
    const toLetter = ({ id, value, attempts }: Job) => ({ id, value, attempts });
    const dead = listJobs(queue).filter(({ isDead }) => isDead);
    return isDeepStrictEqual((reply['jobs'] as readonly Job[]).map(toLetter), dead.map(toLetter));
  }

  #summarize(queue: Queue, now: number): ReplyFields {
    const counts = { ready: 0, running: 0, delayed: 0, dead: 0 };
    for (const job of listJobs(queue)) counts[stateOf(job, now)] += 1;
    const { published, acknowledged, options } = queue;
    const bytes = countBytes(listJobs(queue).map(({ value }) => value));
    return { ...counts, bytes, published, acknowledged, ...options };
  }

  #open({ queue: name = '' }: QueueRequest): Queue {
    const totals = { published: 0, acknowledged: 0, options: DEFAULT_OPTIONS };
    const queue = this.#queues.get(name) ?? { jobs: new Map(), onceIds: new Map(), ...totals };
    this.#queues.set(name, queue);
    return queue;
  }

  #publish(queue: Queue, { values = [], delay = 0, once }: QueueRequest, now: number): ReplyFields {
    const earlier = once === undefined ? undefined : queue.onceIds.get(once);
    if (earlier) return { ids: earlier };
    const stored = listJobs(queue).map(({ value }) => value);
    if (countBytes([...stored, ...values]) > queue.options.maxBytes)
      return { ok: false, code: 'QUEUE_FULL' };
    const ids = values.map((value) => {
      this.#lastJobId += 1;
      const id = this.#lastJobId;
      const state = { attempts: 0, isIsolated: false, isDead: false, holder: null };
      queue.jobs.set(id, { id, value, readyAt: timeAfter(now, delay), ...state });
      return id;
    });
    if (once !== undefined) queue.onceIds.set(once, ids);
    queue.published += ids.length;
    return { ids };
  }

  #take(queue: Queue, request: QueueRequest, now: number, claim: number): ReplyFields {
    const { limit = 1, serial } = request;
    const lease = Number(request.lease);
    const last = this.#lastTakes.get(lease);
    if (last && serial !== undefined && serial <= last.serial)
      return serial < last.serial ? { ok: false, code: 'BAD_REQUEST' } : { claim: last.claim };
    const ready = listJobs(queue)
      .filter((job) => stateOf(job, now) === 'ready')
      .sort((a, b) => a.readyAt - b.readyAt);
    const holdsIsolated = listJobs(queue).some((j) => j.isIsolated && j.holder?.lease === lease);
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

  #settle(queue: Queue, request: QueueRequest, now: number): ReplyFields {
    const { ids = [], as, delay } = request;
    const { maxAttempts, backoff } = queue.options;
    const lost = this.findLost(request);
    for (const job of listJobs(queue)) {
      if (!ids.includes(job.id) || lost.includes(job.id)) continue;
      job.holder = null;
      if (as === undefined) {
        queue.jobs.delete(job.id);
        queue.acknowledged += 1;
      } else if (as === 'unused') job.attempts -= 1;
      else {
        job.isIsolated = false;
        job.isDead = as === 'dead' || job.attempts >= maxAttempts;
        job.readyAt = timeAfter(now, delay ?? backoff * 2 ** (job.attempts - 1));
      }
    }
    return { lost };
  }
}

function listJobs({ jobs }: Queue): Job[] {
  return [...jobs.values()];
}

function stateOf(job: Job, now: number): 'ready' | 'running' | 'delayed' | 'dead' {
  if (job.isDead) return 'dead';
  if (job.holder) return 'running';
  return job.readyAt > now ? 'delayed' : 'ready';
}

function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

/** MessagePack encodes an ASCII string of up to 31 characters with one byte of overhead. */
function countBytes(values: readonly string[]): number {
  return values.reduce((sum, { length }) => sum + length + 1, 0);
}
