import type { Index, NodeId } from '../../raft/types.ts';

/** A snapshot on its way to a follower: `done` of its `bytes` are there. */
export type OutgoingSnapshot = {
  readonly to: NodeId;
  readonly index: Index;
  readonly bytes: number;
  done: number;
  /** Snapshots that were sent to it since it last held all that is committed. */
  readonly attempt: number;
};

/** A snapshot on its way to this node. */
export type IncomingSnapshot = Omit<OutgoingSnapshot, 'to' | 'attempt'> & { readonly from: NodeId };

/** So many snapshots to one follower, none of which has brought it up, are worth a warning. */
export const WARN_AFTER_ATTEMPTS = 3;

/** What is on its way at the moment, for the status of a node. */
export class SnapshotTransfers {
  outgoing = new Map<NodeId, OutgoingSnapshot>();
  incoming: IncomingSnapshot | null = null;
}
