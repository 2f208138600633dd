import type { Entry } from '../../raft/log/entry.ts';
import type { LogWrite } from '../../raft/output.ts';
import type { EntryId, HardState } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';

/** What is to be stored, without whom to tell of it. */
export type WalWrite = Omit<LogWrite, 'onPersisted'>;

/** What a batch stores: the hard state as it then is, and one run of entries. */
export type BatchContent = { readonly hard: HardState; readonly entries: readonly Entry[] };

/** Several writes in one. With a `base` the log begins anew after it, and the entries follow it. */
export type CoalescedWrite = BatchContent & { readonly base: EntryId | null };

/**
 * What several writes come to when they become durable together; null if nothing. A later write replaces what an
 * earlier one put at or past its first entry, and one with a base all that any put.
 */
export function coalesce(
  writes: readonly WalWrite[],
  hard: HardState,
  last: EntryId,
): CoalescedWrite | null {
  let entries: readonly Entry[] = [];
  let base: EntryId | null = null;
  let changed = false;
  for (const write of writes) {
    if (write.hard !== null) {
      assert(!regresses(hard, write.hard), `term and vote would go back from term ${hard.term}`);
      hard = write.hard;
      changed = true;
    }
    if (write.base) {
      base = write.base;
      entries = [];
    }
    entries = splice(entries, write.entries);
  }
  if (!changed && entries.length === 0 && base === null) return null;
  checkEntries(entries, hard, base ?? last);
  return { hard, entries, base };
}

/** What comes of `run` when `added` is written after it. Mostly there is one of them, which stays as it is. */
function splice(entries: readonly Entry[], added: readonly Entry[]): readonly Entry[] {
  const [first] = added;
  const [oldest] = entries;
  if (first === undefined) return entries;
  if (oldest === undefined) return added;
  const kept = first.index - oldest.index;
  assert(kept <= entries.length, `entry ${first.index} does not follow the write before it`);
  return kept <= 0 ? added : [...entries.slice(0, kept), ...added];
}

export function regresses(previous: HardState, next: HardState): boolean {
  if (next.term !== previous.term) return next.term < previous.term;
  return previous.vote !== null && next.vote !== previous.vote;
}

function checkEntries(entries: readonly Entry[], hard: HardState, last: EntryId): void {
  let previous = entries[0];
  if (previous === undefined) return;
  assert(
    previous.index <= last.index + 1,
    `entry ${previous.index} would leave a gap after ${last.index}`,
  );
  for (let i = 1; i < entries.length; i += 1) {
    const entry = entries[i] as Entry;
    const follows = entry.index === previous.index + 1 && entry.term >= previous.term;
    // words cost more than the check, so they are made only if it fails
    if (!follows) assert(false, `entry ${entry.index} does not follow entry ${previous.index}`);
    previous = entry;
  }
  assert(previous.term <= hard.term, `entry ${previous.index} is of a term that is not stored yet`);
}
