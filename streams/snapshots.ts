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
import type { Output, SnapshotAction } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { SnapshotListener } from '../lib/server/snapshots/context.ts';
import type { SnapshotEvent } from '../lib/server/snapshots/events.ts';
import { SnapshotManager, type SnapshotService } from '../lib/server/snapshots/manager.ts';
import type { SnapshotChunk } from '../lib/server/snapshots/receiver.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import { compactLog } from './compaction.ts';
import { effect } from './operators/effect.ts';

/**
 * The snapshot stage of the pipeline. Creating it and running it are separate steps, because the
 * apply stage needs `install`, and `run` needs the apply stage's output.
 */
export type SnapshotStage = SnapshotService & {
  readonly install: (snapshot: Snapshot) => Promise<void>;
  readonly run: (
    output$: Observable<Output>,
    applied$: Observable<readonly Applied[]>,
  ) => Observable<SnapshotEvent>;
};

/** Returns null if the state machine does not support snapshots. */
export function createSnapshotStage(
  context: RaftContext,
  initialStatus: RaftStatus,
): SnapshotStage | null {
  if (!context.snapshots) return null;
  const event$ = new Subject<SnapshotEvent>();
  const listener: SnapshotListener = {
    onEvent: (event) => event$.next(event),
    onError: (error) => event$.error(error),
  };
  const snapshotContext = { ...context, ...context.snapshots, ...listener };
  const manager = new SnapshotManager(snapshotContext, initialStatus);
  const { snapshotter, receiver } = manager;

  const run: SnapshotStage['run'] = (output$, applied$) => {
    const received$ = output$.pipe(
      tap((output) => manager.onOutput(output)),
      filter(({ snapshotActions }) => snapshotActions.length > 0 || receiver.isObsolete),
      map(({ snapshotActions }) => snapshotActions.filter(isChunk)),
      concatMap((chunks) => receiver.receiveAll(chunks)),
      mergeMap((events) => events),
    );
    return merge(
      event$,
      received$,
      applied$.pipe(effect(() => snapshotter.takeIfDue())),
      compactLog(snapshotContext, output$, applied$),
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
