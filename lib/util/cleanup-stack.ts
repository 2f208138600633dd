/** What was opened, to be closed in the opposite order. */
export class CleanupStack {
  readonly #cleanups: (() => Promise<void> | void)[] = [];

  add<T extends { close(): Promise<void> | void }>(resource: T): T {
    this.#cleanups.push(() => resource.close());
    return resource;
  }

  /** Closes everything, the last opened first. @throws what failed first, once all were closed. */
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

  /** The same after a failure, which says more than what then cannot be closed. @throws `reason`. */
  async closeAfter(reason: unknown): Promise<never> {
    await this.close().catch(() => {});
    throw reason;
  }
}
