import type { Index, NodeId } from '../../raft/types.ts';

/** A snapshot being sent to a follower, which has acknowledged `done` of its `bytes`. */
export type OutgoingSnapshot = {
  readonly to: NodeId;
  readonly index: Index;
  readonly bytes: number;
  done: number;
  /** The number of snapshots sent to this follower since it was last up to date. */
  readonly attempt: number;
};

/** A snapshot being received by this node. */
export type IncomingSnapshot = Omit<OutgoingSnapshot, 'to' | 'attempt'> & { readonly from: NodeId };

/**
 * Sending a snapshot logs a warning from this attempt on, since the follower is not catching up.
 */
export const WARN_AFTER_ATTEMPTS = 3;

/** The snapshot transfers in progress, as reported by `status`. */
export class SnapshotTransfers {
  outgoing = new Map<NodeId, OutgoingSnapshot>();
  incoming: IncomingSnapshot | null = null;
}
