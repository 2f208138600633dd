import type { Change } from '../../../lib/client/client.ts';
import { type Entry, payloadOf } from '../../../lib/raft/log/entry.ts';
import { decodeNoop } from '../../../lib/raft/restore.ts';
import { CommittedChanges } from '../../../lib/sim/checkers/changes.ts';
import type { Applied } from '../../../lib/storage/state-machine.ts';

/** The committed changes with what the checks of watches need. A restore may skip revs. */
export class FullChanges extends CommittedChanges {
  readonly #changes: Change[] = [];
  /** The revs of the changes that are not the first of their log entry. */
  readonly #continuedRevs = new Set<number>();
  /** The revs to which a restore has skipped. */
  readonly #skipTargets = new Set<number>();

  /** The changes in the order of their revs. */
  get all(): readonly Change[] {
    return this.#changes;
  }

  override addApplied(results: readonly Applied[], entries: readonly Entry[] = []): void {
    for (const entry of entries)
      if (entry.kind === 'noop') this.#skipTargets.add(decodeNoop(payloadOf(entry)) ?? 0);
    super.addApplied(results);
    for (const { changes, count = 1 } of results) {
      if (count === 1) for (const { rev } of changes.slice(1)) this.#continuedRevs.add(rev);
    }
  }

  /** Returns whether the changes at `first` and at the later rev `last` belong to one log entry. */
  isSameEntry(first: number, last: number): boolean {
    for (let rev = last; rev > first; rev -= 1) if (!this.#continuedRevs.has(rev)) return false;
    return true;
  }

  override add(change: Change): void {
    if (change.rev > this.rev && this.#skipTargets.has(change.rev - 1)) this.append(change);
    else super.add(change);
  }

  protected override append(change: Change): void {
    super.append(change);
    this.#changes.push(change);
  }
}
