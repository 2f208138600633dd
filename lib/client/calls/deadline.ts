import { onAbort } from '../abort.ts';
import type { RaftmqError } from '../error.ts';
import { clientError, isTimeout, type RequestOptions, TIMEOUT_RANGE } from '../request.ts';

/**
 * Applies one `timeoutMs` and one `signal` to a call that makes several requests. Its own errors
 * have the outcome `rejected`, so use it only to wait while no write is in flight.
 */
export class Deadline {
  readonly #op: string;
  readonly #timeoutMs: number | undefined;
  readonly #signal: AbortSignal | undefined;
  readonly #startedAtMs = performance.now();

  /**
   * Without a timeout the call has no deadline, and each request has the default one.
   * @throws {RaftmqError} If the timeout is invalid.
   */
  constructor(op: string, { timeoutMs, signal }: RequestOptions) {
    if (timeoutMs != null && !isTimeout(timeoutMs))
      throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
    this.#op = op;
    this.#timeoutMs = timeoutMs ?? undefined;
    this.#signal = signal ?? undefined;
  }

  get hasTimeout(): boolean {
    return this.#timeoutMs !== undefined;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAtMs;
  }

  /**
   * Returns the options for the next request.
   * @throws {RaftmqError} If the call has timed out or was aborted.
   */
  requestOptions(): RequestOptions {
    const signal = this.#signal;
    if (signal?.aborted) throw this.#abortError();
    if (this.#timeoutMs === undefined) return { signal };
    const timeoutMs = Math.ceil(this.#timeoutMs - this.elapsedMs);
    if (timeoutMs <= 0) throw this.#timeoutError();
    return { timeoutMs, signal };
  }

  /** Settles like `promise`, or rejects as soon as the call times out or is aborted. */
  race<T>(promise: Promise<T>): Promise<T> {
    if (this.#timeoutMs === undefined && this.#signal === undefined) return promise;
    let timer: NodeJS.Timeout | undefined;
    let stopListening: (() => void) | undefined;
    return new Promise<T>((resolve, reject) => {
      promise.then(resolve, reject);
      const { timeoutMs, signal } = this.requestOptions();
      if (timeoutMs) timer = setTimeout(() => reject(this.#timeoutError()), timeoutMs);
      stopListening = signal && onAbort(signal, () => reject(this.#abortError()));
    }).finally(() => {
      clearTimeout(timer);
      stopListening?.();
    });
  }

  #abortError(): RaftmqError {
    return clientError(this.#op, 'ABORTED', 'the call was aborted by its signal');
  }

  #timeoutError(): RaftmqError {
    const message = `the call did not complete within ${this.#timeoutMs} ms; retry, or raise timeoutMs`;
    return clientError(this.#op, 'TIMEOUT', message);
  }
}
