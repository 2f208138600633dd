import type { Entry } from '../../raft/log/entry.ts';
import type { LogWrite } from '../../raft/output.ts';
import type { EntryId, HardState } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';

/** A `LogWrite` without the acknowledgement that the Raft core receives once it is durable. */
export type WalWrite = Omit<LogWrite, 'onPersisted'>;

/** The content of a batch: the current hard state and a list of consecutive entries. */
export type BatchContent = { readonly hard: HardState; readonly entries: readonly Entry[] };

/**
 * Several writes merged into one. If `base` is set, the old log is discarded and `entries` follow
 * `base`.
 */
export type CoalescedWrite = BatchContent & { readonly base: EntryId | null };

/**
 * Merges writes that will be synced together, or returns null if there is nothing to store. A later
 * write replaces earlier entries from its first index on, and a write with a `base` replaces all
 * earlier entries. `hard` and `last` describe the log before these writes.
 */
export function coalesce(
  writes: readonly WalWrite[],
  hard: HardState,
  last: EntryId,
): CoalescedWrite | null {
  const entries: Entry[] = [];
  let base: EntryId | null = null;
  let hasHardState = false;
  for (const write of writes) {
    if (write.hard !== null) {
      assert(
        !regresses(hard, write.hard),
        `the write would revert the term or vote of term ${hard.term}`,
      );
      hard = write.hard;
      hasHardState = true;
    }
    if (write.base) {
      base = write.base;
      entries.length = 0;
    }
    append(entries, write.entries);
  }
  if (!hasHardState && entries.length === 0 && base === null) return null;
  checkEntries(entries, hard, base ?? last);
  return { hard, entries, base };
}

/**
 * Appends `added` to `entries`, replacing any entries from the first added index on. It works in
 * place, because thousands of writes can pile up behind a slow sync.
 */
function append(entries: Entry[], added: readonly Entry[]): void {
  const [first] = added;
  if (first === undefined) return;
  const keptCount = first.index - (entries[0] ?? first).index;
  assert(keptCount <= entries.length, `entry ${first.index} does not follow the previous write`);
  entries.length = Math.max(0, keptCount);
  for (const entry of added) entries.push(entry);
}

/** Returns whether `next` lowers the term, or changes a vote within the same term. */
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
    // Build the message only on failure, because it costs more than the check.
    if (!follows) assert(false, `entry ${entry.index} does not follow entry ${previous.index}`);
    previous = entry;
  }
  assert(previous.term <= hard.term, `entry ${previous.index} has a term above the stored term`);
}
