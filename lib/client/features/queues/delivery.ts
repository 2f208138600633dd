import type { TakenJob } from '../../../protocol/client/queue-fields.ts';
import { SUSPECT_CRASHES } from '../../../protocol/suspects.ts';
import { clientErrorReply, RaftmqError } from '../../common/error.ts';
import { clientError } from '../../common/request.ts';
import { DeliveredJob } from './delivered-job.ts';
import { encodeResult, type OutgoingResult } from './job-result.ts';
import {
  type Abort,
  decideSettlement,
  type Failure,
  type Outcome,
  type Release,
  type Settlement,
} from './outcome.ts';
import type { ProgressReporter } from './progress-reporter.ts';
import { withoutStack } from './reason.ts';
import type { Claim, Settled, Settler } from './settler.ts';
import { findFullQueueDelay, findSpaceError } from './space-errors.ts';
import type { Job } from './types.ts';

/** Notifies the consumer of a job when it stops needing the worker's capacity. */
export type DeliveryListener = {
  /** Called when the job is being settled or has been aborted. It may be called again. */
  onStopped?(delivery: Delivery): void;
  /** Called once, when the job has been settled or can no longer be. */
  onEnded?(delivery: Delivery): void;
};

/**
 *     buffered ──> running ──> settling ──> ended
 *        │            │          ↓  ↑         ↑
 *        │            │        rejected ──────┤
 *        │            └───────────────────────┤   (left to the end of the lease)
 *        └──> returning ──────────────────────┘
 */
type State =
  | { readonly name: 'buffered' | 'returning' | 'running' }
  | { readonly name: 'settling'; readonly request: Promise<void> }
  /** The cluster has rejected a settlement, so the job must be settled again. */
  | ({ readonly name: 'rejected' } & Failure)
  /** `failure` is set if the job was lost before its settlement took effect. */
  | { readonly name: 'ended'; readonly failure?: Failure };

const NO_ROOM = 'the queue or the cluster had no space for it; raise maxBytes, or free some space';
const BUFFERED: State = { name: 'buffered' };
const RUNNING: State = { name: 'running' };
const ENDED: State = { name: 'ended' };

/** A job that this process holds. The application sees only `job`. */
export class Delivery {
  readonly job: Job;
  /** Whether the job is known to have been removed. Nothing that follows is a failure. */
  isRemoved = false;
  readonly #crashes: number;
  readonly #claim: Claim;
  readonly #settler: Settler;
  readonly #listener: DeliveryListener;
  readonly #signal = new LazySignal();
  #state: State = BUFFERED;
  #startedAtMs = 0;
  #progress: ProgressReporter | null = null;

  constructor(taken: TakenJob, claim: Claim, settler: Settler, listener: DeliveryListener) {
    this.#crashes = taken.crashes ?? 0;
    this.#claim = claim;
    this.#settler = settler;
    this.#listener = listener;
    this.job = new DeliveredJob(taken, claim.maxAttempts, this);
    claim.lease.hold(this);
  }

  get claimId(): number {
    return this.#claim.id;
  }

  /** Whether the application has seen the job, and the job has not ended. */
  get isActive(): boolean {
    return this.isOpen || this.#state.name === 'settling';
  }

  /** Whether the application can settle the job. */
  get isOpen(): boolean {
    return this.#state.name === 'running' || this.#state.name === 'rejected';
  }

  /** Whether the job may go to another worker. Reading this checks the clock. */
  get isAborted(): boolean {
    return this.#claim.lease.signal.aborted || this.#signal.abort !== null;
  }

  get signal(): AbortSignal {
    // The check of the clock aborts the job if its lease has run out.
    void this.isAborted;
    return this.#signal.read();
  }

  get hasReadSignal(): boolean {
    return this.#signal.isRead;
  }

  /** Must be called just before the application gets the job. */
  start(nowMs: number): void {
    this.#startedAtMs = nowMs;
    this.#state = RUNNING;
    if (this.#crashes >= SUSPECT_CRASHES) this.#settler.reporter.onSuspect(this.job, this.#crashes);
  }

  /** Returns the job if it has not started. If that fails, the job returns when its lease ends. */
  returnUnused(): void {
    if (this.#state.name !== 'buffered') return;
    this.#state = { name: 'returning' };
    const end = (): void => this.#end(ENDED, true);
    this.#settler.settle(this.#claim, this.job.id, { as: 'unused' }).then(end, end);
    this.#listener.onStopped?.(this);
  }

  abort(cause: Abort['cause'], reason: unknown): void {
    this.#signal.trigger({ cause, reason });
    this.#listener.onStopped?.(this);
    // The application may have abandoned a job that lacks space, and nothing else would spare it.
    const state = this.#state;
    if (cause === 'shutdown' && state.name === 'rejected' && findSpaceError(state.reason))
      this.finish({ kind: 'threw', reason: state.reason });
  }

  /** Aborts a job that has been removed. The cluster keeps its turn and its key until it is settled. */
  onRemoved(): void {
    // A job that is being settled is lost if that has succeeded, and otherwise the reply says why.
    if (this.isRemoved || !(this.isOpen || this.#state.name === 'buffered')) return;
    this.isRemoved = true;
    this.abort('removed', withoutStack(clientError('work', 'JOB_LOST', describeRemoval(this.job))));
    this.returnUnused();
  }

  reportProgress(value: unknown): Promise<void> {
    if (!this.isOpen) return Promise.resolve();
    this.#progress ??= this.#settler.createProgressReporter(this.#claim, this.job);
    return this.#progress.report(value);
  }

  /** Acknowledges the job, or releases it if `release` is given. */
  settle(release: Release | null, steps: readonly unknown[] = [], value?: unknown): Promise<void> {
    const op = release === null ? 'queue.ack' : 'queue.release';
    const { id } = this.job;
    if (!this.isOpen) {
      if (this.isRemoved && release) return Promise.resolve();
      const message = `job ${id} was already settled, or has timed out; settle each job once`;
      return Promise.reject(clientError(op, 'JOB_LOST', message));
    }
    this.#progress?.flush();
    const { resultBytes } = this.#claim;
    const result =
      value === undefined || resultBytes === undefined
        ? null
        : encodeResult(id, value, resultBytes);
    const sent =
      steps.length > 0
        ? this.#settler.acknowledgeWith(this.#claim, id, steps, result)
        : this.#settler.settle(this.#claim, id, release, result);
    const request = sent.then(
      (settled) => this.#onReply(op, settled, result),
      (reason: unknown) => this.#onError(reason),
    );
    this.#state = { name: 'settling', request };
    this.#claim.lease.renewIfOverdue();
    this.#listener.onStopped?.(this);
    return request;
  }

  /** Settles the job as `decideSettlement` says. */
  conclude(outcome: Outcome): Promise<void> {
    const result = outcome.kind === 'returned' ? outcome.result : undefined;
    return this.#execute(this.#decide(outcome), result);
  }

  /** Settles the job after its handler has ended, unless the handler has done so, and reports a failure. */
  finish(outcome: Outcome): void {
    const state = this.#state;
    if (this.isOpen) {
      // A job that cannot be settled was removed, or is delivered again because its lease has ended.
      this.conclude(outcome).catch((reason: unknown) => this.#onFailure(reason));
      return;
    }
    if (outcome.kind === 'threw') this.#onFailure(outcome.reason);
    if (state.name === 'ended' && state.failure) this.#onFailure(state.failure.reason);
    // The handler's own settlement may still fail.
    if (state.name === 'settling')
      state.request.catch((reason: unknown) => this.finish({ kind: 'threw', reason }));
  }

  /** Reports that this attempt has failed. Only the first call has an effect. */
  report(reason: unknown, isRefunded = false): void {
    if (!this.isRemoved) this.#settler.reporter.onAttemptFailed(reason, this.job, isRefunded);
  }

  /** An error that follows a shutdown is not the fault of the job. */
  #onFailure(reason: unknown): void {
    if (this.#signal.abort?.cause !== 'shutdown') this.report(reason);
  }

  #decide(outcome: Outcome): Settlement {
    if (this.isRemoved) return { action: { as: 'unused' } };
    const { hasReadSignal } = this;
    if (hasReadSignal) void this.isAborted;
    const rejection = this.#state.name === 'rejected' ? this.#state : null;
    const [{ abort }, { redeliver }, { maxAttempts }] = [this.#signal, this.#claim, this.job];
    return decideSettlement(outcome, { abort, hasReadSignal, rejection, maxAttempts, redeliver });
  }

  #execute({ action, failure, spaceError }: Settlement, result: unknown): Promise<void> {
    const isRefunded = typeof action !== 'string' && action.as === 'unused';
    if (failure) this.report(failure.reason, isRefunded);
    if (action === 'ack') return this.settle(null, [], result);
    if (action === 'leave') {
      // `onError` may have settled the job.
      if (this.isOpen) this.#end(ENDED, false);
      return Promise.resolve();
    }
    if (!spaceError) return this.settle(action);
    const { shortage } = this.#settler;
    const isQueueFull = spaceError.code === 'QUEUE_FULL';
    // A full queue says nothing about the worker's other jobs, which may publish elsewhere. But jobs
    // that cannot wait would all become dead letters at the worker's full speed.
    if (!isQueueFull || !isRefunded) shortage.slowDown(this.#startedAtMs);
    shortage.flagsWrites ||= !isQueueFull;
    if (!isRefunded) return this.settle(action);
    shortage.warn(spaceError);
    // The delay lets the jobs behind this one run, which may free the space that it needs.
    const delayMs = isQueueFull ? findFullQueueDelay(this.job) : shortage.delayMs;
    return this.settle({ ...action, delay: action.delay ?? delayMs });
  }

  #onReply(op: string, settled: Settled, result: OutgoingResult | null): void {
    const { lost, removed, isInDoubt, unstored } = settled;
    const { id } = this.job;
    if (!lost.includes(id)) {
      const problem = result && (result.error ?? (unstored?.includes(id) && NO_ROOM));
      if (problem) this.#settler.reporter.onNotStored('result', this.job, problem);
      return this.#end(ENDED, true);
    }
    this.isRemoved ||= removed?.includes(id) === true;
    const isUnknown = isInDoubt && !this.isRemoved;
    const message = this.isRemoved ? describeRemoval(this.job) : describeLoss(this.job, isInDoubt);
    const reply = clientErrorReply('JOB_LOST', message, isUnknown ? 'unknown' : 'rejected');
    const reason = withoutStack(new RaftmqError(op, reply));
    this.#end({ name: 'ended', failure: { reason } }, true);
    this.abort('lost', reason);
    // Giving up a removed job has its effect, whereas an acknowledgement has stored no result and run no step.
    if (this.isRemoved && op === 'queue.release') return;
    throw reason;
  }

  #onError(reason: unknown): never {
    if (this.#claim.lease.signal.aborted) this.#end({ name: 'ended', failure: { reason } }, false);
    else this.#state = { name: 'rejected', reason };
    throw reason;
  }

  #end(state: State, isSettled: boolean): void {
    this.#state = state;
    this.#claim.lease.forget(this, isSettled);
    this.#listener.onEnded?.(this);
  }
}

function describeRemoval({ id }: Job): string {
  return `job ${id} was removed, or its queue was deleted; stop working on it`;
}

function describeLoss({ id }: Job, isInDoubt: boolean): string {
  return isInDoubt
    ? `job ${id} is no longer held by this worker. An earlier attempt, whose reply was lost, may have settled it; or its lease ended, it was removed, or its queue was deleted`
    : `job ${id} is no longer held by this worker, so nothing was changed: its lease ended, it was removed, or its queue was deleted`;
}

/** Most handlers never read their signal, and a controller costs more than the rest of a job. */
class LazySignal {
  /** The first abort, which is the one that the signal shows. */
  abort: Abort | null = null;
  #controller: AbortController | null = null;

  get isRead(): boolean {
    return this.#controller !== null;
  }

  read(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.abort) this.#controller.abort(this.abort.reason);
    return this.#controller.signal;
  }

  trigger(abort: Abort): void {
    this.abort ??= abort;
    this.#controller?.abort(this.abort.reason);
  }
}
