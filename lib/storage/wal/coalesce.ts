import type { Entry } from '../../raft/log/entry.ts';
import type { LogWrite } from '../../raft/output.ts';
import type { EntryId, HardState } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';

/** What is to be stored, without whom to tell of it. */
export type Storable = Omit<LogWrite, 'onPersisted'>;

/** What a batch stores: the hard state as it then is, and one run of entries. */
export type Content = { readonly hard: HardState; readonly entries: readonly Entry[] };

/** Several writes in one. With a `base` the log begins anew after it, and the entries follow it. */
export type Coalesced = Content & { readonly base: EntryId | null };

/**
 * What several writes come to when they become durable together; null if nothing. A later write replaces what an
 * earlier one put at or past its first entry, and one with a base all that any put.
 */
export function coalesce(
  writes: readonly Storable[],
  hard: HardState,
  last: EntryId,
): Coalesced | null {
  let entries: readonly Entry[] = [];
  let base: EntryId | null = null;
  let changed = false;
  for (const write of writes) {
    if (write.hard !== null) {
      assert(!movesBack(hard, write.hard), `term and vote would go back from term ${hard.term}`);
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
  checkRun(entries, hard, base ?? last);
  return { hard, entries, base };
}

/** What comes of `run` when `added` is written after it. Mostly there is one of them, which stays as it is. */
function splice(run: readonly Entry[], added: readonly Entry[]): readonly Entry[] {
  const [first] = added;
  const [oldest] = run;
  if (first === undefined) return run;
  if (oldest === undefined) return added;
  const kept = first.index - oldest.index;
  assert(kept <= run.length, `entry ${first.index} does not follow the write before it`);
  return kept <= 0 ? added : [...run.slice(0, kept), ...added];
}

export function movesBack(before: HardState, after: HardState): boolean {
  if (after.term !== before.term) return after.term < before.term;
  return before.vote !== null && after.vote !== before.vote;
}

function checkRun(entries: readonly Entry[], hard: HardState, last: EntryId): void {
  let before = entries[0];
  if (before === undefined) return;
  assert(
    before.index <= last.index + 1,
    `entry ${before.index} would leave a gap after ${last.index}`,
  );
  for (let i = 1; i < entries.length; i += 1) {
    const entry = entries[i] as Entry;
    const follows = entry.index === before.index + 1 && entry.term >= before.term;
    // words cost more than the check, so they are made only if it fails
    if (!follows) assert(false, `entry ${entry.index} does not follow entry ${before.index}`);
    before = entry;
  }
  assert(before.term <= hard.term, `entry ${before.index} is of a term that is not stored yet`);
}
