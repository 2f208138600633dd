import { packFrames } from '../../protocol/client/multi-request.ts';
import { type DecodedReply, decodeReplies } from '../../protocol/client/request.ts';
import { decodeRepliesWithRawValues } from '../../protocol/client/stored-value.ts';
import type { ClientDialStrategy } from '../platform/auth.ts';
import type { NodeSocket, NodeSocketListener, Platform } from '../platform/platform.ts';
import type { ClientClock } from '../time/clock.ts';
import type { FailureDetector } from './failure-detector.ts';

/** The identity of a cluster. `clusterId` is null until the cluster has committed one. */
export type ClusterIdentity = { readonly name: string | null; readonly clusterId: number | null };

/** Receives the events of a connection until it is closed. */
export type ConnectionListener = {
  /** Whether `onReply` receives the values of keys undecoded. */
  readonly rawValues: boolean;
  readonly createDetector: (connection: Connection) => FailureDetector;
  readonly beforeUpload: (connection: Connection) => void;
  readonly onUp: (connection: Connection) => void;
  readonly onDown: (connection: Connection) => void;
  /** Called after a disconnect, once no more replies can arrive for requests sent in `epoch`. */
  readonly onLost: (connection: Connection, epoch: number) => void;
  /** Called for every incoming message, before `onReply` is called for each reply in it. */
  readonly onMessage: (connection: Connection) => void;
  readonly onReply: (connection: Connection, decoded: DecodedReply | string) => void;
  /** Called when the node rejects the client's credentials. See `Connection.authError`. */
  readonly onAuthRejected: () => void;
};

/** The delay before redialing a node that rejects every request on the current connection. */
const REDIAL_MS = 1000;
/** The time allowed after a disconnect for reading replies that had already arrived. */
const DRAIN_MS = 20;

/**
 * A connection to one node over an anonymous DEALER socket. Requests are sent in batches. Under
 * backpressure they wait in the client instead of in ZeroMQ, so that they can still be sent to
 * another node.
 *
 * A different process may be listening after a reconnect, so each reconnect starts a new epoch, in
 * which the node's identity is verified again.
 */
export class Connection {
  /** Whether the endpoint came from the `endpoints` option instead of member discovery. */
  readonly isSeed: boolean;
  /** The node ID, or null until a status, a redirect or the membership reveals it. */
  id: number | null = null;
  /** The cluster that the node last reported. */
  cluster: ClusterIdentity | null = null;
  /**
   * Whether the node belongs to the client's cluster. Null until it reports its status in this
   * epoch.
   */
  clusterMatch: 'same' | 'different' | 'unknown' | null = null;
  /** Whether a node of the client's cluster has ever replied at this endpoint. */
  hasMatched = false;
  /** The node's term and leader in its last status. */
  term = 0;
  leaderId: number | null = null;
  /** Whether the node is empty, and waits for all the others before it creates the cluster. */
  isBootstrapping = false;
  /** The last time that the node rejected a request with `NO_LEADER`. */
  noLeaderAtMs = Number.NEGATIVE_INFINITY;
  /** The client endpoint that the node advertises. It differs from `endpoint` behind a tunnel. */
  advertisedEndpoint: string | null = null;
  /** Whether the node is connected but has stopped replying. */
  isUnresponsive = false;
  lastContactAtMs = Number.NEGATIVE_INFINITY;
  /** The epoch of the status request in flight, or null if there is none. */
  polledInEpoch: number | null = null;
  /** The number of consecutive status requests that did not establish the node's identity. */
  statusRetries = 0;
  /** The node's start time on the client's monotonic clock, derived from its reported uptime. */
  startedAtMs: number | null = null;
  /** Until this time, other nodes are preferred because this one reported that it cannot serve. */
  cooldownUntilMs = 0;
  /**
   * True from the time that the node announces its shutdown or disconnects, until its status shows
   * that it can serve again. Other nodes are preferred meanwhile.
   */
  isRestarting = false;
  /** The time of the first status in a row that was not ready, or null if the node is ready. */
  unreadySinceMs: number | null = null;
  /** Whether this is the client's only seed. The application has then chosen the node. */
  isHome = false;
  /** Whether the node is a voter in the latest known membership. */
  isVoter = false;
  /** Whether the node has been removed from the cluster. It then receives no requests. */
  isRemoved = false;
  /** Increases each time the connection is established. */
  epoch = 0;
  /** Whether the node serves channels. A custom state machine may define that operation itself. */
  hasChannels = false;
  /**
   * The node's incarnation, which identifies it in the `quorum` argument of a read, or null if it
   * cannot be part of a quorum.
   */
  quorumId: number | null = null;
  /** The round-trip time of the node's last quorum check. */
  roundTripMs = 0;
  /** The total size of the unanswered requests sent in this epoch. */
  inflightBytes = 0;
  /** The places in the send window of those that the application made. */
  inflightPlaces = 0;
  /** Opens another socket to the node. */
  readonly dial: (listener: NodeSocketListener) => NodeSocket;
  #detector: FailureDetector | null = null;
  #released: Promise<unknown> = Promise.resolve();
  readonly #strategy: ClientDialStrategy;
  readonly #clock: ClientClock;
  #socket: NodeSocket;
  readonly #listener: ConnectionListener;

  constructor(
    platform: Platform,
    strategy: ClientDialStrategy,
    isSeed: boolean,
    listener: ConnectionListener,
  ) {
    this.isSeed = isSeed;
    this.#strategy = strategy;
    this.#listener = listener;
    this.#clock = platform.clock;
    this.dial = (socketListener) => platform.dialNode(strategy, socketListener);
    this.#socket = this.#open();
  }

  #open(): NodeSocket {
    return this.dial({
      onMessage: (frames) => this.#onMessage(frames),
      onStateChange: (up) => (up ? this.#onUp() : this.#onDown()),
      onConnectFailure: () => this.authError !== null && this.#listener.onAuthRejected(),
    });
  }

  get detector(): FailureDetector {
    this.#detector ??= this.#listener.createDetector(this);
    return this.#detector;
  }

  /** Whether the node's last status showed that it has a leader and keeps up with it. */
  get isReady(): boolean {
    return this.unreadySinceMs === null;
  }

  /** The shortest round trip of a poll. */
  get distanceMs(): number {
    return this.detector.distanceMs;
  }

  get endpoint(): string {
    return this.#strategy.endpoint;
  }

  get up(): boolean {
    return this.#socket.up;
  }

  get socketError(): string | null {
    return this.#socket.openError;
  }

  /** The reason that the node rejects the client's credentials, or null if no failure is known. */
  get authError(): string | null {
    return this.#strategy.authError;
  }

  /** Call it before a message of this size counts as in flight. */
  beforeSend(bytes: number, nowMs: number): void {
    if (this.detector.claimPollBefore(bytes, nowMs)) this.#listener.beforeUpload(this);
  }

  /** Sends the frames as one atomic message. Returns false if ZeroMQ did not accept it. */
  async send(frames: Uint8Array[]): Promise<boolean> {
    try {
      await this.#socket.send(packFrames(frames));
      return true;
    } catch {
      // EAGAIN: the send queue is full or the connection has just closed.
      return false;
    }
  }

  /** Disconnects and dials again, for a node that rejects every request on this connection. */
  redial(): void {
    this.#socket.redial(REDIAL_MS);
  }

  /** Replaces a connection that has broken without being closed. */
  reconnect(): void {
    this.#released = this.close();
    this.#socket = this.#open();
    this.#onDown();
  }

  /** Reconnects if the host name of the endpoint has moved to another address. */
  checkAddress(): void {
    this.#socket.checkAddress();
  }

  /** Closes the connection permanently and immediately reports its in-flight requests as lost. */
  async remove(): Promise<void> {
    const closed = this.close();
    this.#listener.onLost(this, this.epoch);
    await closed;
  }

  async close(): Promise<void> {
    await Promise.all([this.#released, this.#detector?.reset(), this.#socket.close()]);
  }

  #onMessage(frames: readonly Buffer[]): void {
    this.#listener.onMessage(this);
    const decode = this.#listener.rawValues ? decodeRepliesWithRawValues : decodeReplies;
    for (const frame of frames) {
      for (const decoded of decode(frame)) this.#listener.onReply(this, decoded);
    }
  }

  #onUp(): void {
    this.epoch += 1;
    this.quorumId = null;
    this.inflightBytes = 0;
    this.inflightPlaces = 0;
    // A different process may be listening now, so verify its identity before sending requests.
    this.clusterMatch = null;
    this.statusRetries = 0;
    this.unreadySinceMs = null;
    this.isUnresponsive = false;
    this.#listener.onUp(this);
  }

  #onDown(): void {
    const { epoch } = this;
    this.isRestarting = true;
    void this.#detector?.reset();
    this.#listener.onDown(this);
    this.#clock.after(DRAIN_MS, () => this.#listener.onLost(this, epoch));
  }
}
