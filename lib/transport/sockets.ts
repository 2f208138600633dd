import {
  type Context,
  Dealer,
  type Router,
  type Socket,
  type SocketOptions,
  Subscriber,
  type XPublisher,
} from 'zeromq';
import { HEARTBEAT_TOPIC } from '../protocol/events.ts';
import { retryOnEintr } from '../util/retry-eintr.ts';
import type { Credentials } from './authenticator.ts';
import { HANDSHAKE_TIMEOUT_MS } from './dial.ts';
import type { Port } from './ports.ts';

/**
 * What the sockets of a node must hold at most. Memory is bounded by these and by the high-water
 * marks below, which count messages: for each connection, on each side.
 */
export type NetworkLimits = {
  /** Largest frame from a peer, in bytes. Beyond it the connection is dropped without a word. */
  readonly peerFrameBytes: number;
  /**
   * Largest frame from a client, in bytes. Beyond it the connection is dropped without a word, and
   * the client connects again: what shall be refused with a reply must be well below.
   */
  readonly clientFrameBytes: number;
  /**
   * Messages on their way to one peer before `toPeer` says no. More than the leader's window, so
   * that the window closes first.
   */
  readonly peerMessages: number;
};

/** Every socket. */
const COMMON_OPTIONS = {
  // At close what has not left is dropped. The default, -1, would hang for ever.
  linger: 0,
  // Strangers that connect and say nothing.
  handshakeInterval: HANDSHAKE_TIMEOUT_MS,
  // Finds peers that vanished without closing, and keeps firewalls from forgetting the connection:
  // after 2 s without traffic the kernel asks, and gives up after another 3 s. Not ZeroMQ's own
  // heartbeats: they end this process when a peer goes whose messages wait behind a full inbox, for
  // the next one is written to a connection that libzmq 4.3.5 has given up already (`Assertion
  // failed: !_io_error`, stream_engine_base.cpp:310).
  tcpKeepalive: 1,
  tcpKeepaliveIdle: 2,
  tcpKeepaliveInterval: 1,
  tcpKeepaliveCount: 3,
} as const;

/** Sockets that bind: after a failover all clients come at once. */
export const LISTENER_OPTIONS = { ...COMMON_OPTIONS, backlog: 512 } as const;

/** Sockets that send. With 0 `send` settles at once: it neither waits nor ever throws EBUSY. */
const SENDER_OPTIONS = { sendTimeout: 0 } as const;

/** Mail from peers arrives here; nothing is ever sent from it. */
export function peerPortOptions({ peerFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    // that wait to be read; then ZeroMQ stops reading, and TCP pushes back
    receiveHighWaterMark: 64,
    maxMessageSize: peerFrameBytes,
    // A stranger that chooses the routing id of another cannot take its place.
    handover: false,
  };
}

/** What a node says last, to clients that wait and to watchers, gets so long to leave, in ms. */
export const LINGER_MS = 2000;

export function clientPortOptions({ clientFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    ...SENDER_OPTIONS,
    linger: LINGER_MS,
    // Replies that wait for one client. One that leaves so many unread loses the next.
    sendHighWaterMark: 1024,
    // So many, because libzmq 4.3.5 had better not stop reading small ones: if a client with ZMTP heartbeats dies
    // meanwhile, and a heartbeat lies behind the message that found no room, in the same 8 KiB, the process is
    // aborted when it reads on (`!_io_error`). And always as many: ZeroMQ hears of what was read each time that it
    // is half the mark, so whoever sent more than a mark that was lowered since is never read again.
    receiveHighWaterMark: 16_384,
    maxMessageSize: clientFrameBytes,
    // A reply to a client that is gone or full is refused, where it would vanish without a word.
    mandatory: true,
    zapDomain: 'client' satisfies Port,
    handover: false,
  };
}

/** Events. XPUB is PUB on the wire, and tells us what anybody subscribes to. */
export const EVENT_PORT_OPTIONS: Partial<XPublisher> = {
  ...SENDER_OPTIONS,
  linger: LINGER_MS,
  // Events that wait for one subscriber; it loses the next. A burst in one trip round the event loop reaches ZeroMQ
  // faster than it can leave, so this is how many changes can be applied at once without a watcher that keeps up
  // having to catch up.
  sendHighWaterMark: 4096,
  // A subscription is a topic with one byte before it.
  maxMessageSize: 4096,
  // Drop for who is slow; with true one stuck subscriber would stop all.
  noDrop: false,
  zapDomain: 'events' satisfies Port,
};

/** A connection that is to be made: with which pair, which the other side has too, if there are keys. */
export type ConnectOptions = {
  readonly context: Context;
  readonly ipv6: boolean;
  readonly credentials: Credentials;
};

function dialerOptions({ ipv6, credentials }: ConnectOptions) {
  const curveOptions = credentials && {
    curveServerKey: credentials.publicKey,
    curvePublicKey: credentials.publicKey,
    curveSecretKey: credentials.secretKey,
  };
  return {
    ...COMMON_OPTIONS,
    ...curveOptions,
    connectTimeout: 2000,
    // 50, 100, 200, 200 ...: a node that comes back must be found well within an election timeout,
    // or a leader that needs it hears nothing from it and resigns.
    reconnectInterval: 50,
    reconnectMaxInterval: 200,
    ipv6,
  };
}

/**
 * Mail to one peer; nothing ever arrives here. Anonymous: a chosen routing id can be stolen, or end
 * the other process.
 */
export function createPeerSocket(to: ConnectOptions, { peerMessages }: NetworkLimits): Dealer {
  return createSocket(Dealer, to.context, {
    ...dialerOptions(to),
    ...SENDER_OPTIONS,
    // The kernel only asks when nothing is on its way; this is for when something is.
    tcpMaxRetransmitTimeout: 3000,
    // Nothing is queued for a peer that is not there: stale mail would greet it when it returns.
    immediate: true,
    sendHighWaterMark: peerMessages,
    // It is never read.
    receiveHighWaterMark: 1,
    // Only the greeting of ZeroMQ itself, of 41 bytes, or more with keys. The system may connect us to ourselves: if
    // nobody listens yet, and our own end is given that very port. Then the first mail comes back and ends it; with
    // keys the greeting.
    maxMessageSize: to.credentials === null ? 64 : 1024,
  });
}

/** Beats of one peer, each of which is overtaken by the next one. */
export function createHeartbeatSocket(from: ConnectOptions): Subscriber {
  const socket = createSocket(Subscriber, from.context, {
    ...dialerOptions(from),
    receiveHighWaterMark: 16,
    maxMessageSize: 64 * 1024,
  });
  socket.subscribe(HEARTBEAT_TOPIC);
  return socket;
}

export type SocketType<S> = new (options: SocketOptions<Socket>) => S;

/**
 * A socket with its options. They are assigned after construction: a constructor that throws over
 * one leaves a process that crashes when it exits.
 */
export function createSocket<S extends Socket>(
  Type: SocketType<S>,
  context: Context,
  options: Partial<S>,
): S {
  const socket = retryOnEintr(() => new Type({ context }));
  try {
    return Object.assign(socket, options);
  } catch (error) {
    socket.close();
    throw error;
  }
}
