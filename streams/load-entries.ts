import { concatMap, EMPTY, filter, from, map, mergeMap, type Observable, tap } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { Term } from '../lib/raft/types.ts';
import type { LogStore } from '../lib/storage/log-store.ts';

/**
 * Reads entries from disk for followers that are too far behind for the entry cache, one read at a
 * time. Reads requested in an earlier term of leadership are skipped: they are no longer needed,
 * and the log may have been truncated since.
 */
export function loadEntries(log: Pick<LogStore, 'read'>, output$: Observable<Output>) {
  /** The term in which this node is the leader, or null. */
  let leaderTerm: Term | null = null;
  return output$.pipe(
    tap(({ status }) => {
      leaderTerm = status.role === 'leader' ? status.term : null;
    }),
    filter(({ loads }) => loads.length > 0),
    mergeMap(({ loads, status: { term } }) => loads.map((load) => ({ ...load, term }))),
    concatMap(({ to, from: first, bytesMax, term }) => {
      if (term !== leaderTerm) return EMPTY;
      return from(log.read(first, bytesMax)).pipe(
        map((entries): Input => ({ kind: 'EntriesLoaded', to, entries })),
      );
    }),
  );
}
