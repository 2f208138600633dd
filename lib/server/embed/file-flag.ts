import { closeSync, futimesSync } from 'node:fs';
import { tryLock } from '../../storage/data-dir/lock.ts';
import { openForOwner } from '../../storage/data-dir/owner.ts';
import { attempt } from '../../util/attempt.ts';

/**
 * A flag that a caller of a shared node can hold. It is a file lock, so it ends with
 * its process. The data is safe without it, so a file that cannot be opened counts as free.
 */
export class FileFlag {
  readonly #root: string;
  readonly #name: string;
  #fd: number | null = null;

  constructor(root: string, name: string) {
    this.#root = root;
    this.#name = name;
  }

  get isHeld(): boolean {
    return this.#fd !== null;
  }

  /** Returns false if another caller holds the flag, unless both pass `isShared`. */
  tryHold({ isShared = false } = {}): boolean {
    if (this.#fd !== null) return true;
    let isFree = true;
    try {
      this.#fd = openForOwner(this.#root, this.#name);
      isFree = tryLock(this.#fd, !isShared);
      if (isFree) return true;
    } catch {
      // The disk is full, or the directory is gone, which the node reports.
    }
    this.release();
    return isFree;
  }

  /** Callers that pass `isShared` do not take each other's checks for a holder. */
  isHeldByOther({ isShared = false } = {}): boolean {
    if (this.#fd !== null) return false;
    const isFree = this.tryHold({ isShared });
    this.release();
    return !isFree;
  }

  /** Notifies those that watch the file of a held flag. */
  touch(): void {
    attempt(() => this.#fd !== null && futimesSync(this.#fd, new Date(), new Date()));
  }

  release(): void {
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}
