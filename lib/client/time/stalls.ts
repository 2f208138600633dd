import { printable } from '../../util/characters.ts';
import { describeException } from '../../util/describe-exception.ts';
import { RaftmqError } from '../common/error.ts';
import type { ClientClock } from './clock.ts';

/** A failover ends well within this time, and is not worth a warning. */
const REPORT_AFTER_MS = 3000;
/** The minimum time between two warnings for the same kind of task and the same error code. */
const REPEAT_MS = 60_000;

/** Follows the attempts of one background task. */
export type Stall = {
  onFailure(reason: unknown): void;
  onProgress(): void;
};

type Output = {
  readonly clock: ClientClock;
  readonly warn: (message: string) => void;
  readonly printError: (text: string) => void;
  readonly raise: (error: Error, isNoticed: () => boolean) => void;
};

/** Warns when a task that retries in the background keeps failing, because no call reports that. */
export class StallReporter {
  readonly #platform: Output;
  /** By kind of task and error code, so that a thousand tasks share one warning. */
  readonly #warnedAtMs = new Map<string, number>();

  constructor(platform: Output) {
    this.#platform = platform;
  }

  /**
   * Reports a task that has ended permanently. That ends the process, which would otherwise run on
   * without the task, unless the application has asked for the task's signal.
   */
  onEnded(subject: string, cause: unknown, isWatched: () => boolean): void {
    const message = printable(`${subject} has stopped: ${describeException(cause).reason}`);
    if (isWatched()) this.#platform.warn(message);
    else this.#platform.raise(new Error(message, { cause }), isWatched);
  }

  /** Reports a task that waits for an operator. Names in it must not control the terminal. */
  warn(message: string): void {
    this.#platform.warn(printable(message));
  }

  /** Prints a failure that the application has no handler for. The caller limits the rate. */
  print(text: string): void {
    this.#platform.printError(text);
  }

  /** @param subject Names the task in a warning, such as `the worker of the queue emails`. */
  track(kind: string, subject: string): Stall {
    let failingSinceMs: number | null = null;
    return {
      onFailure: (reason) => {
        failingSinceMs ??= this.#platform.clock.now();
        if (reason instanceof RaftmqError) this.#report(kind, subject, failingSinceMs, reason);
      },
      onProgress: () => {
        failingSinceMs = null;
      },
    };
  }

  #report(kind: string, subject: string, sinceMs: number, { code, message }: RaftmqError): void {
    const now = this.#platform.clock.now();
    const key = `${kind} ${code}`;
    const warnedAtMs = this.#warnedAtMs.get(key) ?? Number.NEGATIVE_INFINITY;
    if (now - sinceMs < REPORT_AFTER_MS || now - warnedAtMs < REPEAT_MS) return;
    this.#warnedAtMs.set(key, now);
    const seconds = Math.round((now - sinceMs) / 1000);
    this.warn(`${subject} has been failing for ${seconds} s, and keeps trying: ${message}`);
  }
}
