/**
 * The state that the positions which stand behind each other have in common.
 *
 * If a node turns one write away, it skips all that were sent behind it, and they must be sent again. To send
 * the whole backlog each time would keep a busy node busy. So, as in TCP, a line then starts with as many
 * calls in flight as the node has just accepted, and adds one for each success.
 */
export class CallLine {
  /** The time at which a request in it last succeeded. */
  repliedAtMs = Number.NEGATIVE_INFINITY;
  /** The writes that were in flight at this time may be skipped too, so none is sent behind them. */
  #turnedAwayAtMs = Number.NEGATIVE_INFINITY;
  /** The highest `OrderPosition.depth` that has ended. */
  #endedDepth = 0;
  /** The number of positions that had ended at `#turnedAwayAtMs`, and between the last two such times. */
  #startDepth = 0;
  #startWindow = Number.POSITIVE_INFINITY;

  onEnded(depth: number): void {
    this.#endedDepth = Math.max(this.#endedDepth, depth);
  }

  /** Records that a node has skipped a write that was sent at `sentAtMs`, or was too busy for it. */
  onTurnedAway(sentAtMs: number, nowMs: number): void {
    if (sentAtMs <= this.#turnedAwayAtMs) return;
    this.#turnedAwayAtMs = nowMs;
    this.#startWindow = this.#endedDepth - this.#startDepth;
    this.#startDepth = this.#endedDepth;
  }

  /** Whether a write may follow the one at this depth, which is queued or was sent at `sentAtMs`. */
  mayFollow(depth: number, sentAtMs: number = Number.POSITIVE_INFINITY): boolean {
    const window = this.#startWindow + (this.#endedDepth - this.#startDepth);
    return sentAtMs > this.#turnedAwayAtMs && depth - this.#endedDepth <= window;
  }
}
