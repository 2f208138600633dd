/**
 * Measures the time between the periodic checks of a detector that waits for a node. A blocked process
 * can neither ask the node nor read its answer, so only a limited part of a long gap counts as silence.
 */
export class DetectorClock {
  /** The time of the last check. */
  checkedAtMs: number;
  /** Whether the last check followed a block. The node's messages may then be waiting to be read. */
  wasBlocked = false;
  readonly #gapMsMax: number;

  /** @param gapMsMax A longer time between two checks means that the process was blocked. */
  constructor(gapMsMax: number, nowMs: number) {
    this.#gapMsMax = gapMsMax;
    this.checkedAtMs = nowMs;
  }

  /** Records a check. Returns the time that counts since the previous check, or since a later `heardAtMs`. */
  tick(nowMs: number, heardAtMs: number = this.checkedAtMs): number {
    const silentMs = nowMs - Math.max(this.checkedAtMs, heardAtMs);
    this.wasBlocked = nowMs - this.checkedAtMs > this.#gapMsMax;
    this.checkedAtMs = nowMs;
    return Math.min(silentMs, this.#gapMsMax);
  }
}
