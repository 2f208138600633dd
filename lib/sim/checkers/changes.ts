import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../client/client.ts';
import { unpack } from '../../protocol/msgpack/decode.ts';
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

  /** The changes in the order of their revs. */
  get all(): readonly Change[] {
    return this.#changes;
  }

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
}

function decodeValue(bytes: Uint8Array): unknown {
  const unpacked = unpack(bytes);
  invariant(typeof unpacked !== 'string', `cannot decode an applied value: ${unpacked}`);
  return unpacked.value;
}

/** Compares values with `===`, which is enough because simulated clients write only strings. */
export function isSame(a: Change | null | undefined, b: Change): boolean {
  return (
    a?.rev === b.rev &&
    a.key === b.key &&
    a.deleted === b.deleted &&
    isDeepStrictEqual(a.value, b.value)
  );
}
