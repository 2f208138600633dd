import type { Input } from '../../raft/input.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { NodeId } from '../../raft/types.ts';

/** The result of a snapshot operation, with the inputs that report it to the Raft core. */
export type SnapshotEvent = { readonly inputs: readonly Input[] } & (
  | { readonly kind: 'taken'; readonly snapshot: Snapshot }
  /** The disk is too full to take a snapshot. */
  | { readonly kind: 'failed'; readonly reason: string }
  /** `damaged`: the received file failed verification, so the leader sends it again. */
  | { readonly kind: 'received' | 'damaged'; readonly snapshot: Snapshot; readonly from: NodeId }
  /** `sent`: the follower has the whole file. `lost`: the file is gone or outdated, so another is sent. */
  | { readonly kind: 'sent' | 'lost'; readonly snapshot: Snapshot; readonly to: NodeId }
);

/** Makes the core keep less of the log before the newest snapshot. Observers do not see it. */
export type RetentionEvent = { readonly kind: 'retention'; readonly inputs: readonly Input[] };

/** Returns the sender or recipient of a transferred snapshot, as log or event fields. */
export function snapshotPeerFields(event: SnapshotEvent): { from?: NodeId; to?: NodeId } {
  if ('from' in event) return { from: event.from };
  return 'to' in event ? { to: event.to } : {};
}
