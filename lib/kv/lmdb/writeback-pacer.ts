import { setImmediate } from 'node:timers/promises';

/** The time between two syncs. The pages that are dirtied in this time take a few ms to write. */
const SYNC_INTERVAL_MS = 40;

/**
 * Syncs a file in the background while it is being written, so that it has few dirty pages at any
 * time. Otherwise the kernel writes hundreds of megabytes back at once, and the syncs of the log
 * queue behind them for longer than an election timeout.
 *
 * Writes continue during a sync, so it does not leave a consistent file on disk.
 */
export class WritebackPacer {
  readonly #sync: () => Promise<void>;
  #timer: NodeJS.Timeout | null = null;
  /** The sync in progress. The promise never rejects. */
  #syncing: Promise<void> | null = null;
  #isDirty = false;
  #isStopped = false;
  #failure: { readonly error: unknown } | null = null;

  constructor(sync: () => Promise<void>) {
    this.#sync = sync;
  }

  /** Schedules a sync that covers the writes so far. */
  onWrite(): void {
    this.#isDirty = true;
    if (this.#isStopped || this.#syncing || this.#timer) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#syncing = this.#run();
    }, SYNC_INTERVAL_MS).unref();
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
    if (this.#timer) clearTimeout(this.#timer);
    await this.#syncing;
  }

  async #run(): Promise<void> {
    this.#isDirty = false;
    try {
      await this.#sync();
    } catch (error) {
      this.#failure = { error };
      this.#isStopped = true;
    }
    this.#syncing = null;
    if (this.#isDirty) this.onWrite();
  }
}
