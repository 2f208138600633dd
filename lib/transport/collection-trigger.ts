/** V8 starts a full collection when buffers have grown by 64 MiB since the last one. */
const BALLAST_BYTES = 65 << 20;
/** The pause between two collections if replies were sent since the first, and otherwise. */
const INTERVAL_MS = { active: 50, idle: 1000 };

/**
 * Starts a full collection by allocating a buffer that is never touched, and so takes no physical
 * memory. Unlike `gc()`, that needs no flag in the application's process, and is incremental.
 */
export function requestCollection(): void {
  try {
    Buffer.allocUnsafeSlow(BALLAST_BYTES);
  } catch {
    // V8 has collected garbage before it reports that an allocation failed.
  }
}

/**
 * Makes V8 collect garbage, which is how a node learns that ZeroMQ has released replies. A node that
 * rejects requests allocates too little to cause a collection, and so would keep rejecting them.
 */
export class CollectionTrigger {
  #intervalMs = INTERVAL_MS.active;
  #requestedAt = Number.NEGATIVE_INFINITY;

  /** Reports a message whose release only a collection may reveal. */
  onSent(): void {
    this.#intervalMs = INTERVAL_MS.active;
  }

  request(): void {
    const now = performance.now();
    if (now - this.#requestedAt < this.#intervalMs) return;
    this.#requestedAt = now;
    // The collection may find the last message still in transit, so the pause grows gradually.
    this.#intervalMs = Math.min(2 * this.#intervalMs, INTERVAL_MS.idle);
    requestCollection();
  }
}
