import { EMPTY, finalize, merge, type Observable } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import { ExpiryScheduler } from '../lib/server/expiry-scheduler.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { effect, stage } from './operators/effect.ts';

/** Emits `ExpiryDue` whenever the leader should append a clock entry, so that TTLs can expire. */
export function scheduleExpiry(
  context: Pick<ServiceContext, 'clock' | 'stateMachine'>,
  output$: Observable<OutputSummary>,
  applied$: Observable<readonly Applied[]>,
): Observable<Input> {
  if (!context.stateMachine.logTime) return EMPTY;
  return stage((out) => {
    const scheduler = new ExpiryScheduler(context, () => out.next({ kind: 'ExpiryDue' }));
    return merge(
      output$.pipe(effect(({ status }) => scheduler.onStatus(status))),
      applied$.pipe(effect(() => scheduler.onApplied())),
    ).pipe(finalize(() => scheduler.stop()));
  });
}
