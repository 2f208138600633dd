import { finalize, merge, type Observable } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { Millis } from '../lib/raft/types.ts';
import type { Clock } from '../lib/server/common/clock.ts';
import { Timer } from '../lib/server/common/timer.ts';
import type { CapacitySampler } from '../lib/server/space/capacity-sampler.ts';
import type { IdleDetector } from '../lib/server/turns/idle-detector.ts';
import type { PauseDetector } from '../lib/server/turns/pause-detector.ts';
import type { TurnFilter } from '../lib/server/turns/turn-filter.ts';
import { CHECK_MS } from '../lib/storage/space/intervals.ts';
import { effect, stage } from './operators/effect.ts';

/**
 * Emits a `Tick` when the core's next deadline is due. Postponing a deadline does not touch the
 * timer: the timer fires at the earlier time and is restarted, without emitting a `Tick`. An idle
 * single node gets no ticks until its next turn or its next subscriber.
 */
export function scheduleTicks(
  clock: Clock,
  output$: Observable<Output>,
  pauses: Pick<PauseDetector, 'onTimerFired'>,
  turnFilter: Pick<TurnFilter, 'electionDelayMs'>,
  idle?: IdleDetector,
): Observable<Input> {
  return stage((out) => {
    let dueAt = Number.POSITIVE_INFINITY;
    let firesAt = Number.POSITIVE_INFINITY;
    let isIdle = false;

    const schedule = (time: Millis, now: Millis): void => {
      firesAt = time;
      timer.start(Math.max(0, time - now));
    };

    const timer = new Timer(clock, () => {
      const now = clock.now();
      pauses.onTimerFired(now - firesAt, now);
      firesAt = Number.POSITIVE_INFINITY;
      if (isIdle) return;
      const deadline = dueAt + turnFilter.electionDelayMs;
      if (deadline > now) schedule(deadline, now);
      else out.next({ kind: 'Tick' });
    });

    idle?.onSubscriber(() => {
      if (!isIdle) return;
      isIdle = false;
      out.next({ kind: 'Tick' });
    });

    return output$.pipe(
      effect((output) => {
        dueAt = output.wakeAt;
        isIdle = idle?.isIdleAfter(output) ?? false;
        if (!isIdle && dueAt < firesAt) schedule(dueAt, clock.now());
      }),
      finalize(() => timer.stop()),
    );
  });
}

/**
 * Emits a `Tick` when the room or the applied index that the core is waiting for has changed. The
 * room is polled, because another thread may measure it.
 */
export function watchCapacity(
  clock: Clock,
  sampler: CapacitySampler,
  output$: Observable<Output>,
  applied$: Observable<unknown>,
): Observable<Input> {
  return stage((out) => {
    const check = (): void => {
      if (sampler.needsTurn) out.next({ kind: 'Tick' });
      else if (sampler.isWaitingForRoom && !timer.isPending) timer.start(CHECK_MS.tight);
    };
    const timer = new Timer(clock, check);
    return merge(output$, applied$).pipe(
      effect(check),
      finalize(() => timer.stop()),
    );
  });
}
