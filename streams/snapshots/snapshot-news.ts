import type { Snapshot } from '../../lib/core/log/snapshot.ts';
import { committedVersion } from '../../lib/core/state/configurations.ts';
import type { View } from '../../lib/core/state/view.ts';
import type { Input } from '../../lib/core/turn/input.ts';
import type { Message } from '../../lib/core/turn/message.ts';
import type { NodeId } from '../../lib/core/types.ts';
import { encodeMail } from '../../lib/wire/peer.ts';
import type { LoopWorld, SnapshotWorld } from '../world.ts';

/** What has become of a snapshot, and what the core is told of it. */
export type SnapshotNews = { readonly inputs: readonly Input[] } & (
  | { readonly kind: 'taken'; readonly snapshot: Snapshot }
  /** The disk is too full for one. */
  | { readonly kind: 'failed'; readonly reason: string }
  /** `damaged`: what was received is not what the leader has; it is sent again. */
  | { readonly kind: 'received' | 'damaged'; readonly snapshot: Snapshot; readonly from: NodeId }
  /** `sent`: the follower has all of it. `lost`: the file is gone, so another is sent. */
  | { readonly kind: 'sent' | 'lost'; readonly snapshot: Snapshot; readonly to: NodeId }
);

/** From or to whom a snapshot went. */
export function otherEnd(news: SnapshotNews): { from?: NodeId; to?: NodeId } {
  if ('from' in news) return { from: news.from };
  return 'to' in news ? { to: news.to } : {};
}

/** Receives the results of snapshot work that runs in the background. */
export type SnapshotListener = {
  readonly onEvent: (event: SnapshotNews) => void;
  /** Reports a fatal error, which stops the node. */
  readonly onError: (error: unknown) => void;
};

/** What taking, sending and receiving snapshots need of the node. */
export type SnapshotSite = Omit<LoopWorld, 'snapshots'> &
  SnapshotWorld & {
    /** The newest one: terms and the commit move on while the disk works. */
    readonly view: () => View;
  } & SnapshotListener;

/** False if it is not taken, as by a link that is down: whoever waits for an answer asks again. */
export function say(
  { network, identity, view }: SnapshotSite,
  to: NodeId,
  message: Message,
): boolean {
  const envelope = { from: identity.node, to, message };
  return network.toPeer(to, encodeMail(envelope, identity, committedVersion(view())));
}
