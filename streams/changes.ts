import { defer, filter, map, type Observable, share } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import { hasNotices } from '../lib/server/turns/output-summary.ts';
import {
  findVersionChange,
  isLeadershipChange,
  isMembershipChange,
  mayHaveChanged,
  type StatusChange,
  type VersionChange,
} from '../lib/server/turns/status-change.ts';

type WithStatus = { readonly status: RaftStatus };

/** A change, with the output of the turn that made it. */
type OutputChange<T> = StatusChange & { readonly output: T };

/** The turns that changed a node's status. Each stream starts with the node's first turn. */
export type StatusChanges<T extends WithStatus = WithStatus> = {
  /** Any change of the leadership or the membership, and a new leader's first commit. */
  readonly change$: Observable<OutputChange<T>>;
  /** Changes of the role, the term or the leader. */
  readonly leadership$: Observable<OutputChange<T>>;
  /** Changes of the latest or the committed configuration. */
  readonly membership$: Observable<OutputChange<T>>;
};

/**
 * The streams that observers attach to instead of `output$`. Writes and reads emit nothing on them,
 * so an observer adds no work to a request.
 */
export type Changes = StatusChanges<Output> & {
  /** Changes of the committed cluster version. */
  readonly version$: Observable<VersionChange>;
  /** The outputs that hold rare work or reports, such as a snapshot to send or a warning. */
  readonly notice$: Observable<Output>;
  /** The outputs with which the leader publishes a heartbeat. */
  readonly heartbeatSent$: Observable<Output>;
};

export function deriveChanges(output$: Observable<Output>, initial: RaftStatus): Changes {
  const changes = deriveStatusChanges(output$);
  return {
    ...changes,
    version$: changes.membership$.pipe(
      map((change) => findVersionChange(change, initial.last)),
      filter((version) => version !== null),
    ),
    notice$: output$.pipe(filter(hasNotices), share()),
    heartbeatSent$: output$.pipe(
      filter(({ heartbeat }) => heartbeat !== null),
      share(),
    ),
  };
}

export function deriveStatusChanges<T extends WithStatus>(
  output$: Observable<T>,
): StatusChanges<T> {
  const change$ = defer(() => {
    // This is `pairwise` without its array per turn.
    let previous: RaftStatus | null = null;
    let latest: RaftStatus | null = null;
    return output$.pipe(
      filter(({ status }) => {
        previous = latest;
        latest = status;
        return mayHaveChanged(previous, status);
      }),
      map((output) => ({ previous, status: output.status, output })),
    );
  }).pipe(share());
  return {
    change$,
    leadership$: change$.pipe(filter<OutputChange<T>>(isLeadershipChange)),
    membership$: change$.pipe(filter<OutputChange<T>>(isMembershipChange)),
  };
}
