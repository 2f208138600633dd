import type { KeepAliveLease } from './keep-alive-lease.ts';

/** Something that one program at a time has. */
export class Lock {
  /** The key that is there as long as the lock is held: a `txn` may ask for it, with `{ rev: fence }`. */
  readonly key: string;
  /** Grows with every holder: a store that refuses smaller ones is safe from one that was paused. */
  readonly fence: number;
  readonly #lease: KeepAliveLease;

  constructor(key: string, fence: number, lease: KeepAliveLease) {
    this.key = key;
    this.fence = fence;
    this.#lease = lease;
  }

  /** Aborts once the lock may have ended: stop what it was for. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** Lets the next one have it. More than once is fine. */
  release(): Promise<void> {
    return this.#lease.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
