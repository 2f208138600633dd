import { EMPTY, merge, type Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { LoopWorld } from '../lib/server/context.ts';
import type { SnapshotNews } from '../lib/server/snapshots/events.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';

/** Updates the Raft metrics. Subscribes to nothing if the node does not serve metrics. */
export function countMetrics(
  { raftCounts: metrics }: Pick<LoopWorld, 'raftCounts'>,
  decided$: Observable<Output>,
  link$: Observable<LinkEvent>,
  news$: Observable<SnapshotNews>,
): Observable<never> {
  if (!metrics) return EMPTY;
  return merge(
    decided$.pipe(effect((output) => metrics.onTurn(output))),
    link$.pipe(effect((link) => metrics.onLink(link))),
    news$.pipe(
      effect(({ kind }) => {
        metrics.snapshots[kind] += 1;
      }),
    ),
  );
}
