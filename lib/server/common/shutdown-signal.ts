/** The subscribe-only view of a `ShutdownSignal`, which a node's components receive. */
export type ShutdownSource = Pick<ShutdownSignal, 'subscribe'>;

/** Notifies a node's components that a graceful shutdown was requested. */
export class ShutdownSignal {
  readonly #listeners = new Set<() => void>();

  /** Calls `listener` on each later request. Returns a function that removes the listener. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Calls the listeners synchronously, in the order in which they subscribed. */
  request(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
