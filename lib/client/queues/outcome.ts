import type { ReleaseKind } from '../../protocol/client/queue-operations.ts';
import { describeReason } from './reason.ts';
import { findSpaceError } from './shortage.ts';

/** Wraps a thrown value, which may itself be null or undefined. */
export type Failure = { readonly reason: unknown };

/** How a run of a job has ended. */
export type Outcome =
  | { readonly kind: 'returned' }
  | ({ readonly kind: 'threw' } & Failure)
  /** The application has called `retry`. */
  | {
      readonly kind: 'retried';
      readonly delay?: number | undefined;
      readonly reason?: string | undefined;
    };

/** Why the signal of a job has aborted. `lost` means that the job may go to another worker. */
export type Abort = Failure & { readonly cause: 'timeout' | 'shutdown' | 'lost' };

/** What else has happened to the job. */
export type Circumstances = {
  readonly abort: Abort | null;
  /** A handler that has never read its signal cannot have given up because of it. */
  readonly hasReadSignal: boolean;
  /** The error of the application's last attempt to settle the job, if that has failed. */
  readonly rejection: Failure | null;
  /** Whether the job is known to have a `maxAttempts` of 1. */
  readonly runsOnce: boolean;
};

export type Release = {
  readonly as: ReleaseKind;
  readonly delay?: number | undefined;
  readonly reason?: string | undefined;
  /** Set if the application has asked for the delay of an unused job, so that it must not be dropped. */
  readonly isSnooze?: true;
};

/**
 * What the worker does with a job. With `leave`, it sends nothing, and the end of the lease returns the
 * job. The cluster then refunds the attempt.
 */
export type Settlement = {
  readonly action: 'ack' | 'leave' | Release;
  /** The failure to report to the application. */
  readonly failure?: Failure | undefined;
  /** Set if the job lacks space. The worker then slows down, and delays the job. */
  readonly spaceError?: Error;
};

const ACKNOWLEDGE: Settlement = { action: 'ack' };

/** Decides how a job that has started is settled. A job loses an attempt only by its own fault. */
export function decideSettlement(outcome: Outcome, circumstances: Circumstances): Settlement {
  const { abort, hasReadSignal, rejection, runsOnce } = circumstances;
  if (outcome.kind === 'retried') {
    const { delay, reason } = outcome;
    const spaceError = findSpaceError(rejection?.reason);
    if (spaceError) return { action: { as: 'unused', delay }, spaceError };
    return { action: { as: 'retry', delay, reason } };
  }
  const noticed = hasReadSignal ? abort : null;
  // An acknowledgement would lose a job whose handler has given up, or drop the rejected steps.
  const failure = outcome.kind === 'threw' ? outcome : (noticed ?? rejection);
  if (failure === null) return ACKNOWLEDGE;
  const spaceError = findSpaceError(rejection?.reason) ?? findSpaceError(failure.reason);
  if (abort?.cause === 'shutdown') {
    if (spaceError) return { action: { as: 'unused' } };
    // The revocation would make it a dead letter too, along with any job that a waiting take gets meanwhile.
    return { action: runsOnce ? { as: 'dead', reason: describeReason(abort.reason) } : 'leave' };
  }
  if (spaceError) return { action: { as: 'unused' }, failure, spaceError };
  if (noticed?.cause === 'lost') return { action: 'leave', failure };
  return { action: { as: 'retry', reason: describeReason(failure.reason) }, failure };
}
