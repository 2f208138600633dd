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
 * Gives back the space of what the core has let go of, once the database is past it: what is yet to
 * be applied is read from the log. One call at a time, the newest is enough.
 */
export function compactLog(
  { log, stateMachine, store }: Pick<SnapshotContext, 'log' | 'stateMachine' | 'store'>,
  output$: Observable<Output>,
  applied$: Observable<readonly Applied[]>,
): Observable<never> {
  let targetIndex = 0;
  let compactedIndex = 0;
  const isDue = (): boolean => targetIndex > compactedIndex && stateMachine.applied >= targetIndex;
  const compact = async (): Promise<void> => {
    const index = targetIndex;
    // it may begin earlier: what is given back are whole files
    const base = await log.compact(index);
    await store.setLogBase(base.index);
    compactedIndex = index;
  };
  const target$ = output$.pipe(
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
