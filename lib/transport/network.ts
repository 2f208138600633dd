import type { Keyring } from '../auth/keyring.ts';
import type { Principal } from './authenticator.ts';

/**
 * The sockets of one node, exposed as functions and async iterables (docs/internals/design-decisions.md#zeromq).
 *
 *     peer port       ROUTER  binds     receives peer messages; never sends
 *     peer link       DEALER  connects  sends to one peer; sets no routing ID; never receives
 *     client port     ROUTER  binds     receives requests and sends replies
 *     event port      XPUB    binds     publishes heartbeats and events; reports subscriptions
 *     heartbeat link  SUB     connects  receives `raft.heartbeat` and `raft.role` from one peer
 *     ping link       REQ     connects  pings one peer's I/O thread; carries no messages
 *
 * Each iterable supports one consumer and ends when the network is closed. Peer and client messages
 * are received only on demand, so a slow consumer applies backpressure through ZeroMQ and TCP. Do
 * not modify a frame after sending it, because ZeroMQ's I/O thread reads it later.
 */
export interface Network {
  /** The frames of each peer message, without the routing ID. */
  readonly fromPeers: AsyncIterable<readonly Buffer[]>;
  readonly fromClients: AsyncIterable<ClientMessage>;
  /**
   * Starts to deliver the messages of the node's own application, if that has a private link. If
   * `onMessage` returns a promise, reading pauses until that resolves.
   */
  readonly readPrivateClients?:
    | ((onMessage: (message: ClientMessage) => Promise<void> | void) => void)
    | undefined;
  /** The topic and body of each heartbeat and role change of a peer. A consumer that lags loses the oldest. */
  readonly heartbeats: AsyncIterable<readonly Buffer[]>;
  /**
   * Reports each peer link that goes up or down. All links start down. The iterator throws if a
   * socket fails unexpectedly, which indicates a bug.
   */
  readonly links: AsyncIterable<LinkEvent>;
  /**
   * Reports each peer whose process starts or stops answering pings. ZeroMQ's I/O threads send and
   * answer them, so a blocked event loop on either side does not affect them.
   */
  readonly pings?: AsyncIterable<LinkEvent> | undefined;

  /**
   * Replaces the set of peers. New peers and changed addresses are dialed, and links to all other
   * peers are reported as down and closed.
   *
   * @returns an error message for each peer that was skipped because of an invalid endpoint.
   */
  setPeers(peers: readonly PeerEndpoints[]): readonly string[];
  /**
   * Sends a message to a peer without blocking.
   *
   * @returns false if the peer is unknown, or its link is down or full. An accepted message is lost
   * only if the link breaks, which `links` reports.
   */
  toPeer(peer: number, frames: readonly Uint8Array[]): boolean;
  /**
   * Sends replies to a client without blocking. They wait for a client that reads late. They are
   * dropped, and that is logged, if it has disconnected or is far beyond its limit.
   */
  toClient(client: ClientRoute, frames: readonly Uint8Array[]): void;
  /**
   * Returns true, and reports a slow consumer, if a client has reached its limit on unread replies.
   * The caller must then reject its request. A network without queues omits this function.
   *
   * @param unsentBytes the size of the replies that the caller still holds for this client.
   * @param resultBytes the size of a large result that the caller wants to send, for which the limit
   * is stricter than for a request.
   */
  readonly isSlowClient?:
    | ((client: ClientRoute, unsentBytes: number, resultBytes?: number) => boolean)
    | undefined;
  /** Returns whether a subscription may match `topic`. If not, the caller can skip the event. */
  hasSubscriber(topic: string): boolean;
  /** Returns whether a subscription may match any topic that starts with `prefix`. */
  hasSubscriberUnder(prefix: string): boolean;
  /**
   * Returns the subscribed prefixes that begin with `start`. The list is incomplete if there are
   * too many subscriptions. The same array is returned until the subscriptions change.
   */
  listSubscriptions(start: string): readonly string[];
  /** Lets a single node pause its heartbeats. A network without it counts as having subscribers. */
  readonly subscribers?: Subscribers | undefined;
  /** Publishes an event. As with PUB, it is dropped for subscribers that have fallen behind. */
  publish(topic: string, body: Uint8Array): void;
  /**
   * Publishes an event, unless one of its subscribers has just fallen behind. It then reaches nobody,
   * and the result is false. After a `publish`, that subscriber is skipped until it has caught up.
   */
  offer(topic: string, body: Uint8Array): Promise<boolean>;
  /** Returns how often `publish` has started to drop events for a subscriber. */
  countDrops(): number;
  /** Each sync topic (lib/protocol/channels.ts) that gets its first subscriber. */
  readonly syncRequests: AsyncIterable<string>;

  /** Closes all sockets, and resolves when the ports are free. It is idempotent. */
  close(): Promise<void>;
}

/** The subscribers of a node's event port. */
export type Subscribers = {
  /** Returns whether a subscriber may receive a topic that starts with `prefix`. */
  hasAnyUnder(prefix: string): boolean;
  /** Adds a function that is called whenever a subscriber may have arrived. */
  onChange(listener: () => void): void;
};

/**
 * The endpoints on which another node receives messages and publishes heartbeats. `id` identifies
 * the link: it is the node's ID, or any number that no other link uses.
 */
export type PeerEndpoints = { readonly id: number; readonly peer: string; readonly events: string };

/** A node's ID and its three endpoints, each as `tcp://HOST:PORT`. */
export type NodeEndpoints = PeerEndpoints & {
  readonly client: string;
  /** The host to bind (`listen.host`). If it is empty, the node binds each endpoint's own host. */
  readonly listenHost?: string;
  /** The address to bind for each host name. */
  readonly addresses?: ReadonlyMap<string, string>;
};

/** The return address of a client message. */
export type ClientRoute = {
  /** The ZeroMQ routing ID of the client's connection. */
  readonly route: Buffer;
  /** The result of `toRouteKey`, if the route is used for more than one message. */
  readonly key?: string;
  /**
   * The frames that preceded the requests, including the empty delimiter. They are sent back before
   * the replies. A REQ socket sends the delimiter, preceded by a request number if it correlates
   * replies, and each proxy adds one frame. A direct DEALER has no envelope.
   */
  readonly envelope: readonly Buffer[];
  /**
   * The authenticated client, with its current role. Absent if authentication is disabled, which
   * permits everything.
   */
  readonly principal?: Principal;
  /** The client's IP address. ZeroMQ reveals it only if authentication is enabled. */
  readonly address?: string;
};

/** Returns the routing ID as a key for a `Map`. */
export function toRouteKey({ route, key }: ClientRoute): string {
  return key ?? route.toString('latin1');
}

/** One or more request frames from a client. */
export type ClientMessage = { readonly client: ClientRoute; readonly frames: readonly Buffer[] };

/**
 * ZeroMQ reports a closed connection as an empty message. A client can also send one by mistake, and
 * the two look the same.
 */
export function isDisconnect({ client, frames }: ClientMessage): boolean {
  return frames.length === 1 && frames[0]?.length === 0 && client.envelope.length === 0;
}

export type LinkEvent = { readonly peer: number; readonly up: boolean };

type ClientPortMember = 'fromClients' | 'readPrivateClients' | 'toClient' | 'isSlowClient';

/** The part of the network that receives requests and sends replies. */
export type ClientPort = Pick<Network, ClientPortMember | 'close'>;

/** The part of the network that publishes events. */
export type EventNetwork = { readonly subscribers: Subscribers } & Pick<
  Network,
  'hasSubscriber' | 'hasSubscriberUnder' | 'listSubscriptions' | 'publish' | 'offer'
>;

/** The part of the network that Raft needs: everything except the client port. */
export type RaftNetwork = Omit<Network, ClientPortMember>;

/** A network whose authorized keys can change while it is open. */
export type KeyringTarget = {
  /**
   * Replaces the keyring, and denies revoked keys. It does nothing if authentication is disabled.
   */
  setKeyring(keyring: Keyring): void;
};

/** The network of a thread that only serves clients, and manages its own peer links and keys. */
export type ServiceThreadNetwork = ServiceNetwork &
  KeyringTarget & { setPeers(peers: readonly PeerEndpoints[]): void };

/**
 * The part of the network that serves clients. It uses `toPeer` to forward requests and replies.
 */
export type ServiceNetwork = ClientPort & Pick<Network, 'toPeer' | 'links'>;
