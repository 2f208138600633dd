import { AsyncLocalStorage } from 'node:async_hooks';

/**
 * Recognizes the writes that a job's handler makes. Beyond a limit, they come first for the space of
 * running jobs, but the leader alone cannot distinguish them from the other writes of the same client.
 */
export class JobContext {
  readonly #storage = new AsyncLocalStorage<true>();
  #runningCount = 0;

  get isInHandler(): boolean {
    return this.#storage.getStore() === true;
  }

  async run(handler: () => unknown): Promise<unknown> {
    this.#runningCount += 1;
    try {
      return await this.#storage.run(true, handler);
    } finally {
      this.#runningCount -= 1;
      // An enabled storage slows down every promise of the process.
      if (this.#runningCount === 0) this.#storage.disable();
    }
  }
}
