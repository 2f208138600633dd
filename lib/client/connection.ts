import { Dealer } from 'zeromq';
import { packFrames } from '../protocol/client/multi-request.ts';
import { isReadOnly } from '../protocol/client/operations.ts';
import { type DecodedReply, decodeReplies } from '../protocol/client/request.ts';
import { decodeRepliesWithRawValues } from '../protocol/client/stored-value.ts';
import type { Dial } from '../transport/dial.ts';
import type { ClientDialStrategy } from './auth.ts';
import { dial } from './dial.ts';
import { runOrWarn } from './warning.ts';

/** The identity of a cluster. `history` is the cluster ID, which is null until one is committed. */
export type ClusterIdentity = { readonly name: string | null; readonly clusterId: number | null };

/** The fields of a pending request that a connection reads and updates. */
type OutgoingRequest = {
  readonly spec: { readonly op: string };
  readonly frame: Uint8Array;
  readonly isSettled: boolean;
  sentOn: Connection | null;
  sentInEpoch: number;
  attempts: number;
};

/** Adds the IDs of the nodes that confirm a quorum read to the frame of that read. */
type ReadQuorum = { addQuorumTo(frame: Uint8Array): Uint8Array };

/** What a connection tells, until it is closed. */
export type ConnectionListener = {
  /** Whether `reply` receives the values of keys undecoded. */
  readonly rawValues: boolean;
  readonly onUp: (connection: Connection) => void;
  readonly onDown: (connection: Connection) => void;
  /** What was sent in `life` and is not answered by now never will be. */
  readonly onLost: (connection: Connection, epoch: number) => void;
  /** A message came, whatever it says; `reply` follows for each in it. */
  readonly onMessage: (connection: Connection) => void;
  readonly onReply: (connection: Connection, decoded: DecodedReply | string) => void;
  /** The node does not let this client in (`refusal`). */
  readonly onAuthRejected: () => void;
};

/**
 * Most requests in one message. Writes may be more where a frame holds many: what leaves together stays together up
 * to the disks. Reads wait for no disk: the node answers the first of them while others are on their way.
 */
export const BATCH_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;

/** Bytes that a node is sent ahead of its answers. What waits here can still go to another one. */
const INFLIGHT_BYTES_MAX = 4 * 1024 * 1024;

/** ZeroMQ connects again no sooner than this after a connection was lost, in ms. */
export const RECONNECT_MS = 50;

/** A node that takes nothing over a connection is dialled again after so long. */
const REDIAL_MS = 1000;
/** Replies that arrived before a connection broke may still wait to be read for so long. */
const DRAIN_MS = 20;

const SOCKET_OPTIONS = {
  sendTimeout: 0,
  immediate: true, // nothing is queued for a node that is not there
  sendHighWaterMark: 64,
  receiveHighWaterMark: 0, // what may arrive is limited by what was asked
  reconnectInterval: RECONNECT_MS,
  reconnectMaxInterval: 200, // a node that comes back is found that soon
} as const;

/**
 * One node, reached over one anonymous DEALER. What is asked together leaves together; while the node takes no more it
 * waits with the client, not in ZeroMQ, so that it can still go to another one. Another one may listen here after each
 * reconnection: each is a new life.
 */
export class Connection {
  /** The client was told to ask it. */
  readonly isSeed: boolean;
  id: number | null = null;
  cluster: ClusterIdentity | null = null;
  /** Whether it is of our cluster, as it has said since the connection was made. */
  clusterMatch: 'same' | 'different' | 'unknown' | null = null;
  /** Connected, but it has not said a word for too long. */
  isUnresponsive = false;
  lastContactAtMs = 0;
  /** In which life of the connection it is being asked for its status. */
  polledInEpoch: number | null = null;
  /** How often in a row it could not say who it is. */
  statusRetries = 0;
  /** In ms, monotonic, once it has said so. */
  startedAtMs: number | null = null;
  /** It said that it cannot help now: asked before this moment only if all did. */
  cooldownUntilMs = 0;
  /** As the newest list of members has it. */
  isVoter = false;
  /** It is no member any more: nothing is asked of it. */
  isRemoved = false;
  epoch = 0;
  /** Whether the node takes several requests in a frame, as it has said in this life. */
  supportsMultiRequest = false;
  /** How the `quorum` of a read names the node, as it has said in this life; null if it cannot be in one. */
  quorumId: number | null = null;
  /** How long it took to answer for one the last time. */
  roundTripMs = 0;
  /** Of requests that were sent in this life and are not answered. */
  inflightBytes = 0;
  readonly #strategy: ClientDialStrategy;
  readonly #dial: Dial<Dealer>;
  readonly #listener: ConnectionListener;

  constructor(strategy: ClientDialStrategy, isSeed: boolean, listener: ConnectionListener) {
    this.isSeed = isSeed;
    this.#strategy = strategy;
    this.#listener = listener;
    this.#dial = dial(strategy, Dealer, SOCKET_OPTIONS, {
      onMessage: (frames) => this.#onMessage(frames),
      onStateChange: (up) => (up ? this.#onUp() : this.#onDown()),
      onConnectFailure: () => this.authError !== null && listener.onAuthRejected(),
    });
  }

  get endpoint(): string {
    return this.#strategy.endpoint;
  }

  get up(): boolean {
    return this.#dial.up;
  }

  get socketError(): string | null {
    return this.#dial.openError;
  }

  /** In words, why the node does not let this client in; null if it does, or nobody knows. */
  get authError(): string | null {
    return this.#strategy.authError;
  }

  /** Removes the next message's worth from what waits: nothing while the node has enough to answer. */
  dequeueBatch<Request extends OutgoingRequest>(queue: Request[]): Request[] {
    const batch: Request[] = [];
    let bytes = 0;
    let countedRequests = 0;
    let dequeued = 0;
    for (const request of queue) {
      if (!request.isSettled) {
        const { length } = request.frame;
        const inflight = this.inflightBytes + bytes;
        if (inflight > 0 && inflight + length > INFLIGHT_BYTES_MAX) break;
        if (countedRequests === BATCH_MAX || (bytes > 0 && bytes + length > BATCH_BYTES_MAX)) break;
        // packed writes stay together as far as the disks
        if (!this.supportsMultiRequest || isReadOnly(request.spec.op)) countedRequests += 1;
        batch.push(request);
        bytes += length;
      }
      dequeued += 1;
    }
    queue.splice(0, dequeued);
    return batch;
  }

  /** @returns false if ZeroMQ did not take it: a message is taken whole or not at all. */
  async send(
    batch: readonly OutgoingRequest[],
    quorum: ReadQuorum | null = null,
  ): Promise<boolean> {
    for (const request of batch) {
      request.sentOn = this;
      request.sentInEpoch = this.epoch;
      request.attempts += 1;
      this.inflightBytes += request.frame.length;
    }
    const frames = batch.map(({ frame }) => quorum?.addQuorumTo(frame) ?? frame);
    try {
      const socket = this.#dial.socket as Dealer; // there is one while the connection is up
      await socket.send(this.supportsMultiRequest ? packFrames(frames) : frames);
      return true;
    } catch {
      // EAGAIN: the pipe is full or just went away
      for (const request of batch) {
        this.release(request);
        request.attempts -= 1;
      }
      return false;
    }
  }

  /** An item was answered, or will be sent again: it is not waited for here any more. */
  release(request: OutgoingRequest): void {
    request.sentOn = null;
    if (request.sentInEpoch === this.epoch) this.inflightBytes -= request.frame.length;
  }

  /** Hangs up and dials anew: the node takes nothing over this connection. */
  redial(): void {
    this.#dial.redial(REDIAL_MS);
  }

  /** Closes the socket for good. What was sent is lost at once. */
  async remove(): Promise<void> {
    const closed = this.close();
    this.#listener.onLost(this, this.epoch);
    await closed;
  }

  close(): Promise<void> {
    return this.#dial.close();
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
    this.supportsMultiRequest = false;
    this.quorumId = null;
    this.inflightBytes = 0;
    // whoever is there now has to say who it is, before it is asked anything
    this.clusterMatch = null;
    this.statusRetries = 0;
    this.isUnresponsive = false;
    this.#listener.onUp(this);
  }

  #onDown(): void {
    const { epoch } = this;
    this.#listener.onDown(this);
    setTimeout(() => runOrWarn(() => this.#listener.onLost(this, epoch)), DRAIN_MS).unref();
  }
}
