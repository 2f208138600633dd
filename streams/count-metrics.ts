import { EMPTY, merge, type Observable } from 'rxjs';
import type { Outcome } from '../lib/core/turn/outcome.ts';
import type { Link } from '../lib/net/network.ts';
import { effect } from './effect.ts';
import type { SnapshotNews } from './snapshots/snapshot-news.ts';
import type { LoopWorld } from './world.ts';

/** Updates the Raft metrics. Subscribes to nothing if the node does not serve metrics. */
export function countMetrics(
  { raftCounts: metrics }: Pick<LoopWorld, 'raftCounts'>,
  decided$: Observable<Outcome>,
  link$: Observable<Link>,
  news$: Observable<SnapshotNews>,
): Observable<never> {
  if (!metrics) return EMPTY;
  return merge(
    decided$.pipe(effect((output) => metrics.turned(output))),
    link$.pipe(effect((link) => metrics.link(link))),
    news$.pipe(
      effect(({ kind }) => {
        metrics.snapshots[kind] += 1;
      }),
    ),
  );
}
