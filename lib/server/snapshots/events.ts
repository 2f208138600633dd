import type { Input } from '../../raft/input.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { NodeId } from '../../raft/types.ts';

/** What has become of a snapshot, and what the core is told of it. */
export type SnapshotEvent = { readonly inputs: readonly Input[] } & (
  | { readonly kind: 'taken'; readonly snapshot: Snapshot }
  /** The disk is too full for one. */
  | { readonly kind: 'failed'; readonly reason: string }
  /** `damaged`: what was received is not what the leader has; it is sent again. */
  | { readonly kind: 'received' | 'damaged'; readonly snapshot: Snapshot; readonly from: NodeId }
  /** `sent`: the follower has all of it. `lost`: the file is gone, so another is sent. */
  | { readonly kind: 'sent' | 'lost'; readonly snapshot: Snapshot; readonly to: NodeId }
);

/** From or to whom a snapshot went. */
export function transferPeer(event: SnapshotEvent): { from?: NodeId; to?: NodeId } {
  if ('from' in event) return { from: event.from };
  return 'to' in event ? { to: event.to } : {};
}
