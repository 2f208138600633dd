import { merge, type Observable, takeUntil } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { LoopWorld } from '../lib/server/context.ts';
import type { PauseDetector } from '../lib/server/pause-detector.ts';
import type { SnapshotNews } from '../lib/server/snapshots/events.ts';
import { StateLogger } from '../lib/server/state-logger.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';

/** Logs changes of role, leader, membership, links and snapshots. */
export function narrate(
  world: LoopWorld,
  decided$: Observable<Output>,
  link$: Observable<LinkEvent>,
  news$: Observable<SnapshotNews>,
  pauses: Pick<PauseDetector, 'recentPauseMs'>,
): Observable<never> {
  const logger = new StateLogger(world, pauses);
  return merge(
    decided$.pipe(effect((output) => logger.onOutput(output))),
    news$.pipe(effect((event) => logger.onSnapshotEvent(event))),
    link$.pipe(effect((link) => logger.trackLink(link))),
    // Links are expected to go down while a cluster stops, so those changes are not logged.
    link$.pipe(
      takeUntil(fromShutdown(world.shutdown)),
      effect((link) => logger.logLink(link)),
    ),
  );
}
