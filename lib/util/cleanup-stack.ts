/** Collects open resources and closes them in reverse order. */
export class CleanupStack {
  readonly #cleanups: (() => Promise<void> | void)[] = [];

  add<T extends { close(): Promise<void> | void }>(resource: T): T {
    this.#cleanups.push(() => resource.close());
    return resource;
  }

  /**
   * Closes all resources, newest first. If any fail, it closes the rest and then throws the first
   * error.
   */
  async close(): Promise<void> {
    const failures: unknown[] = [];
    for (const close of this.#cleanups.splice(0).reverse()) {
      try {
        await close();
      } catch (reason) {
        failures.push(reason);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  /**
   * Closes all resources and throws `reason`. Errors from closing are ignored, so that the caller
   * sees the original failure.
   */
  async closeAndRethrow(reason: unknown): Promise<never> {
    await this.close().catch(() => {});
    throw reason;
  }
}
