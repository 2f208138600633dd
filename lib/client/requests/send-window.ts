const SIZE_MIN = 64;
/** The latency that the window aims for, as a part of the shortest TTL. It overshoots up to twofold. */
const LATENCY_PER_TTL = 1 / 8;
/** After a pause of this length the window starts again, because the next requests may cost more. */
const IDLE_MS = 100;

/**
 * Limits the application's requests in flight while the client holds a lease. A renewal overtakes the
 * requests that wait in the client, but not those that a node has already received. The window keeps
 * that backlog short however much each request costs: as in TCP, it grows while replies are prompt and
 * shrinks while they are slow.
 */
export class SendWindow {
  /** By the binary logarithm of a TTL, the time until which a lease with such a TTL may be held. */
  readonly #heldUntilMs = new Map<number, number>();
  /** Infinite while no lease is held. */
  #latencyMsMax = Number.POSITIVE_INFINITY;
  #size = SIZE_MIN;
  #sizeMax = SIZE_MIN;
  #repliedAtMs = Number.NEGATIVE_INFINITY;

  onLeaseRenewed(ttlMs: number, nowMs: number): void {
    this.#heldUntilMs.set(Math.floor(Math.log2(ttlMs)), nowMs + ttlMs);
  }

  /** Returns the number of further requests that may be sent now. */
  capacity(inflightCount: number, nowMs: number): number {
    this.#latencyMsMax = Number.POSITIVE_INFINITY;
    for (const [log2, untilMs] of this.#heldUntilMs) {
      if (untilMs < nowMs) this.#heldUntilMs.delete(log2);
      else this.#latencyMsMax = Math.min(this.#latencyMsMax, 2 ** log2 * LATENCY_PER_TTL);
    }
    if (this.#heldUntilMs.size === 0) return Number.POSITIVE_INFINITY;
    if (inflightCount === 0 && nowMs - this.#repliedAtMs > IDLE_MS) this.#size = SIZE_MIN;
    return this.#size - inflightCount;
  }

  /** Records the number of requests in flight after a send. The window grows only while it is used. */
  onSent(inflightCount: number): void {
    this.#sizeMax =
      this.#heldUntilMs.size === 0 ? SIZE_MIN : Math.max(this.#size, 2 * inflightCount);
  }

  onReply(sentAtMs: number, nowMs: number): void {
    this.#repliedAtMs = nowMs;
    if (nowMs - sentAtMs > this.#latencyMsMax) this.#size = Math.max(SIZE_MIN, this.#size - 0.5);
    else this.#size = Math.min(this.#sizeMax, this.#size + 1);
  }
}
