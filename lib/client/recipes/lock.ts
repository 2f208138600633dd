import type { QueueEntry } from './queue-entry.ts';

export type LockState = 'holding' | 'lost' | 'released';

/** The state machine behind a lock. */
type LifeCycle = { readonly state: LockState | 'waiting'; release(): Promise<void> };

/** A held distributed lock, or the leadership of an election. */
export class Lock {
  /** The key that exists while the lock is held. A `txn` can require it with `{ rev: lock.rev }`. */
  readonly key: string;
  /**
   * A fencing token that increases with each holder. A resource that rejects smaller tokens is safe
   * from a former holder that was paused.
   */
  readonly fence: number;
  readonly #entry: QueueEntry;
  readonly #lifeCycle: LifeCycle;

  constructor(entry: QueueEntry, lifeCycle: LifeCycle) {
    this.key = entry.key;
    this.fence = entry.fence;
    this.#entry = entry;
    this.#lifeCycle = lifeCycle;
  }

  /** The revision of `key`. It equals `fence` until the key is rewritten, as by `proclaim`. */
  get rev(): number {
    return this.#entry.rev;
  }

  /** `holding` until `signal` aborts, and then `lost` or `released`, whichever happened first. */
  get state(): LockState {
    return this.#lifeCycle.state as LockState;
  }

  /** Aborts as soon as the lock may have been lost. Stop the protected work when it does. */
  get signal(): AbortSignal {
    return this.#entry.lease.signal;
  }

  /** Releases the lock. It is safe to call more than once, and after the lock was lost. */
  release(): Promise<void> {
    return this.#lifeCycle.release();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
