import { isNativeError } from 'node:util/types';
import { printable } from '../../../util/characters.ts';
import { plural } from '../../../util/plural.ts';
import type { Stall } from '../../time/stalls.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { describeReason, withoutStack } from './reason.ts';
import type { Job } from './types.ts';

export type ErrorHandler = (error: Error, job?: Job) => unknown;

/** Without `onError`, a worker prints this many errors in each interval, and counts the rest. */
const PRINTS_MAX = 10;
const PRINT_INTERVAL_MS = 10_000;
const PRINTED_BYTES_MAX = 4096;
/** A worker retries several times a second during an outage, which `onError` need not see. */
const OUTAGE_REPEAT_MS = 1000;

/** Passes the failures of one worker to its `onError`, or prints them. */
export class ErrorReporter {
  readonly #environment: FeatureEnvironment;
  readonly #queue: string;
  readonly #onError: ErrorHandler | null;
  readonly #failedJobs = new WeakSet<Job>();
  /** The number of errors in the current interval. */
  #count = 0;
  #outageReportedAtMs = Number.NEGATIVE_INFINITY;

  constructor(environment: FeatureEnvironment, queue: string, onError: ErrorHandler | null) {
    this.#environment = environment;
    this.#queue = queue;
    this.#onError = onError;
  }

  /** Reports only the first failure of each delivery. */
  onAttemptFailed(reason: unknown, job: Job, isRefunded = false): void {
    if (this.#failedJobs.has(job)) return;
    this.#failedJobs.add(job);
    if (this.#onError) return this.#call(reason, job);
    // `Shortage` warns about a job that keeps its attempt.
    if (isRefunded) return;
    this.#print(
      `job ${job.id} of the queue ${this.#queue} failed on attempt ${job.attempt}`,
      reason,
    );
  }

  /** Reports a job that may kill this process. No rate applies, because any one may be the last. */
  onSuspect(job: Job, crashes: number): void {
    const message = `starting job ${job.id} of the queue ${this.#queue}, whose worker has crashed ${crashes} times while holding it; if this process dies now, that job may be the cause`;
    if (this.#onError) this.#call(createNotice('JOB_SUSPECT', message), job);
    else this.#environment.stalls.print(printable(`raftmq: ${message}`));
  }

  /** Reports that a result or a progress report was not stored, which does not fail the job. */
  onNotStored(what: 'result' | 'progress', job: Job, reason: unknown): void {
    const subject = `the ${what} of job ${job.id} of the queue ${this.#queue} was not stored`;
    const cause = describeReason(withoutFrames(reason));
    if (this.#onError)
      this.#call(createNotice('NOT_STORED', `${subject}: ${cause}`, { cause: reason }), job);
    else this.#print(subject, cause);
  }

  onLeaseLost(reason: unknown): void {
    this.#outageReportedAtMs = this.#environment.clock.now();
    if (this.#onError) this.#call(reason);
    else
      this.#print(`the worker of the queue ${this.#queue} lost its lease`, withoutFrames(reason));
  }

  /** Reports the error that has ended the worker. */
  onStopped(reason: unknown, isWatched: () => boolean): void {
    if (this.#onError) return this.#call(reason);
    this.#environment.stalls.onEnded(`the worker of the queue ${this.#queue}`, reason, isWatched);
  }

  /** Follows a task of the worker that retries in the background. See `StallReporter.track`. */
  track(kind: string, subject: string): Stall {
    if (this.#onError === null) return this.#environment.stalls.track(kind, subject);
    return { onFailure: (reason) => this.#onOutage(reason), onProgress: () => {} };
  }

  #onOutage(reason: unknown): void {
    const now = this.#environment.clock.now();
    if (now - this.#outageReportedAtMs < OUTAGE_REPEAT_MS) return;
    this.#outageReportedAtMs = now;
    this.#call(reason);
  }

  /** A mistake in `onError` must neither stop the worker nor hide the original error. */
  #call(reason: unknown, job?: Job): void {
    const call = async (): Promise<unknown> => this.#onError?.(toError(reason), job);
    call().catch((thrown: unknown) => {
      const [original] = describeReason(reason).split('\n');
      this.#print(`onError of the queue ${this.#queue} failed for the error "${original}"`, thrown);
    });
  }

  #print(subject: string, reason: unknown): void {
    const { clock, stalls } = this.#environment;
    if (this.#count === 0) clock.after(PRINT_INTERVAL_MS, () => this.#endInterval());
    this.#count += 1;
    if (this.#count > PRINTS_MAX) return;
    const lines = `raftmq: ${subject}: ${describeReason(reason, PRINTED_BYTES_MAX)}`.split('\n');
    // The text may come from the value of a job, and must not control the terminal.
    stalls.print(lines.map(printable).join('\n  '));
  }

  #endInterval(): void {
    const hidden = this.#count - PRINTS_MAX;
    this.#count = 0;
    if (hidden <= 0) return;
    this.#environment.stalls.print(
      `raftmq: the worker of the queue ${printable(this.#queue)} had ${plural(hidden, 'more error')} in ${PRINT_INTERVAL_MS / 1000} s; pass onError to see all of them`,
    );
  }
}

/** Returns an error about a job that has not failed. Its code distinguishes it from what a handler throws. */
function createNotice(
  code: 'JOB_SUSPECT' | 'NOT_STORED',
  message: string,
  options?: ErrorOptions,
): Error {
  return Object.assign(withoutStack(new Error(message, options)), { code });
}

function toError(reason: unknown): Error {
  // An error from another realm, as under Jest, is not an instance of this realm's class.
  if (reason instanceof Error || isNativeError(reason)) return reason;
  return withoutStack(new Error(describeReason(reason), { cause: reason }));
}

function withoutFrames(reason: unknown): unknown {
  return reason instanceof Error ? reason.message : reason;
}
