import { type ReleaseKind, SHORT_REASON_BYTES } from '../../protocol/client/queue-operations.ts';
import { RaftmqError } from '../error.ts';
import { hasCode, isFatal, isTransient } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import type { Arguments } from '../request.ts';
import { backoffMs, retry } from '../retry.ts';
import type { ErrorReporter } from './error-reporter.ts';
import { describeReason } from './reason.ts';
import { Shortage } from './shortage.ts';
import type { WorkerLease } from './worker-lease.ts';

/** The jobs of one take. */
export type Claim = { readonly id: number; readonly lease: WorkerLease };

export type Release = {
  readonly as: ReleaseKind;
  readonly delay?: number | undefined;
  readonly reason?: string | undefined;
  /** Set if the application has asked for the delay of an unused job, so that it must not be dropped. */
  readonly isSnooze?: true;
};

/** The result of a request that settles jobs. */
export type Settled = {
  /** The jobs that their claim no longer held. */
  readonly lost: readonly number[];
  /** Whether an earlier attempt, whose outcome is unknown, may have settled those jobs. */
  readonly isInDoubt: boolean;
};

/** A request with this many IDs is accepted however low `client.valueBytes` is. */
const BATCH_IDS_MAX = 256;

type Batch = { readonly ids: number[]; readonly settled: Promise<Settled> };

/** Acknowledges and releases the jobs of one worker. Those that are settled together share a request. */
export class Settler {
  readonly shortage: Shortage;
  readonly reporter: ErrorReporter;
  readonly #environment: RecipeEnvironment;
  readonly #queue: string;
  readonly #batches = new Map<number | string, Batch>();
  readonly #inFlight = new Set<Promise<unknown>>();

  constructor(environment: RecipeEnvironment, queue: string, reporter: ErrorReporter) {
    this.reporter = reporter;
    this.#environment = environment;
    this.#queue = queue;
    this.shortage = new Shortage(environment, queue);
  }

  /** Resolves when the requests so far have ended. */
  async drain(): Promise<void> {
    // A waiting take may get a job that was just released, which is then released again.
    while (this.#inFlight.size > 0) await Promise.allSettled(this.#inFlight);
  }

  /** Acknowledges a job, or releases it if `release` is given. */
  settle(claim: Claim, id: number, release: Release | null): Promise<Settled> {
    const key = release === null ? claim.id : JSON.stringify([claim.id, release]);
    const batch = this.#batches.get(key) ?? this.#startBatch(key, claim, release);
    if (batch.ids.push(id) === BATCH_IDS_MAX) this.#batches.delete(key);
    return batch.settled;
  }

  /** Acknowledges a job in one transaction with `steps`. */
  acknowledgeWith(claim: Claim, id: number, steps: readonly unknown[]): Promise<Settled> {
    const ack = { op: 'queue.ack', queue: this.#queue, claim: claim.id, ids: [id] };
    const then = [ack, ...steps];
    return this.#track(this.#send(claim.lease, 'txn', { then }, [id]));
  }

  #startBatch(key: number | string, claim: Claim, release: Release | null): Batch {
    const ids: number[] = [];
    const settled = new Promise<Settled>((resolve) => {
      this.#environment.clock.next(() => {
        this.#batches.delete(key);
        const args = { queue: this.#queue, claim: claim.id, ids, ...release };
        resolve(this.#send(claim.lease, release ? 'queue.release' : 'queue.ack', args, ids));
      });
    });
    const batch = { ids, settled: this.#track(settled) };
    this.#batches.set(key, batch);
    return batch;
  }

  #track(request: Promise<Settled>): Promise<Settled> {
    const forget = (): boolean => this.#inFlight.delete(request);
    this.#inFlight.add(request);
    request.then(forget, forget);
    return request;
  }

  /** Keeps trying while the lease lasts, since the jobs would otherwise stay with it forever. */
  async #send(lease: WorkerLease, op: string, args: Arguments, ids: number[]): Promise<Settled> {
    const { clock } = this.#environment;
    const subject = `the settlement of a job of the queue ${this.#queue}`;
    const stall = this.reporter.track('settle', subject);
    /** The first error after which the request may have taken effect. */
    let doubt: RaftmqError | null = null;
    let lacksSpace = false;
    const retries = (reason: unknown): boolean => {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.outcome === 'unknown') doubt ??= reason;
      // The other errors of a transaction are due to the caller's steps.
      const isTooNew = args['isSnooze'] === true && reason.code === 'BAD_REQUEST';
      const isFinal = op === 'txn' ? !isTransient(reason) : isFatal(reason);
      if (isTooNew && this.shortage.canDelay && !lease.signal.aborted) return true;
      if (isFinal && op !== 'txn' && !isTooNew) lease.abandon(reason);
      if (isFinal || lease.signal.aborted) throw doubt ?? reason;
      lacksSpace = reason.code === 'NO_SPACE';
      if (lacksSpace) this.shortage.onError(reason);
      return true;
    };
    const delayMs = (failures: number): number =>
      lacksSpace ? this.shortage.delayMs : backoffMs(failures, 1);
    const lost = await retry(clock, { stall, retries, delayMs }, async () => {
      try {
        const result = await this.#request(lease, op, args);
        return (result['lost'] as number[] | undefined) ?? [];
      } catch (reason) {
        if (hasCode(reason, 'JOB_LOST')) return ids;
        throw reason;
      }
    });
    if (op !== 'queue.release') this.shortage.onAcknowledged();
    return { lost, isInDoubt: doubt !== null };
  }

  /** Sends a request. If there is no space for a release, it tries one that needs less. */
  #request(lease: WorkerLease, op: string, args: Arguments): Promise<Arguments> {
    const sent = args['isSnooze'] ? { ...args, isSnooze: undefined } : args;
    const result = this.#environment.client.request(op, sent, { resendUntil: lease.signal });
    if (op !== 'queue.release' || sent !== args) return result;
    return result.catch((reason: unknown) => {
      // A node that has not received cluster version 6 yet rejects a delay for an unused job.
      const isTooNew = args['as'] === 'unused' && hasCode(reason, 'BAD_REQUEST');
      const smaller = (isTooNew || hasCode(reason, 'NO_SPACE')) && reduceRelease(args as Release);
      if (!smaller) throw reason;
      return this.#request(lease, op, smaller);
    });
  }
}

/** Returns a release that needs less space, or null if there is none. */
function reduceRelease(release: Release): Release | null {
  const { as, delay, reason } = release;
  // A delayed job needs a row of its own for its value.
  if (as === 'unused') return delay === undefined ? null : { ...release, delay: undefined };
  if (reason === undefined || Buffer.byteLength(reason) <= SHORT_REASON_BYTES) return null;
  return { ...release, reason: describeReason(reason, SHORT_REASON_BYTES) };
}
