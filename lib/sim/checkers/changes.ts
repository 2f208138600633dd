import { isDeepStrictEqual } from 'node:util';
import type { Change, WatchItem } from '../../client/client.ts';
import { unpack } from '../../protocol/msgpack/decode.ts';
import { type Selector, selectorKind, selectorText } from '../../protocol/selectors.ts';
import { type Entry, payloadOf } from '../../raft/log/entry.ts';
import { decodeNoop } from '../../raft/restore.ts';
import type { Applied } from '../../storage/state-machine.ts';
import { invariant } from '../violation.ts';

/** The sequence of committed key changes, collected from the nodes that apply them. */
export class CommittedChanges {
  readonly #changes: Change[] = [];
  /** The revs of the changes that are not the first of their log entry. */
  readonly #continuedRevs = new Set<number>();
  readonly #byRev = new Map<number, Change>();
  /** The revs to which a restore has skipped. */
  readonly #skipTargets = new Set<number>();

  /** The rev of the last change. */
  get rev(): number {
    return this.#changes.at(-1)?.rev ?? 0;
  }

  addApplied(results: readonly Applied[], entries: readonly Entry[] = []): void {
    for (const entry of entries)
      if (entry.kind === 'noop') this.#skipTargets.add(decodeNoop(payloadOf(entry)) ?? 0);
    for (const { rev, key, value } of results.flatMap(({ changes }) => changes))
      this.add({
        rev,
        key,
        ...(value === null ? { deleted: true } : { value: decodeValue(value) }),
      });
    for (const { changes, count = 1 } of results) {
      if (count === 1) for (const { rev } of changes.slice(1)) this.#continuedRevs.add(rev);
    }
  }

  /** Returns whether the changes at `first` and at the later rev `last` belong to one log entry. */
  isSameEntry(first: number, last: number): boolean {
    for (let rev = last; rev > first; rev -= 1) if (!this.#continuedRevs.has(rev)) return false;
    return true;
  }

  /**
   * Records a change.
   *
   * @throws {InvariantViolation} if a different change has the same rev.
   */
  add(change: Change): void {
    const { rev } = change;
    if (rev === this.rev + 1 || (rev > this.rev && this.#skipTargets.has(rev - 1))) {
      this.#changes.push(change);
      this.#byRev.set(rev, change);
    } else invariant(isSame(this.at(rev), change), `nodes applied different changes at rev ${rev}`);
  }

  at(rev: number): Change | null {
    return this.#byRev.get(rev) ?? null;
  }

  /** Returns the first change after `rev` to a selected key. */
  next(rev: number, selector: Selector): Change | null {
    return this.#changes.find((it) => it.rev > rev && isSelected(it.key, selector)) ?? null;
  }

  isWrittenAfter(rev: number, key: string): boolean {
    return this.#changes.some((change) => change.rev > rev && change.key === key);
  }

  /** Returns the latest change to each selected key that exists at `rev`. */
  stateAt(rev: number, selector: Selector): ReadonlyMap<string, Change> {
    const stateAt = new Map<string, Change>();
    for (const change of this.#changes) {
      if (change.rev > rev || !isSelected(change.key, selector)) continue;
      if (change.deleted) stateAt.delete(change.key);
      else stateAt.set(change.key, change);
    }
    return stateAt;
  }
}

export function isSelected(key: string, selector: Selector): boolean {
  return selectorKind(selector) === 'key'
    ? key === selectorText(selector)
    : key.startsWith(selector);
}

/** Checks that a watch delivers exactly the committed changes, in order. */
export class WatchChecker {
  readonly #changes: CommittedChanges;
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

  constructor(changes: CommittedChanges, selector: Selector, name: string, since: number | null) {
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
    const next = rev === null ? null : this.#changes.next(rev, this.#selector);
    invariant(
      rev === null || next === null || !this.#changes.isSameEntry(rev, next.rev),
      `${this.#name} split a log entry between revs ${rev} and ${next?.rev}`,
    );
  }

  #checkChange(change: Change): void {
    const expected = this.#changes.next(this.#deliveredRev ?? 0, this.#selector);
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
    const stateAt = this.#changes.stateAt(rev, this.#selector);
    for (const [key, change] of keys) {
      invariant(
        stateAt.get(key)?.rev === change.rev,
        `${this.#name} read ${key} at outdated rev ${change.rev}`,
      );
    }
    for (const [key, { rev: written }] of stateAt) {
      const isRead = keys.has(key) || this.#changes.isWrittenAfter(rev, key);
      invariant(isRead, `${this.#name} did not read ${key}, which was written at rev ${written}`);
      if (!keys.has(key)) this.#skippedKeys.add(key);
    }
  }

  /** Describes what the watch has yet to deliver. Null if the watch has caught up. */
  get missing(): string | null {
    if (this.#reread) return `${this.#name} has not finished rereading`;
    const next = this.#changes.next(this.#deliveredRev ?? 0, this.#selector);
    return next === null ? null : `${this.#name} has not delivered rev ${next.rev}`;
  }
}

function decodeValue(bytes: Uint8Array): unknown {
  const unpacked = unpack(bytes);
  invariant(typeof unpacked !== 'string', `cannot decode an applied value: ${unpacked}`);
  return unpacked.value;
}

/** Compares values with `===`, which is enough because simulated clients write only strings. */
function isSame(a: Change | null | undefined, b: Change): boolean {
  return (
    a?.rev === b.rev &&
    a.key === b.key &&
    a.deleted === b.deleted &&
    isDeepStrictEqual(a.value, b.value)
  );
}
