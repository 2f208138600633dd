import { concatMap, EMPTY, from, map, mergeMap, type Observable } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { LogStore } from '../lib/storage/log-store.ts';

/**
 * Reads entries from disk for followers that are too far behind for the entry cache, one read at a
 * time. Reads requested in an earlier term of leadership are skipped: they are no longer needed,
 * and the log may have been truncated since.
 */
export function loadEntries(
  log: Pick<LogStore, 'read'>,
  notice$: Observable<Output>,
  getStatus: () => RaftStatus,
): Observable<Input> {
  return notice$.pipe(
    mergeMap(({ loads, status: { term } }) => loads.map((load) => ({ ...load, term }))),
    concatMap(({ to, from: first, bytesMax, term }) => {
      const status = getStatus();
      if (status.role !== 'leader' || status.term !== term) return EMPTY;
      return from(log.read(first, bytesMax)).pipe(
        map((entries): Input => ({ kind: 'EntriesLoaded', to, entries })),
      );
    }),
  );
}
