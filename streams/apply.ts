import type { Observable } from 'rxjs';
import { Applier, type ApplyContext, type SnapshotInstaller } from '../lib/server/applier.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { effect, stage } from './operators/effect.ts';

/**
 * Applies committed entries in order, exactly once, and emits the results in batches.
 *
 * An installed snapshot replaces all earlier entries. The queued entries are then discarded, and an
 * empty batch signals that the state has changed.
 *
 * @param install installs a snapshot. Omit it if the node does not support snapshots.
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
