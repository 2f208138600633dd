import { mayRunAgain, type ReleaseKind } from '../../../protocol/client/queue-operations.ts';
import type { RaftmqError } from '../../common/error.ts';
import { describeReason } from './reason.ts';
import { findSpaceError } from './space-errors.ts';

/** Wraps a thrown value, which may itself be null or undefined. */
export type Failure = { readonly reason: unknown };

/** How a run of a job has ended. */
export type Outcome =
  | { readonly kind: 'returned'; readonly result?: unknown }
  | ({ readonly kind: 'threw' } & Failure)
  /** The surroundings of the worker have ended the run, such as a closed pipe. */
  | ({ readonly kind: 'interrupted' } & Failure)
  /** The application has called `retry`. */
  | {
      readonly kind: 'retried';
      readonly delay?: number | undefined;
      readonly reason?: string | undefined;
    };

/** Why the signal of a job has aborted. `lost` means that the job may go to another worker. */
export type Abort = Failure & { readonly cause: 'timeout' | 'shutdown' | 'lost' | 'removed' };

/** What else has happened to the job. */
export type Circumstances = {
  readonly abort: Abort | null;
  /** A handler that has never read its signal cannot have given up because of it. */
  readonly hasReadSignal: boolean;
  /** The error of the application's last attempt to settle the job, if that has failed. */
  readonly rejection: Failure | null;
  /** The settings at the time of the take. */
  readonly maxAttempts: number;
  readonly redeliver: boolean;
};

export type Release = {
  readonly as: ReleaseKind;
  readonly delay?: number | undefined;
  readonly reason?: string | undefined;
  /** Set if the application has asked for the delay of an unused job, so that it must not be dropped. */
  readonly isSnooze?: true;
  /**
   * Set if the job is not at fault. The settings may have changed since the take, so the cluster
   * decides whether it runs again. `as` is then only what the worker expects.
   */
  readonly isInterruption?: true;
};

/**
 * What the worker does with a job. With `leave`, it sends nothing, and the cluster decides when the
 * lease ends (lib/kv/queues/settle/interruptions.ts).
 */
export type Settlement = {
  readonly action: 'ack' | 'leave' | Release;
  /** The failure to report to the application. */
  readonly failure?: Failure | undefined;
  /** Set if the job lacks space. It is then delayed if it returns. */
  readonly spaceError?: RaftmqError;
};

const ACKNOWLEDGE: Settlement = { action: 'ack' };
const UNUSED: Release = { as: 'unused', isInterruption: true };

/** Decides how a job that has started is settled. Only `ack`, `fail` and `snooze` bypass this. */
export function decideSettlement(outcome: Outcome, circumstances: Circumstances): Settlement {
  const { abort, hasReadSignal, rejection, maxAttempts, redeliver } = circumstances;
  /** A job that is not at fault keeps its attempt, provided that it may run again. */
  const spare = (cause: unknown, action: Settlement['action'] = UNUSED): Settlement['action'] =>
    mayRunAgain(maxAttempts, redeliver)
      ? action
      : { as: 'dead', reason: describeReason(cause), isInterruption: true };
  if (outcome.kind === 'interrupted') return { action: spare(outcome.reason) };
  if (outcome.kind === 'retried') {
    const { delay, reason } = outcome;
    const spaceError = findSpaceError(rejection?.reason);
    if (spaceError) return { action: spare(spaceError, { ...UNUSED, delay }), spaceError };
    return { action: { as: 'retry', delay, reason } };
  }
  const noticed = hasReadSignal ? abort : null;
  // An acknowledgement would lose a job whose handler has given up, or drop the rejected steps.
  const failure = outcome.kind === 'threw' ? outcome : (noticed ?? rejection);
  if (failure === null) return ACKNOWLEDGE;
  const spaceError = findSpaceError(rejection?.reason) ?? findSpaceError(failure.reason);
  // The revocation would make the same dead letter, but also one of any job that a waiting take gets.
  if (abort?.cause === 'shutdown')
    return { action: spaceError ? spare(spaceError) : spare(abort.reason, 'leave') };
  if (spaceError) return { action: spare(spaceError), failure, spaceError };
  if (noticed?.cause === 'lost') return { action: 'leave', failure };
  return { action: { as: 'retry', reason: describeReason(failure.reason) }, failure };
}
