import { debounceTime, filter, type Observable, skip, switchMap, takeUntil, timer } from 'rxjs';
import type { MachineAdapter } from '../../lib/machine/adapter.ts';
import { FREQUENT_TOKENS_MAX } from '../../lib/machine/digests.ts';

const IDLE_MS = 100;
/** A larger state waits longer, so that idle digests take about a hundredth of the time. */
const IDLE_MS_PER_TOKEN = 0.05;

/**
 * Emits when the state should be digested because commands have paused. Regular digests are rare, so
 * the effects of the last commands would otherwise go unchecked, by the peers and by a replay.
 *
 * @param changed$ emits once on subscription, and then after each change.
 */
export function whenIdle(adapter: MachineAdapter, changed$: Observable<void>): Observable<unknown> {
  return changed$.pipe(
    debounceTime(IDLE_MS),
    filter(() => adapter.digests.tokens <= FREQUENT_TOKENS_MAX),
    switchMap(() =>
      timer(adapter.digests.tokens * IDLE_MS_PER_TOKEN).pipe(takeUntil(changed$.pipe(skip(1)))),
    ),
    filter(() => adapter.applyPausedUntil === null),
  );
}
