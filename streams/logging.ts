import { merge, type Observable, takeUntil } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { PauseDetector } from '../lib/server/pause-detector.ts';
import type { SnapshotEvent } from '../lib/server/snapshots/events.ts';
import { StateLogger } from '../lib/server/state-logger.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';

/** Logs changes of role, leader, membership, links and snapshots. */
export function logStateChanges(
  context: RaftContext,
  output$: Observable<Output>,
  link$: Observable<LinkEvent>,
  snapshotEvent$: Observable<SnapshotEvent>,
  pauses: Pick<PauseDetector, 'recentPauseMs'>,
): Observable<never> {
  const logger = new StateLogger(context, pauses);
  return merge(
    output$.pipe(effect((output) => logger.onOutput(output))),
    snapshotEvent$.pipe(effect((event) => logger.onSnapshotEvent(event))),
    link$.pipe(effect((link) => logger.trackLink(link))),
    // Links are expected to go down while a cluster stops, so those changes are not logged.
    link$.pipe(
      takeUntil(fromShutdown(context.shutdown)),
      effect((link) => logger.logLink(link)),
    ),
  );
}
