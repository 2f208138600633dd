import { HEADROOM_BYTES, RESERVE_BYTES } from '../../storage/space/volume.ts';

/** A step of a flush may always take this part of the size of the data. Later steps reuse its pages. */
const STEP_SHARE = 1 / 8;
const PAGE_BYTES = 4096;

/**
 * Keeps writes from taking the room for a copy of the database, without which a node cannot reclaim
 * space. The budget does not hold back deletes, but LMDB writes a new page for each scattered one, and
 * reuses none while a copy is being read.
 */
export class CopyRoom {
  /** The size of the pages in use, when they were last measured. */
  usedBytes = 0;
  /** What the copy in progress has yet to write, or null without one. */
  #remainingBytes: number | null = null;

  get isCopying(): boolean {
    return this.#remainingBytes !== null;
  }

  onCopyStart(): void {
    this.#remainingBytes = this.usedBytes;
  }

  onCopied(bytes: number): void {
    this.#remainingBytes &&= Math.max(0, this.#remainingBytes - bytes);
  }

  onCopyEnd(): void {
    this.#remainingBytes = null;
  }

  /** Returns whether the copy in progress still fits if each of these rows changes a page of its own. */
  fitsRows(rows: number, freeBytes: number): boolean {
    return Math.min(rows * PAGE_BYTES, this.usedBytes) <= this.#findSpareBytes(freeBytes);
  }

  /** Returns the space that one step of a flush may take. The other rows wait in the journal. */
  findStepBytes(freeBytes: number): number {
    const spare = this.#findSpareBytes(freeBytes);
    if (this.#remainingBytes !== null) return Math.max(0, spare);
    return Math.max(spare - this.usedBytes, STEP_SHARE * this.usedBytes, HEADROOM_BYTES);
  }

  /** Returns the free space that neither the reserve nor the copy in progress needs. */
  #findSpareBytes(freeBytes: number): number {
    return freeBytes - RESERVE_BYTES - (this.#remainingBytes ?? 0);
  }
}
