import {
  Context,
  capability,
  Dealer,
  Request,
  Router,
  type SocketOptions,
  Subscriber,
  type XPublisher,
} from 'zeromq';
import { SUBSCRIPTION_BYTES_MAX } from '../protocol/bundles.ts';
import { HEARTBEAT_TOPIC, ROLE_TOPIC } from '../protocol/events.ts';
import type { Credentials } from './authenticator.ts';
import { createSocket } from './create-socket.ts';
import { HANDSHAKE_TIMEOUT_MS } from './dial.ts';
import type { Port } from './ports.ts';

/**
 * The size limits of a node's sockets. The high-water marks below count messages, per connection
 * and per side. The limits in bytes are in reply-budget.ts and event-port.ts.
 */
export type NetworkLimits = {
  /** The largest frame from a peer. ZeroMQ silently closes a connection that exceeds it. */
  readonly peerFrameBytes: number;
  /**
   * The largest frame from a client. ZeroMQ silently closes a connection that exceeds it, so the
   * limits that produce an error reply must be well below this one.
   */
  readonly clientFrameBytes: number;
  /**
   * The number of messages queued for one peer before `toPeer` returns false. It exceeds the
   * leader's in-flight window, so that Raft's flow control applies first.
   */
  readonly peerMessages: number;
  /** The size of the messages queued for one peer at which its link is reset. */
  readonly peerQueueBytes?: number;
  /** How long a peer may take to answer a ping. If omitted, peers are not pinged. */
  readonly pingTimeoutMs?: number;
};

/** A context option of libzmq that zeromq.js has no property for. */
const ZMQ_ZERO_COPY_RECV = 10;

/**
 * A context that copies each received frame out of the receive buffer. By default, a small frame is
 * a view of that 8 KiB buffer and retains it until the frame is garbage collected, so every message
 * of a client costs a new buffer.
 */
export class CopyingContext extends Context {
  constructor() {
    super();
    this.blocky = false;
    this.setBoolOption(ZMQ_ZERO_COPY_RECV, false);
  }
}

const COMMON_OPTIONS = {
  // Drop unsent messages on close. With the default of -1, closing could hang forever.
  linger: 0,
  // Close connections that never complete the handshake.
  handshakeInterval: HANDSHAKE_TIMEOUT_MS,
  // TCP keepalive detects peers that vanished without closing, and keeps firewall state alive. The
  // kernel probes after 2 s of silence and gives up 3 s later.
  //
  // Only ping links use ZMTP heartbeats. If a peer disconnects while its messages wait behind a full
  // queue, libzmq 4.3.5 writes the next heartbeat to the dead connection and aborts the process
  // (`Assertion failed: !_io_error`, stream_engine_base.cpp:310).
  tcpKeepalive: 1,
  tcpKeepaliveIdle: 2,
  tcpKeepaliveInterval: 1,
  tcpKeepaliveCount: 3,
} as const;

/** The backlog is large because all clients reconnect together after a failover. */
export const LISTENER_OPTIONS = { ...COMMON_OPTIONS, backlog: 512 } as const;

/** With a timeout of 0, `send` settles immediately, so it never blocks or throws EBUSY. */
const SENDER_OPTIONS = { sendTimeout: 0 } as const;

/** Returns the options of the socket that receives peer messages. It never sends. */
export function peerPortOptions({ peerFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    // When this many messages are unread, ZeroMQ stops reading and TCP applies backpressure.
    receiveHighWaterMark: 64,
    maxMessageSize: peerFrameBytes,
    // A new connection cannot take over the routing ID of an existing one.
    handover: false,
  };
}

/** The time allowed at shutdown for the last replies and events to be sent. */
export const LINGER_MS = 2000;

/**
 * The number of reply messages that ZeroMQ queues for one client. Further ones wait in
 * reply-queues.ts. A lower number costs CPU time, because ZeroMQ wakes the node each time it has
 * written half that many.
 */
export const REPLY_MESSAGES_MAX = 16;

export function clientPortOptions({ clientFrameBytes }: NetworkLimits): Partial<Router> {
  return {
    ...SENDER_OPTIONS,
    linger: LINGER_MS,
    sendHighWaterMark: REPLY_MESSAGES_MAX,
    // This high-water mark is large so that libzmq 4.3.5 rarely pauses reading small requests.
    // libzmq aborts the process (`!_io_error`) if a client that uses ZMTP heartbeats dies while
    // reading is paused and one of its heartbeats follows the blocked message in the same 8 KiB
    // buffer.
    //
    // Never change the mark on an open socket. ZeroMQ reports read progress each time half that
    // many messages have been read, so lowering the mark can stall a connection permanently.
    receiveHighWaterMark: 16_384,
    maxMessageSize: clientFrameBytes,
    // Make `send` fail if the client is gone or its queue is full, instead of dropping silently.
    mandatory: true,
    zapDomain: 'client' satisfies Port,
    handover: false,
  };
}

/** A socket option of libzmq that zeromq.js has no property for, and its value for disconnects. */
const [ZMQ_ROUTER_NOTIFY, ZMQ_NOTIFY_DISCONNECT] = [97, 2];

/**
 * A ROUTER that receives an empty message from each connection that closes. The prebuilt libzmq has this
 * draft option. Without it, parked takes outlast their connections until their wait ends.
 */
export class NotifyingRouter extends Router {
  constructor(options?: SocketOptions<Router>) {
    super(options);
    if (capability.draft) this.setInt32Option(ZMQ_ROUTER_NOTIFY, ZMQ_NOTIFY_DISCONNECT);
  }
}

/** An XPUB is a PUB on the wire, but it also reports subscriptions to the node. */
export const EVENT_PORT_OPTIONS: Partial<XPublisher> = {
  ...SENDER_OPTIONS,
  linger: LINGER_MS,
  // A subscriber with this many queued events loses further ones. A burst within one event loop
  // iteration is queued faster than it is sent, so applying more changes than this at once forces
  // even a healthy watcher to catch up.
  sendHighWaterMark: 4096,
  // The port receives only subscriptions, each of which is one byte and a topic.
  maxMessageSize: SUBSCRIPTION_BYTES_MAX,
  // A closed connection is a gap for a subscriber, so a few lost probes must not close it.
  tcpKeepaliveCount: 10,
  // Make `send` fail if a subscriber's queue is full, so that the loss can be reported. The event
  // port then sends the event again without this option.
  noDrop: true,
  zapDomain: 'events' satisfies Port,
};

/** The parameters of an outgoing connection. Both sides use the same cluster key pair. */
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
    // Retry after 50, 100, 200, 200 ms and so on. A restarted node must be reached well within an
    // election timeout, or a leader that needs it for a quorum would step down.
    reconnectInterval: 50,
    reconnectMaxInterval: 200,
    ipv6,
  };
}

/**
 * Creates the socket that sends messages to one peer. It sets no routing ID, because a chosen ID
 * can be stolen, and can make libzmq abort the receiving process.
 */
export function createPeerSocket(options: ConnectOptions, { peerMessages }: NetworkLimits): Dealer {
  return createSocket(Dealer, options.context, {
    ...dialerOptions(options),
    ...SENDER_OPTIONS,
    // TCP keepalive only covers idle connections. This covers those with unacknowledged data.
    tcpMaxRetransmitTimeout: 3000,
    // Queue nothing for a disconnected peer, which would receive stale messages when it returns.
    immediate: true,
    sendHighWaterMark: peerMessages,
    // This socket is never read.
    receiveHighWaterMark: 1,
    // Accept only ZeroMQ's handshake, which has 41 bytes, or more with CURVE. This also breaks a
    // TCP self-connection, which occurs if nothing listens yet and the kernel picks the peer's port
    // as the source port: the first message (with CURVE, the handshake) comes back and closes it.
    maxMessageSize: options.credentials === null ? 64 : 1024,
  });
}

/** Creates the socket that receives one peer's heartbeats. Each supersedes the previous one. */
export function createHeartbeatSocket(options: ConnectOptions): Subscriber {
  const socket = createSocket(Subscriber, options.context, {
    ...dialerOptions(options),
    receiveHighWaterMark: 16,
    maxMessageSize: 64 * 1024,
  });
  socket.subscribe(HEARTBEAT_TOPIC, ROLE_TOPIC);
  return socket;
}

/**
 * Creates a socket that is connected only while a peer's process answers ZMTP heartbeats. It carries no
 * messages, so no queue can delay a ping. Unlike a DEALER, a REQ socket rejects a TCP self-connection.
 */
export function createPingSocket(options: ConnectOptions, timeoutMs: number): Request {
  return createSocket(Request, options.context, {
    ...dialerOptions(options),
    heartbeatInterval: Math.ceil(timeoutMs / 2),
    heartbeatTimeout: Math.ceil(timeoutMs),
    maxMessageSize: 1024,
  });
}
