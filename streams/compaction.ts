import {
  EMPTY,
  exhaustMap,
  expand,
  filter,
  from,
  ignoreElements,
  merge,
  type Observable,
  tap,
} from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { SnapshotContext } from '../lib/server/snapshots/context.ts';
import type { Applied } from '../lib/storage/state-machine.ts';

/**
 * Deletes the log prefix that the core has discarded, and the snapshots that are no longer needed.
 * It waits until the state machine has passed that prefix, since unapplied entries are read from
 * the log. One compaction runs at a time, always to the latest target.
 */
export function compactLog(
  { log, stateMachine, store }: Pick<SnapshotContext, 'log' | 'stateMachine' | 'store'>,
  notice$: Observable<Output>,
  applied$: Observable<readonly Applied[]>,
): Observable<never> {
  let targetIndex = 0;
  let compactedIndex = 0;
  const isDue = (): boolean => targetIndex > compactedIndex && stateMachine.applied >= targetIndex;
  const compact = async (): Promise<void> => {
    const index = targetIndex;
    // The new base may be below `index`, because only whole segments are deleted.
    const base = await log.compact(index);
    await store.setLogBase(base.index);
    compactedIndex = index;
  };
  const target$ = notice$.pipe(
    tap(({ compact: target }) => {
      if (target) targetIndex = target.index;
    }),
  );
  return merge(target$, applied$).pipe(
    filter(isDue),
    exhaustMap(() => from(compact()).pipe(expand(() => (isDue() ? compact() : EMPTY)))),
    ignoreElements(),
  );
}
