import {
  concatMap,
  filter,
  finalize,
  map,
  merge,
  mergeMap,
  type Observable,
  Subject,
  tap,
} from 'rxjs';
import type { Snapshot } from '../lib/raft/log/snapshot.ts';
import type { SnapshotAction } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { RetentionEvent, SnapshotEvent } from '../lib/server/observability/snapshot-events.ts';
import type { SnapshotListener } from '../lib/server/snapshots/context.ts';
import { SnapshotManager, type SnapshotService } from '../lib/server/snapshots/manager.ts';
import type { SnapshotChunk } from '../lib/server/snapshots/receiver.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { Changes } from './changes.ts';
import { compactLog } from './compaction.ts';
import { effect } from './operators/effect.ts';

/**
 * The snapshot stage of the pipeline. Creating it and running it are separate steps, because the
 * apply stage needs `install`, and `run` needs the apply stage's output.
 */
export type SnapshotStage = SnapshotService & {
  readonly install: (snapshot: Snapshot) => Promise<void>;
  readonly run: (
    changes: Changes,
    applied$: Observable<readonly Applied[]>,
  ) => Observable<SnapshotEvent | RetentionEvent>;
};

/** Returns null if the state machine does not support snapshots. */
export function createSnapshotStage(
  context: RaftContext,
  getStatus: () => RaftStatus,
): SnapshotStage | null {
  if (!context.snapshots) return null;
  const event$ = new Subject<SnapshotEvent | RetentionEvent>();
  const listener: SnapshotListener = {
    onEvent: (event) => event$.next(event),
    onError: (error) => event$.error(error),
  };
  const snapshotContext = { ...context, ...context.snapshots, ...listener, getStatus };
  const manager = new SnapshotManager(snapshotContext);
  const { snapshotter, receiver } = manager;

  const run: SnapshotStage['run'] = ({ change$, notice$, heartbeatSent$ }, applied$) => {
    const chunks$ = notice$.pipe(
      tap((output) => manager.onNotices(output)),
      map(({ snapshotActions }) => snapshotActions.filter(isChunk)),
      filter((chunks) => chunks.length > 0),
    );
    // An empty list of chunks makes the receiver abandon a snapshot that the log has overtaken.
    const overtaken$ = applied$.pipe(
      filter(() => receiver.isObsolete),
      map(() => []),
    );
    const received$ = merge(chunks$, overtaken$).pipe(
      concatMap(async (chunks) => {
        const events = await receiver.receiveAll(chunks);
        // The abandoned transfer may have held back a snapshot of this node's own.
        if (chunks.length === 0) snapshotter.takeIfDue();
        return events;
      }),
      mergeMap((events) => events),
    );
    return merge(
      event$,
      received$,
      change$.pipe(effect(({ status }) => manager.stopObsoleteSenders(status))),
      heartbeatSent$.pipe(effect(({ state }) => manager.retentionWarning.check(state))),
      applied$.pipe(effect(() => snapshotter.takeIfDue())),
      compactLog(snapshotContext, notice$, applied$),
    ).pipe(finalize(() => manager.stop()));
  };
  return {
    ...manager.service,
    install: (snapshot) => snapshotter.install(snapshot),
    run,
  };
}

function isChunk(
  action: SnapshotAction,
): action is SnapshotAction & SnapshotChunk & { kind: 'chunk' } {
  return action.kind === 'chunk';
}
