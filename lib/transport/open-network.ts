import { type Context, Router } from 'zeromq';
import { HEARTBEAT_TOPIC } from '../protocol/events.ts';
import { scanMap } from '../protocol/msgpack/scan.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../protocol/msgpack/walk.ts';
import type { Logger } from '../util/logger.ts';
import { Authenticator, type AuthOptions, type Principal } from './authenticator.ts';
import { bindWithRetry, warnAboutLoopback } from './bind-retry.ts';
import { ConnectionGate, readLowFileLimit } from './connection-gate.ts';
import { EventPort } from './event-port.ts';
import { scheduleInBatches } from './io-scheduling.ts';
import { listenAt, resolveListeners } from './listen.ts';
import type {
  ClientMessage,
  ClientPort,
  ClientRoute,
  EventNetwork,
  KeyringTarget,
  Network,
  NodeEndpoints,
  RaftNetwork,
  ServiceThreadNetwork,
} from './network.ts';
import { PeerLinks } from './peer-links.ts';
import { addPrivateClients } from './private/client-port.ts';
import { addPrivateSubscriber } from './private/event-port.ts';
import { type LinkEnds, Pipe } from './private/pipe.ts';
import { receiveMessages } from './receive.ts';
import { ReplyQueues } from './reply-queues.ts';
import type { SlowConsumerMetrics, SlowConsumerOptions } from './slow-consumers.ts';
import {
  CopyingContext,
  clientPortOptions,
  LINGER_MS,
  type NetworkLimits,
  NotifyingRouter,
  peerPortOptions,
} from './sockets.ts';

export type NetworkOptions = {
  readonly self: NodeEndpoints;
  readonly limits: NetworkLimits;
  readonly logger: Logger;
  /**
   * How long to retry a bind that fails for a transient reason. The default is in bind-retry.ts.
   */
  readonly bindTimeoutMs?: number;
  /** The authentication settings. If omitted, every connection is accepted. */
  readonly access?: AuthOptions | undefined;
  /** Omitted if the node does not serve metrics. */
  readonly slowConsumers?: SlowConsumerMetrics | undefined;
  /** The node's ends of the private link to its application. The network closes those that it uses. */
  readonly link?: LinkEnds | undefined;
};

/** The options and state of one attempt to open a network. */
type OpenAttempt = NetworkOptions & {
  readonly authenticator: Authenticator | null;
  readonly resources: Resources;
};

/**
 * Opens a node's sockets, retrying transient bind errors (bind-retry.ts). No peer is dialed until
 * `setPeers` is called.
 *
 * @throws {TransportError} if a port cannot be bound or an endpoint is invalid. No socket stays
 * open.
 */
export function openNetwork(options: NetworkOptions): Promise<Network & KeyringTarget> {
  return open(options, (attempt) => {
    const context = createContext(attempt);
    const raftSockets = openRaftSockets(attempt, context);
    // The client port gets its own I/O thread, so that rejecting many clients cannot delay
    // heartbeats.
    const needsOwnContext = readLowFileLimit() !== null || attempt.authenticator !== null;
    const clientPort = openClientPort(needsOwnContext ? createContext(attempt) : context, attempt);
    return { ...linkClientPort(clientPort, attempt), ...linkEventPort(raftSockets, attempt) };
  });
}

/** Like `openNetwork`, but without the client port, for a thread that only runs Raft. */
export function openRaftNetwork(options: NetworkOptions): Promise<RaftNetwork & KeyringTarget> {
  return open(options, (attempt) =>
    linkEventPort(openRaftSockets(attempt, createContext(attempt)), attempt),
  );
}

/**
 * Like `openNetwork`, but for a thread that only serves clients. It has its own peer links, so its
 * messages are not ordered relative to those of the Raft thread.
 */
export function openServiceNetwork(options: NetworkOptions): Promise<ServiceThreadNetwork> {
  return open(options, (attempt) => {
    const { authenticator, resources } = attempt;
    const context = createContext(attempt);
    const clientPort = linkClientPort(openClientPort(context, attempt), attempt);
    const links = resources.add(new PeerLinks(context, attempt, false));
    return {
      ...clientPort,
      links: links.links,
      setPeers: (peers) => void links.set(peers),
      setKeyring: (keyring) => void authenticator?.setKeyring(keyring),
      toPeer: (peer, frames) => links.send(peer, frames),
      close: resources.close,
    };
  });
}

/** Call this after the last bind. A pipe that a failed attempt has closed cannot be opened again. */
function linkClientPort(port: ClientPort, attempt: OpenAttempt): ClientPort {
  const { link, resources } = attempt;
  return resources.add(link ? addPrivateClients(port, new Pipe(link.requests), attempt) : port);
}

/** Like `linkClientPort`, for the event port. */
function linkEventPort(
  { events, ...network }: RaftSockets,
  { link, resources }: OpenAttempt,
): RaftNetwork & KeyringTarget {
  if (!link) return network;
  const pipe = new Pipe(link.events);
  resources.add({ close: () => pipe.close(LINGER_MS) });
  return { ...network, ...addPrivateSubscriber(network, events, pipe) };
}

function open<T>(options: NetworkOptions, create: (attempt: OpenAttempt) => T): Promise<T> {
  const { access, logger, bindTimeoutMs } = options;
  const authenticator = access ? new Authenticator(access, logger) : null;
  const tryOpen = async (): Promise<T> => {
    const self = await resolveListeners(options.self, logger);
    const resources = new Resources();
    try {
      return create({ ...options, self, authenticator, resources });
    } catch (error) {
      await resources.close();
      throw error;
    }
  };
  return bindWithRetry(tryOpen, logger, bindTimeoutMs);
}

/** Returns a context for one node and thread, so that nodes in one process do not affect each other. */
function createContext({ logger, authenticator, resources }: OpenAttempt): Context {
  const context = resources.takeContext();
  const filesMax = readLowFileLimit();
  if (filesMax !== null || authenticator !== null) {
    resources.add(new ConnectionGate(context, filesMax, logger, undefined, authenticator));
  }
  return context;
}

type RaftSockets = RaftNetwork & EventNetwork & KeyringTarget & { readonly events: EventPort };

function openRaftSockets(attempt: OpenAttempt, context: Context): RaftSockets {
  warnAboutLoopback(attempt.self, attempt.logger);
  const { self, limits, authenticator, resources } = attempt;
  const [peerSocket, close] = listenAt(
    Router,
    context,
    peerPortOptions(limits),
    self,
    'peer',
    authenticator,
  );
  resources.add({ close });
  const links = resources.add(new PeerLinks(context, attempt));
  const events = resources.add(new EventPort(context, attempt, links.fail));
  return {
    events,
    fromPeers: receiveMessages(peerSocket, ([, ...frames]) => (frames.length > 0 ? frames : null)),
    heartbeats: links.heartbeats,
    pings: links.pings,
    links: links.links,
    setPeers: (peers) => links.set(peers),
    setKeyring: (keyring) => {
      if (authenticator?.setKeyring(keyring)) events.disconnectAll();
    },
    toPeer: (peer, frames) => links.send(peer, frames),
    // Heartbeats are always published, even if a misbehaving subscriber cancels the subscription.
    hasSubscriber: (topic) =>
      topic === HEARTBEAT_TOPIC || events.subscriptions.hasSubscriber(topic),
    hasSubscriberUnder: (prefix) => events.subscriptions.hasSubscriberUnder(prefix),
    listSubscriptions: (start) => events.subscriptions.startingWith(start),
    subscribers: {
      hasAnyUnder: (prefix) => events.subscriptions.hasSubscriberUnder(prefix),
      onChange: (listener) => {
        const { onSubscriptionChange: earlier } = events;
        events.onSubscriptionChange = () => {
          earlier();
          listener();
        };
      },
    },
    publish: (topic, body) => events.publish(topic, body),
    offer: (topic, body) => events.offer(topic, body),
    countDrops: () => events.dropCount,
    syncRequests: events.syncRequests,
    close: resources.close,
  };
}

/**
 * The contexts whose sockets have all been released, which a node that starts reuses. zeromq.js cannot close
 * a context. Its two threads and their descriptors stay until it is garbage collected, which may never happen.
 */
const idleContexts: Context[] = [];

function openContext(): Context {
  const context = new CopyingContext();
  scheduleInBatches(context);
  return context;
}

type Closable = { close(): Promise<void> };

/**
 * Closes the parts of a network concurrently, because each may linger to send its last messages.
 */
class Resources {
  readonly #resources: Closable[] = [];
  readonly #contexts: Context[] = [];
  #closing: Promise<void> | null = null;

  takeContext(): Context {
    const context = idleContexts.pop() ?? openContext();
    this.#contexts.push(context);
    return context;
  }

  add<T extends Closable>(resource: T): T {
    this.#resources.push(resource);
    return resource;
  }

  /** Idempotent, and safe to call at any time. */
  readonly close = (): Promise<void> => {
    this.#closing ??= Promise.all(this.#resources.map((resource) => resource.close())).then(
      () => void idleContexts.push(...this.#contexts),
    );
    return this.#closing;
  };
}

type ClientPortOptions = SlowConsumerOptions & {
  readonly self: NodeEndpoints;
  readonly limits: NetworkLimits;
  readonly authenticator: Authenticator | null;
};

/**
 * Opens the ROUTER socket that receives client requests and sends the replies.
 * @throws {TransportError} if the port cannot be bound.
 */
function openClientPort(context: Context, options: ClientPortOptions): ClientPort {
  const { self, limits, authenticator } = options;
  const [socket, close] = listenAt(
    NotifyingRouter,
    context,
    clientPortOptions(limits),
    self,
    'client',
    authenticator,
  );
  const replies = new ReplyQueues(socket, options);
  return {
    fromClients: receiveMessages(socket, (frames) => {
      const message = readClientMessage(frames);
      if (message !== null) replies.onMessage(message.client);
      if (message === null || !authenticator?.serverKeyPair) return message;
      const client = new AuthenticatedRoute(message.client, authenticator);
      return { client, frames: message.frames };
    }),
    toClient: (client, frames) => replies.send(client, frames),
    isSlowClient: (client, unsentBytes, resultBytes) =>
      replies.isSlow(client, unsentBytes, resultBytes),
    close: async () => {
      const deadline = performance.now() + LINGER_MS;
      await replies.flush(deadline);
      if (!socket.closed) socket.linger = Math.max(0, Math.ceil(deadline - performance.now()));
      await close();
    },
  };
}

/** Looks up the principal on each use, because a key can be revoked while a request waits. */
class AuthenticatedRoute implements ClientRoute {
  readonly route: Buffer;
  readonly envelope: readonly Buffer[];
  readonly #authenticator: Authenticator;

  constructor({ route, envelope }: ClientRoute, authenticator: Authenticator) {
    this.route = route;
    this.envelope = envelope;
    this.#authenticator = authenticator;
  }

  get principal(): Principal {
    return this.#authenticator.findPrincipal(this.route);
  }

  get address(): string {
    return this.#authenticator.findAddress(this.route);
  }
}

/** Splits a message into its routing ID, optional envelope and request frames. */
function readClientMessage(received: Buffer[]): ClientMessage | null {
  const firstRequest = findFirstRequest(received);
  if (received.length <= firstRequest) return null;
  const envelope = firstRequest === 1 ? NO_ENVELOPE : received.slice(1, firstRequest);
  return {
    client: { route: received[0] as Buffer, envelope },
    frames: received.slice(firstRequest),
  };
}

const NO_ENVELOPE: readonly Buffer[] = [];

/**
 * Returns the index of the first request frame, which follows the empty delimiter frame if there is
 * one. An empty frame that comes last or follows a request is not a delimiter, and is later
 * rejected as a malformed request.
 */
function findFirstRequest(received: readonly Buffer[]): number {
  const emptyIndex = received.findIndex((frame, index) => index > 0 && frame.length === 0);
  if (emptyIndex === -1 || emptyIndex === received.length - 1) return 1;
  return received.slice(1, emptyIndex).some(isRequest) ? 1 : emptyIndex + 1;
}

function isRequest(frame: Buffer): boolean {
  const fields = scanMap(frame.subarray(0, Math.max(0, valueEnd(frame, 0, MESSAGE_DEPTH_MAX))));
  return typeof fields !== 'string' && fields.has('op');
}
