import type { KeepAliveLease } from './keep-alive-lease.ts';

/** A held distributed lock, or the leadership of an election. */
export class Lock {
  /** The key that exists while the lock is held. A `txn` can require it with `{ rev: fence }`. */
  readonly key: string;
  /**
   * A fencing token that increases with each holder. A resource that rejects smaller tokens is safe
   * from a former holder that was paused.
   */
  readonly fence: number;
  readonly #lease: KeepAliveLease;

  constructor(key: string, fence: number, lease: KeepAliveLease) {
    this.key = key;
    this.fence = fence;
    this.#lease = lease;
  }

  /** Aborts as soon as the lock may have been lost. Stop the protected work when it does. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** Releases the lock. It is safe to call more than once. */
  release(): Promise<void> {
    return this.#lease.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
