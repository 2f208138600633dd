import type { Millis } from '../../raft/types.ts';
import { CHECK_MS } from '../../storage/space/intervals.ts';
import { isFull } from '../../storage/space/volume.ts';

/** A node's space, and the size of its files or of those of its largest neighbor. */
type Sizes = { readonly space: number; readonly files: number };
const NONE: Sizes = { space: 0, files: 0 };

/**
 * Keeps the highest measurement of a node's space for one to two idle checks. A file that is being
 * removed is neither a file nor free space for a moment, which must not reduce the node's shares.
 */
export class SteadySpace {
  #previous = NONE;
  #current = NONE;
  #periodEnd: Millis = Number.NEGATIVE_INFINITY;

  /**
   * Adds a measurement, and returns the space.
   *
   * @param isReplacing whether a defragmentation is running. It keeps the replaced file open until
   * the directory is synced, however long that takes.
   */
  update(measured: Sizes & { readonly free: number }, now: Millis, isReplacing = false): number {
    const recent = highest(highest(this.#previous, this.#current), measured);
    // A node never takes the last of the free space, and cannot hide more than its files. Another
    // program has then taken the space, and writes would wait for as long as the node doubts that.
    if (isFull({ freeBytes: measured.free }) || recent.space - measured.space > recent.files)
      [this.#previous, this.#current] = [NONE, NONE];
    if (now >= this.#periodEnd && !isReplacing) {
      [this.#previous, this.#current] = [this.#current, NONE];
      this.#periodEnd = now + CHECK_MS.idle;
    }
    this.#current = highest(this.#current, measured);
    return highest(this.#previous, this.#current).space;
  }
}

function highest(a: Sizes, b: Sizes): Sizes {
  return { space: Math.max(a.space, b.space), files: Math.max(a.files, b.files) };
}
