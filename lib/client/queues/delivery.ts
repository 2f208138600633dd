import { renameStepTimes } from '../calls/ttl.ts';
import { checkCall, checkOptions, encodeValue } from '../calls/validate.ts';
import { clientErrorReply, RaftmqError } from '../error.ts';
import type { TxnOp } from '../operations.ts';
import { clientError, NO_OPTIONS } from '../request.ts';
import { resolveDelay } from './delay.ts';
import { describeReason, withoutStack } from './reason.ts';
import type { Claim, Release, Settled, Settler } from './settler.ts';
import { findSpaceError } from './shortage.ts';
import type { Job } from './types.ts';

/** A job as `queue.take` returns it. */
export type TakenJob = { readonly id: number; readonly attempt: number; readonly value: unknown };

/** Notifies the consumer of a job when it stops needing the worker's capacity. */
export type DeliveryListener = {
  /** Called when the job is being settled or has been aborted. It may be called again. */
  onStopped(delivery: Delivery): void;
  /** Called once, when the job has been settled or can no longer be. */
  onEnded(delivery: Delivery): void;
};

/** The state of a job that this process holds. The application sees only `job`. */
export class Delivery {
  readonly job: Job;
  /** The request that is settling the job, or has settled it. It is null again if that fails. */
  settlement: Promise<void> | null = null;
  /** Set if the job has failed for lack of space, so that a retry must not use an attempt. */
  spaceError: Error | null = null;
  /** The error of the last attempt to settle the job, unless another one has started since. */
  failedSettlement: { readonly reason: unknown } | null = null;
  readonly #claim: Claim;
  readonly #settler: Settler;
  readonly #listener: DeliveryListener;
  /** Most handlers never read the signal, and a controller costs more than the rest of a job. */
  #controller: AbortController | null = null;
  #aborted: { readonly reason: unknown } | null = null;
  #isReported = false;

  constructor(taken: TakenJob, claim: Claim, settler: Settler, listener: DeliveryListener) {
    this.#claim = claim;
    this.#settler = settler;
    this.#listener = listener;
    this.job = new DeliveredJob(taken, this);
    claim.lease.hold(this);
  }

  /** Whether the job may go to another worker. Reading this checks the clock. */
  get isAborted(): boolean {
    return this.#claim.lease.signal.aborted || this.#aborted !== null;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.isAborted && this.#aborted) this.#controller.abort(this.#aborted.reason);
    return this.#controller.signal;
  }

  /** Whether the job was aborted and its handler has read the signal, so it may have given up. */
  get isInterrupted(): boolean {
    return this.#controller !== null && this.isAborted;
  }

  abort(reason: unknown): void {
    this.#aborted ??= { reason };
    this.#controller?.abort(reason);
    this.#listener.onStopped(this);
  }

  /** Acknowledges the job, or releases it if `release` is given. */
  settle(release: Release | null, steps: readonly unknown[] = []): Promise<void> {
    const op = release === null ? 'queue.ack' : 'queue.release';
    const { id } = this.job;
    if (this.settlement !== null) {
      const message = `job ${id} was already settled, or has timed out; settle each job once`;
      return Promise.reject(clientError(op, 'JOB_LOST', message));
    }
    this.failedSettlement = null;
    const request =
      steps.length > 0
        ? this.#settler.acknowledgeWith(this.#claim, id, steps)
        : this.#settler.settle(this.#claim, id, this.#spareAttempt(release));
    this.settlement = request.then(
      (settled) => this.#onReply(op, settled),
      (reason: unknown) => this.#onError(reason),
    );
    this.#claim.lease.renewIfOverdue();
    this.#listener.onStopped(this);
    return this.settlement;
  }

  /** Reports that this attempt has failed. Only the first call has an effect. */
  report(reason: unknown): void {
    if (this.#isReported) return;
    this.#isReported = true;
    this.#settler.reporter.onAttemptFailed(reason, this.job);
  }

  /** If the request fails, the job returns when its lease ends. */
  returnIfLackingSpace(): void {
    if (this.spaceError && this.settlement === null) this.settle({ as: 'unused' }).catch(() => {});
  }

  #spareAttempt(release: Release | null): Release | null {
    if (release?.as !== 'retry' || this.spaceError === null) return release;
    const { shortage } = this.#settler;
    shortage.onError(this.spaceError);
    // The delay lets the jobs behind this one run, which may free the space that it needs.
    const delay = shortage.canDelay ? (release.delay ?? shortage.delayMs) : undefined;
    return { as: 'unused', delay };
  }

  #onReply(op: string, { lost, isInDoubt }: Settled): void {
    const { id } = this.job;
    this.#end(true);
    if (!lost.includes(id)) return;
    const message = isInDoubt
      ? `job ${id} is no longer held by this worker. An earlier attempt, whose reply was lost, may have settled it; or its lease ended, it was removed, or its queue was deleted`
      : `job ${id} is no longer held by this worker, so nothing was changed: its lease ended, it was removed, or its queue was deleted`;
    const outcome = isInDoubt ? 'unknown' : 'rejected';
    const error = withoutStack(new RaftmqError(op, clientErrorReply('JOB_LOST', message, outcome)));
    this.abort(error);
    throw error;
  }

  #onError(reason: unknown): never {
    this.spaceError = findSpaceError(reason);
    this.failedSettlement = { reason };
    if (this.#claim.lease.signal.aborted) this.#end(false);
    else this.settlement = null;
    throw reason;
  }

  #end(isSettled: boolean): void {
    this.#claim.lease.forget(this, isSettled);
    this.#listener.onEnded(this);
  }
}

/** Its methods are bound, so that a handler can destructure its argument. */
class DeliveredJob implements Job {
  readonly id: number;
  readonly value: unknown;
  readonly attempt: number;
  readonly #delivery: Delivery;

  constructor({ id, value, attempt }: TakenJob, delivery: Delivery) {
    this.id = id;
    this.value = value;
    this.attempt = attempt;
    this.#delivery = delivery;
  }

  static returnUnused(job: Job): Promise<void> {
    return (job as DeliveredJob).#delivery.settle({ as: 'unused' });
  }

  static retryFor(job: Job, reason: string): Promise<void> {
    return (job as DeliveredJob).#delivery.settle({ as: 'retry', reason: describeReason(reason) });
  }

  get signal(): AbortSignal {
    return this.#delivery.signal;
  }

  readonly ack: Job['ack'] = (options) => {
    return options === undefined ? this.#delivery.settle(null) : this.#ackWith(options);
  };

  readonly retry: Job['retry'] = async (options = {}) => {
    checkOptions('queue.release', options, ['delayMs']);
    const delay =
      options.delayMs == null ? undefined : resolveDelay('queue.release', options.delayMs);
    await this.#delivery.settle({ as: 'retry', delay });
  };

  readonly snooze: Job['snooze'] = async (delayMs) => {
    // Without a delay, an unused job would return to the front of the queue.
    const delay = Math.max(1, resolveDelay('snooze', delayMs));
    await this.#delivery.settle({ as: 'unused', delay, isSnooze: true });
  };

  readonly fail: Job['fail'] = (reason) => {
    const text = reason === undefined ? undefined : describeReason(reason);
    const delivery = this.#delivery;
    if (delivery.settlement === null) delivery.report(reason ?? 'the worker failed the job');
    return delivery.settle({ as: 'dead', reason: text });
  };

  async #ackWith(options: { readonly then?: readonly TxnOp[] | undefined }): Promise<void> {
    checkOptions('queue.ack', options, ['then']);
    checkCall('txn', options, NO_OPTIONS);
    const steps = (renameStepTimes(options)['then'] ?? []) as readonly unknown[];
    // The request may be sent again, when the caller may have changed the values.
    await this.#delivery.settle(
      null,
      steps.map((step) => encodeValue('queue.ack', step)),
    );
  }
}

/** `raftmq work` returns a job whose command cannot start, and reports failed attempts itself. */
export const { returnUnused, retryFor } = DeliveredJob;
