import type { Observable } from 'rxjs';
import { Applier, type ApplyWorld, type Install } from '../lib/server/applier.ts';
import type { Decided } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { effect, station } from './operators/effect.ts';

/**
 * Applies what has become safe to apply, in order, each entry once, a batch at a time.
 *
 * A snapshot that is installed stands for all entries before it: whatever was to be applied is
 * forgotten, and an empty batch says that the database has jumped.
 *
 * @param install left out if no snapshot ever comes.
 */
export function applyReleased(
  world: ApplyWorld,
  decided$: Observable<Decided>,
  install?: Install,
): Observable<readonly Applied[]> {
  return station((out) => {
    const applier = new Applier(world, out, install);
    return decided$.pipe(effect((decided) => applier.take(decided)));
  });
}
