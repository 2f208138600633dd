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
  { log, machine, store }: Pick<SnapshotContext, 'log' | 'machine' | 'store'>,
  decided$: Observable<Output>,
  applied$: Observable<readonly Applied[]>,
): Observable<never> {
  let upTo = 0;
  let done = 0;
  const isDue = (): boolean => upTo > done && machine.applied >= upTo;
  const compact = async (): Promise<void> => {
    const index = upTo;
    // it may begin earlier: what is given back are whole files
    const base = await log.compact(index);
    await store.setLogBase(base.index);
    done = index;
  };
  const noted$ = decided$.pipe(
    tap(({ compact: given }) => {
      if (given) upTo = given.index;
    }),
  );
  return merge(noted$, applied$).pipe(
    filter(isDue),
    exhaustMap(() => from(compact()).pipe(expand(() => (isDue() ? compact() : EMPTY)))),
    ignoreElements(),
  );
}
