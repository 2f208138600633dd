import type { Millis } from '../../../raft/types.ts';
import { CHECK_MS } from '../../../storage/space/intervals.ts';
import { isFull } from '../../../storage/space/volume.ts';

/**
 * Keeps the highest measurement of a node's space for one to two idle checks. A file that is being
 * removed is neither a file nor free space for a moment, which must not reduce the node's shares.
 */
export class SteadySpace {
  #previous = 0;
  #current = 0;
  #periodEnd: Millis = Number.NEGATIVE_INFINITY;

  /** Adds a measurement, and returns the space. */
  update(bytes: number, freeBytes: number, now: Millis): number {
    // A node never takes the last of the free space, so another program certainly has.
    if (isFull({ freeBytes })) [this.#previous, this.#current] = [0, 0];
    if (now >= this.#periodEnd) {
      [this.#previous, this.#current] = [this.#current, 0];
      this.#periodEnd = now + CHECK_MS.idle;
    }
    this.#current = Math.max(this.#current, bytes);
    return Math.max(this.#previous, this.#current);
  }
}
