import type { Context, Dealer, Request, Subscriber } from 'zeromq';
import { HostResolver } from '../util/hosts.ts';
import type { Logger } from '../util/logger.ts';
import { type Authenticator, createClosedPeerCheck, PeerDialStrategy } from './authenticator.ts';
import { Dial, type DialOptions } from './dial.ts';
import { isIpv6, namedEndpoint, validateNamedEndpoint } from './listen.ts';
import type { LinkEvent, PeerEndpoints } from './network.ts';
import { AsyncQueue, HEARTBEAT_QUEUE_MAX } from './receive.ts';
import { type Retained, RetainedBytes, sumBytes } from './retained-bytes.ts';
import {
  type ConnectOptions,
  createHeartbeatSocket,
  createPeerSocket,
  createPingSocket,
  type NetworkLimits,
} from './sockets.ts';

const HOST_RESOLVER = new HostResolver();

/**
 * How often the names of peers are resolved again. A peer link receives no replies, so it cannot
 * detect by itself that the wrong node is at the other end.
 */
const ADDRESS_CHECK_MS = 2000;

type PeerConnections = {
  readonly peer: PeerEndpoints;
  readonly messages: Dial<Dealer>;
  readonly heartbeats: Dial<Subscriber> | null;
  readonly pings: Dial<Request> | null;
};

type PeerLinksOptions = {
  readonly limits: NetworkLimits;
  readonly authenticator: Authenticator | null;
  readonly logger: Logger;
};

/** Manages the connections to each peer: one for messages, one for heartbeats and one for pings. */
export class PeerLinks {
  readonly heartbeats = new AsyncQueue<readonly Buffer[]>(HEARTBEAT_QUEUE_MAX);
  readonly links = new AsyncQueue<LinkEvent>();
  readonly pings = new AsyncQueue<LinkEvent>();
  readonly #context: Context;
  readonly #options: PeerLinksOptions;
  readonly #receivesHeartbeats: boolean;
  readonly #inSockets = new RetainedBytes<Dealer>((retained) => this.#resetFullLinks(retained));
  readonly #connections = new Map<number, PeerConnections>();
  /** Resolves when ZeroMQ has released the sockets of removed peers. */
  #closing: Promise<void> = Promise.resolve();

  /** @param receivesHeartbeats false if another thread receives the heartbeats and pings the peers. */
  constructor(context: Context, options: PeerLinksOptions, receivesHeartbeats = true) {
    this.#context = context;
    this.#options = options;
    this.#receivesHeartbeats = receivesHeartbeats;
  }

  /** See `Network.setPeers`. */
  set(peers: readonly PeerEndpoints[]): readonly string[] {
    const problems: string[] = [];
    const validPeers = new Map<number, PeerEndpoints>();
    for (const peer of peers) {
      const problem =
        validateNamedEndpoint(namedEndpoint(peer, 'peer')) ??
        validateNamedEndpoint(namedEndpoint(peer, 'events'));
      if (problem === null) validPeers.set(peer.id, peer);
      else problems.push(problem);
    }
    for (const [id, connections] of this.#connections) {
      if (!hasSameEndpoints(validPeers.get(id), connections.peer))
        this.#disconnect(id, connections);
    }
    for (const [id, peer] of validPeers) {
      if (!this.#connections.has(id)) this.#connections.set(id, this.#connect(peer));
    }
    return problems;
  }

  #disconnect(id: number, connections: PeerConnections): void {
    this.#connections.delete(id);
    if (connections.messages.up) this.links.push({ peer: id, up: false });
    if (connections.pings?.up) this.pings.push({ peer: id, up: false });
    const closed = listDials(connections).map((dial) => dial.close());
    this.#closing = Promise.all([this.#closing, ...closed]).then(() => {});
  }

  /** See `Network.toPeer`. */
  send(peer: number, frames: readonly Uint8Array[]): boolean {
    const messages = this.#connections.get(peer)?.messages;
    const socket = messages?.up ? messages.socket : null;
    if (!socket?.writable) return false;
    // The send fails only if the connection broke after the check above. If it broke between two
    // frames, ZeroMQ would drop the next message as the rest of this one, so replace the socket.
    socket.send(this.#inSockets.track(frames, socket) as Uint8Array[]).catch(() => {
      if (socket === messages?.socket) messages.redial();
    });
    return true;
  }

  /**
   * Frees the queue of a peer that has stopped reading. Raft limits the entries in transit, but
   * forwarded requests and their replies have no such window.
   */
  #resetFullLinks(retained: ReadonlySet<Retained<Dealer>>): void {
    const { peerQueueBytes = Number.POSITIVE_INFINITY } = this.#options.limits;
    for (const [peer, { messages }] of this.#connections) {
      const bytes = sumBytes([...retained].filter(({ owner }) => owner === messages.socket));
      if (bytes <= peerQueueBytes) continue;
      this.#options.logger.warn('link.reset', { peer, bytes });
      messages.redial();
    }
  }

  /** Reports an unexpected socket error to the consumer of `links`. */
  readonly fail = (error: unknown): void => {
    this.links.end(error);
  };

  async close(): Promise<void> {
    const dials = [...this.#connections.values()].flatMap(listDials);
    await Promise.all([...dials.map((dial) => dial.close()), this.#closing]);
    this.links.end();
    this.heartbeats.end();
    this.pings.end();
  }

  #connect(peer: PeerEndpoints): PeerConnections {
    const { limits, logger } = this.#options;
    const messages = this.#dial(peer.peer, (options) => createPeerSocket(options, limits), {
      onStateChange: (up) => this.links.push({ peer: peer.id, up }),
      onHandshakeFailure: createClosedPeerCheck(peer.peer, logger),
    });
    if (!this.#receivesHeartbeats) return { peer, messages, heartbeats: null, pings: null };
    const heartbeats = this.#dial(peer.events, createHeartbeatSocket, {
      onStateChange: () => {},
      onMessage: (frames) => this.heartbeats.push(frames),
    });
    return { peer, messages, heartbeats, pings: this.#dialPings(peer) };
  }

  #dialPings({ id, peer }: PeerEndpoints): Dial<Request> | null {
    const { pingTimeoutMs } = this.#options.limits;
    if (pingTimeoutMs === undefined) return null;
    return this.#dial(peer, (options) => createPingSocket(options, pingTimeoutMs), {
      onStateChange: (up) => this.pings.push({ peer: id, up }),
    });
  }

  #dial<S extends Dealer | Request | Subscriber>(
    endpoint: string,
    createSocket: (options: ConnectOptions) => S,
    handlers: Pick<DialOptions<S>, 'onStateChange' | 'onMessage' | 'onHandshakeFailure'>,
  ): Dial<S> {
    const [context, ipv6] = [this.#context, isIpv6(endpoint)];
    const { authenticator } = this.#options;
    const strategy = authenticator && new PeerDialStrategy(authenticator, endpoint);
    return new Dial<S>({
      ...handlers,
      endpoint,
      strategy,
      hosts: HOST_RESOLVER,
      addressCheckMs: ADDRESS_CHECK_MS,
      onError: this.fail,
      createSocket: () =>
        createSocket({ context, ipv6, credentials: strategy?.credentials ?? null }),
    });
  }
}

function listDials({
  messages,
  heartbeats,
  pings,
}: PeerConnections): readonly Dial<Dealer | Request | Subscriber>[] {
  return [messages, heartbeats, pings].filter((dial) => dial !== null);
}

function hasSameEndpoints(a: PeerEndpoints | undefined, b: PeerEndpoints): boolean {
  return a?.peer === b.peer && a.events === b.events;
}
