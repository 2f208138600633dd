import { encodeRaftMessage } from '../../protocol/peer/envelope.ts';
import type { Message } from '../../raft/message.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext, SnapshotOptions } from '../context.ts';
import type { RetentionEvent, SnapshotEvent } from '../observability/snapshot-events.ts';

/** Receives the results of snapshot work that runs in the background. */
export type SnapshotListener = {
  readonly onEvent: (event: SnapshotEvent | RetentionEvent) => void;
  /** Reports a fatal error, which stops the node. */
  readonly onError: (error: unknown) => void;
};

/** The dependencies of the components that take, send and receive snapshots. */
export type SnapshotContext = Omit<RaftContext, 'snapshots'> &
  SnapshotOptions &
  SnapshotListener & {
    /** Returns the latest Raft status, which can change during any disk operation. */
    readonly getStatus: () => RaftStatus;
  };

/**
 * Sends a Raft message. Returns false if it was not queued, for example because the link is down.
 */
export function sendToPeer(
  { network, identity, getStatus }: SnapshotContext,
  to: NodeId,
  message: Message,
): boolean {
  const envelope = { from: identity.node, to, message };
  return network.toPeer(to, encodeRaftMessage(envelope, identity, committedVersion(getStatus())));
}
