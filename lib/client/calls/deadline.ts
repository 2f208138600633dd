import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import type { RaftmqError } from '../common/error.ts';
import {
  ABORTED_MESSAGE,
  checkTimeout,
  clientError,
  type RequestOptions,
} from '../common/request.ts';
import { BlockedTime, CallClock } from '../time/blocked-time.ts';
import type { ClientClock } from '../time/clock.ts';
import { startWait, type WaitEnd } from '../time/wait.ts';

/**
 * Applies one `timeoutMs` and one `signal` to a call that makes several requests. Its own errors
 * have the outcome `rejected`, so use it only to wait while no write is in flight.
 */
export class Deadline {
  readonly clock: ClientClock;
  readonly #op: string;
  readonly #timeoutMs: number | undefined;
  readonly #signal: AbortSignal | undefined;
  readonly #startedAtMs: number;
  readonly #callClock: CallClock;
  #firstConflictAtMs: number | null = null;
  #conflictedKey: string | null = null;

  /**
   * Without a timeout, each request has the default one, and so do the call's conflicts together.
   * @throws {RaftmqError} If the timeout is invalid.
   */
  constructor(clock: ClientClock, op: string, { timeoutMs, signal }: RequestOptions) {
    checkTimeout(op, timeoutMs);
    this.clock = clock;
    this.#startedAtMs = clock.now();
    const meter = BlockedTime.of(clock);
    if (timeoutMs != null) meter.measure();
    this.#callClock = new CallClock(meter, this.#startedAtMs);
    this.#op = op;
    this.#timeoutMs = timeoutMs ?? undefined;
    this.#signal = signal ?? undefined;
  }

  get hasTimeout(): boolean {
    return this.#timeoutMs !== undefined;
  }

  get elapsedMs(): number {
    return this.clock.now() - this.#startedAtMs;
  }

  /**
   * Returns the options for the next request.
   * @throws {RaftmqError} If the call has timed out or was aborted.
   */
  requestOptions(): RequestOptions {
    const signal = this.#signal;
    if (signal?.aborted) throw this.#error('ABORTED');
    if (this.#timeoutMs === undefined) return { signal };
    const usedMs = this.#callClock.read(this.clock.now()) - this.#startedAtMs;
    const timeoutMs = Math.ceil(this.#timeoutMs - Math.max(0, usedMs));
    if (timeoutMs <= 0) throw this.#error('TIMEOUT');
    return { timeoutMs, signal };
  }

  /**
   * Records that another write to `key` came between the call's read and its write.
   * @throws {RaftmqError} If the call has no timeout, and has had conflicts for the default one.
   */
  onConflict(key: string): void {
    this.#conflictedKey = key;
    this.#callClock.onAttempt(this.clock.now());
    this.#firstConflictAtMs ??= this.clock.now();
    const isOverdue = this.clock.now() - this.#firstConflictAtMs >= TIMEOUT_MS_DEFAULT;
    if (isOverdue && !this.hasTimeout) throw this.#error('TIMEOUT');
  }

  /** Settles like `promise`, or rejects as soon as the call times out or is aborted. */
  race<T>(promise: Promise<T>): Promise<T> {
    if (this.#timeoutMs === undefined && this.#signal === undefined) return promise;
    let stop: (() => void) | undefined;
    return new Promise<T>((resolve, reject) => {
      promise.then(resolve, reject);
      const limits = { ...this.requestOptions(), keepsAlive: true };
      stop = startWait(this.clock, limits, (end) => reject(this.#error(end)));
    }).finally(() => stop?.());
  }

  #error(end: WaitEnd): RaftmqError {
    if (end === 'ABORTED') return clientError(this.#op, end, ABORTED_MESSAGE);
    const cause =
      this.#conflictedKey === null
        ? ''
        : `, because other writes kept changing the key ${JSON.stringify(this.#conflictedKey)}`;
    const timeoutMs = this.#timeoutMs ?? TIMEOUT_MS_DEFAULT;
    const message = `the call did not complete within ${timeoutMs} ms${cause}; retry, or raise the timeout`;
    return clientError(this.#op, 'TIMEOUT', message);
  }
}
