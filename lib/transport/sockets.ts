import {
  type Context,
  Dealer,
  type Router,
  type Socket,
  type SocketOptions,
  Subscriber,
  type XPublisher,
} from 'zeromq';
import { HEARTBEAT } from '../protocol/events.ts';
import { uninterrupted } from '../util/retry-eintr.ts';
import type { Way } from './authenticator.ts';
import { HANDSHAKE_MS } from './dial.ts';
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
const COMMON = {
  // At close what has not left is dropped. The default, -1, would hang for ever.
  linger: 0,
  // Strangers that connect and say nothing.
  handshakeInterval: HANDSHAKE_MS,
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
export const BINDING = { ...COMMON, backlog: 512 } as const;

/** Sockets that send. With 0 `send` settles at once: it neither waits nor ever throws EBUSY. */
const SENDING = { sendTimeout: 0 } as const;

/** Mail from peers arrives here; nothing is ever sent from it. */
export function peerPort({ peerFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    // that wait to be read; then ZeroMQ stops reading, and TCP pushes back
    receiveHighWaterMark: 64,
    maxMessageSize: peerFrameBytes,
    // A stranger that chooses the routing id of another cannot take its place.
    handover: false,
  };
}

/** What a node says last, to clients that wait and to watchers, gets so long to leave, in ms. */
export const FAREWELL_MS = 2000;

export function clientPort({ clientFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    ...SENDING,
    linger: FAREWELL_MS,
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
export const EVENT_PORT: Partial<XPublisher> = {
  ...SENDING,
  linger: FAREWELL_MS,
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
export type Connecting = { readonly context: Context; readonly ipv6: boolean; readonly way: Way };

function connecting({ ipv6, way }: Connecting) {
  const keyed = way && {
    curveServerKey: way.publicKey,
    curvePublicKey: way.publicKey,
    curveSecretKey: way.secretKey,
  };
  return {
    ...COMMON,
    ...keyed,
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
export function peerLink(to: Connecting, { peerMessages }: NetworkLimits): Dealer {
  return make(Dealer, to.context, {
    ...connecting(to),
    ...SENDING,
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
    maxMessageSize: to.way === null ? 64 : 1024,
  });
}

/** Beats of one peer, each of which is overtaken by the next one. */
export function beatFeed(from: Connecting): Subscriber {
  const socket = make(Subscriber, from.context, {
    ...connecting(from),
    receiveHighWaterMark: 16,
    maxMessageSize: 64 * 1024,
  });
  socket.subscribe(HEARTBEAT);
  return socket;
}

export type SocketType<S> = new (options: SocketOptions<Socket>) => S;

/**
 * A socket with its options. They are assigned after construction: a constructor that throws over
 * one leaves a process that crashes when it exits.
 */
export function make<S extends Socket>(
  Type: SocketType<S>,
  context: Context,
  options: Partial<S>,
): S {
  const socket = uninterrupted(() => new Type({ context }));
  try {
    return Object.assign(socket, options);
  } catch (reason) {
    socket.close();
    throw reason;
  }
}
