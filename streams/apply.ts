import type { Observable } from 'rxjs';
import { Applier, type ApplyContext, type SnapshotInstaller } from '../lib/server/applier.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { effect, stage } from './operators/effect.ts';

/**
 * Applies what has become safe to apply, in order, each entry once, a batch at a time.
 *
 * A snapshot that is installed stands for all entries before it: whatever was to be applied is
 * forgotten, and an empty batch says that the database has jumped.
 *
 * @param install left out if no snapshot ever comes.
 */
export function applyCommitted(
  context: ApplyContext,
  output$: Observable<OutputSummary>,
  install?: SnapshotInstaller,
): Observable<readonly Applied[]> {
  return stage((out) => {
    const applier = new Applier(context, out, install);
    return output$.pipe(effect((output) => applier.onOutput(output)));
  });
}
