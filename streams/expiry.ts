import { EMPTY, finalize, merge, type Observable } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceWorld } from '../lib/server/context.ts';
import { ExpiryScheduler } from '../lib/server/expiry-scheduler.ts';
import type { Decided } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { effect, station } from './operators/effect.ts';

/** Emits `Elapsed` whenever the leader should append a clock entry, so that TTLs can expire. */
export function logTime(
  world: Pick<ServiceWorld, 'clock' | 'machine'>,
  decided$: Observable<Decided>,
  applied$: Observable<readonly Applied[]>,
): Observable<Input> {
  if (!world.machine.logTime) return EMPTY;
  return station((out) => {
    const scheduler = new ExpiryScheduler(world, () => out.next({ kind: 'ExpiryDue' }));
    return merge(
      decided$.pipe(effect(({ status }) => scheduler.onStatus(status))),
      applied$.pipe(effect(() => scheduler.onApplied())),
    ).pipe(finalize(() => scheduler.stop()));
  });
}
