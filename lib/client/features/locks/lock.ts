import type { Condition } from '../../common/operations.ts';
import type { LockEntry } from './lock-entry.ts';

/** The state of a lock. `lost` and `released` are final. */
export type LockState = 'holding' | 'lost' | 'released';

/** The state machine behind a lock. */
type LifeCycle = { readonly state: LockState | 'waiting'; release(): Promise<void> };

/**
 * A held distributed lock, or the leadership of an election.
 * @example
 * const lock = await client.lock('reports');
 * await client.txn({ if: [lock.guard], then: [{ op: 'put', key: 'report', value: 'done' }] });
 * await lock.release();
 */
export class Lock {
  /** The key that exists while the lock is held. */
  readonly key: string;
  /**
   * A fencing token that increases with each holder. A resource that rejects smaller tokens is safe
   * from a former holder that was paused.
   */
  readonly fence: number;
  /**
   * A condition for the `if` of a `txn`, which holds as long as this holder does, also across
   * `proclaim`.
   */
  readonly guard: Condition;
  readonly #entry: LockEntry;
  readonly #lifeCycle: LifeCycle;

  constructor(entry: LockEntry, lifeCycle: LifeCycle) {
    this.key = entry.key;
    this.fence = entry.fence;
    this.guard = Object.freeze({ key: entry.key, expect: Object.freeze({ created: entry.fence }) });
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

  /**
   * Releases the lock. It is safe to call more than once, and after the lock was lost. It waits for
   * at most 5 s, after which the client keeps trying in the background.
   */
  release(): Promise<void> {
    return this.#lifeCycle.release();
  }

  /** Calls `release`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
