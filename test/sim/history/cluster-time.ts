/** Cluster time in the reference model, after docs/internals/design-decisions.md#time. */

/** These repeat the figures of that page, so that a wrong constant in lib/kv is detected. */
const TOLERANCE_MS = 1000;
const SET_BACK_MEMORY_MS = 3_600_000;

/** Works on offsets: a wall clock minus log time. Downtime is the part of their growth that counts. */
export class ClusterTimeModel {
  downtime = 0;
  /** The estimated offset, or null until a majority has confirmed one. */
  offset: number | null = null;
  /** The highest that the offset may have been at the last record. */
  #highest = 0;
  #setBack = { ms: 0, at: 0 };

  /** Whether the offset has been confirmed for the first time, or raised, since this was last reset. */
  isCorrected = false;

  mayBeBehind(now: number): boolean {
    const isSetBack = this.#setBack.ms > 0 && now - this.#setBack.at < SET_BACK_MEMORY_MS;
    return this.offset !== null && (isSetBack || this.#highest > this.offset);
  }

  record(logTime: number, earliestMs: number, latestMs: number): void {
    const [low, high, now] = [earliestMs - logTime, latestMs - logTime, logTime + this.downtime];
    if (now - this.#setBack.at >= SET_BACK_MEMORY_MS) this.#setBack.ms = 0;
    const [before, downtimeBefore] = [this.offset ?? low, this.downtime];
    this.isCorrected ||= this.offset === null;
    const isCertain = this.#highest === before;
    this.offset = before;
    if (before - high > TOLERANCE_MS) {
      this.#setBack = { ms: this.#setBack.ms + before - high, at: now };
      this.offset = high;
    } else if (low - before > (isCertain ? 0 : TOLERANCE_MS)) {
      const isReturn = low - before > TOLERANCE_MS && low - before >= this.#setBack.ms / 2;
      const returnedMs = isReturn ? Math.min(low - before, this.#setBack.ms) : 0;
      this.downtime += Math.max(0, low - this.#highest - returnedMs);
      this.#setBack.ms -= returnedMs;
      this.offset = low;
      this.isCorrected ||= low - before > this.downtime - downtimeBefore;
    }
    this.#highest = high - this.offset > TOLERANCE_MS ? high : this.offset;
  }
}
