/**
 * Publishes a job at each tick of a cron expression, until it or its client is closed, or the client
 * declares another schedule with the same name in the same queue.
 * @example
 * const schedule = client.queue('reports').schedule('daily', { cron: '0 6 * * *', value: 'sales' });
 * await schedule.close();
 */
export class Schedule {
  readonly #end: () => Promise<void>;

  /** @internal */
  constructor(end: () => Promise<void>) {
    this.#end = end;
  }

  /** Publishes no further jobs from this process. It is safe to call more than once. */
  async close(): Promise<void> {
    await this.#end();
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
