import type { Change, WatchItem } from '../../../lib/client/client.ts';
import type { Selector } from '../../../lib/protocol/selectors.ts';
import { isSame } from '../../../lib/sim/checkers/changes.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { FullChanges } from './changes.ts';
import { findNext, findStateAt, isWrittenAfter } from './selection.ts';

/** Checks that a watch delivers exactly the committed changes, in order. */
export class WatchChecker {
  readonly #changes: FullChanges;
  readonly #selector: Selector;
  readonly #name: string;
  /** All changes up to this rev were delivered. Null until the watch knows its starting rev. */
  #deliveredRev: number | null;
  /** The reread in progress: its rev and the keys that it has delivered so far. */
  #reread: { readonly rev: number; readonly keys: Map<string, Change> } | null = null;

  /** The rev of the last change outside a reread, or null if none has followed the last reread. */
  #lastChangeRev: number | null = null;
  /** The keys that the last reread skipped, and that no change has provided since. */
  readonly #skippedKeys = new Set<string>();

  constructor(changes: FullChanges, selector: Selector, name: string, since: number | null) {
    this.#changes = changes;
    this.#selector = selector;
    this.#name = name;
    this.#deliveredRev = since;
  }

  onStart(rev: number): void {
    this.#deliveredRev ??= rev;
  }

  checkItem(item: WatchItem): void {
    if ('reread' in item) {
      invariant(
        item.rev >= (this.#deliveredRev ?? 0),
        `${this.#name} rereads a state older than the last rev it delivered`,
      );
      if (item.reread === 'begin') this.#reread = { rev: item.rev, keys: new Map() };
      else this.#checkRereadEnd(item.rev);
    } else if (this.#reread) this.#checkRereadKey(this.#reread.rev, item);
    else this.#checkChange(item);
  }

  /** Checks that the items so far end neither inside a log entry nor with keys missing. */
  checkBoundary(): void {
    const [skipped] = this.#skippedKeys;
    invariant(this.#reread === null, `${this.#name} ended a batch inside a reread`);
    invariant(skipped === undefined, `${this.#name} ended a batch without the key ${skipped}`);
    const rev = this.#lastChangeRev;
    const next = rev === null ? null : findNext(this.#changes, rev, this.#selector);
    invariant(
      rev === null || next === null || !this.#changes.isSameEntry(rev, next.rev),
      `${this.#name} split a log entry between revs ${rev} and ${next?.rev}`,
    );
  }

  #checkChange(change: Change): void {
    const expected = findNext(this.#changes, this.#deliveredRev ?? 0, this.#selector);
    const prefix = `${this.#name} delivered rev ${change.rev} after rev ${this.#deliveredRev}`;
    invariant(isSame(expected, change), `${prefix}, expected rev ${expected?.rev}`);
    this.#deliveredRev = change.rev;
    this.#lastChangeRev = change.rev;
    this.#skippedKeys.delete(change.key);
  }

  #checkRereadKey(rev: number, change: Change): void {
    invariant(change.rev <= rev, `${this.#name} read rev ${change.rev} in the state at rev ${rev}`);
    invariant(
      isSame(this.#changes.at(change.rev), change),
      `${this.#name} read a value that was never written`,
    );
    this.#reread?.keys.set(change.key, change);
  }

  /**
   * Checks that a reread delivered every key that existed at `rev`. A key that was written later
   * may be missing, because it arrives as a change.
   */
  #checkRereadEnd(rev: number): void {
    const { keys = new Map<string, Change>() } = this.#reread ?? {};
    this.#reread = null;
    this.#deliveredRev = rev;
    this.#lastChangeRev = null;
    this.#skippedKeys.clear();
    const stateAt = findStateAt(this.#changes, rev, this.#selector);
    for (const [key, change] of keys) {
      invariant(
        stateAt.get(key)?.rev === change.rev,
        `${this.#name} read ${key} at outdated rev ${change.rev}`,
      );
    }
    for (const [key, { rev: written }] of stateAt) {
      const isRead = keys.has(key) || isWrittenAfter(this.#changes, rev, key);
      invariant(isRead, `${this.#name} did not read ${key}, which was written at rev ${written}`);
      if (!keys.has(key)) this.#skippedKeys.add(key);
    }
  }

  /** Describes what the watch has yet to deliver. Null if the watch has caught up. */
  get missing(): string | null {
    if (this.#reread) return `${this.#name} has not finished rereading`;
    const next = findNext(this.#changes, this.#deliveredRev ?? 0, this.#selector);
    return next === null ? null : `${this.#name} has not delivered rev ${next.rev}`;
  }
}
