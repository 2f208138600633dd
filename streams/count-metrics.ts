import { EMPTY, merge, type Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { SnapshotEvent } from '../lib/server/snapshots/events.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';

/** Updates the Raft metrics. Subscribes to nothing if the node does not serve metrics. */
export function countMetrics(
  { raftMetrics: metrics }: Pick<RaftContext, 'raftMetrics'>,
  output$: Observable<Output>,
  link$: Observable<LinkEvent>,
  snapshotEvent$: Observable<SnapshotEvent>,
): Observable<never> {
  if (!metrics) return EMPTY;
  return merge(
    output$.pipe(effect((output) => metrics.onTurn(output))),
    link$.pipe(effect((link) => metrics.onLink(link))),
    snapshotEvent$.pipe(
      effect(({ kind }) => {
        metrics.snapshots[kind] += 1;
      }),
    ),
  );
}
