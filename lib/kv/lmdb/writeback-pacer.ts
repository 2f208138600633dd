import { setImmediate } from 'node:timers/promises';

/** A transaction writes a few hundred kB, so one sync takes a few milliseconds. */
export const TRANSACTIONS_PER_SYNC = 8;

/**
 * Syncs a file in the background while it is being written, so that it has few dirty pages at any
 * time. Otherwise the kernel writes hundreds of megabytes back at once, and the syncs of the log
 * queue behind them for longer than an election timeout.
 *
 * Writes continue during a sync, so it does not leave a consistent file on disk.
 */
export class WritebackPacer {
  readonly #sync: () => Promise<void>;
  /** The sync in progress. The promise never rejects. */
  #syncing: Promise<void> | null = null;
  #unsyncedTransactions = 0;
  #isStopped = false;
  #failure: { readonly error: unknown } | null = null;

  constructor(sync: () => Promise<void>) {
    this.#sync = sync;
  }

  /** Counts a transaction, and starts a sync if one is due. */
  onWrite(): void {
    this.#unsyncedTransactions += 1;
    if (this.#isStopped || this.#unsyncedTransactions < TRANSACTIONS_PER_SYNC) return;
    this.#syncing ??= this.#run();
  }

  /**
   * Yields to the event loop, and waits for the sync in progress. A bulk writer calls this between
   * its steps, so that it does not outrun the disk.
   */
  pause(): Promise<void> {
    return this.#syncing ?? setImmediate();
  }

  /** @throws the error of an earlier sync, after which the file may have lost writes. */
  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }

  /** Resolves when no sync is in progress. No further one is started. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#syncing;
  }

  async #run(): Promise<void> {
    this.#unsyncedTransactions = 0;
    try {
      await this.#sync();
    } catch (error) {
      this.#failure = { error };
      this.#isStopped = true;
    }
    this.#syncing = null;
  }
}
