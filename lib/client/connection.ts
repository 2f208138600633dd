import { Dealer } from 'zeromq';
import { packFrames } from '../protocol/client/multi-request.ts';
import { isReadOnly } from '../protocol/client/operations.ts';
import { type DecodedReply, decodeReplies } from '../protocol/client/request.ts';
import { decodeRepliesWithRawValues } from '../protocol/client/stored-value.ts';
import type { Dial } from '../transport/dial.ts';
import type { Approach } from './auth.ts';
import { dial } from './dial.ts';
import { attempt } from './warning.ts';

/** The identity of a cluster. `history` is the cluster ID, which is null until one is committed. */
export type Cluster = { readonly name: string | null; readonly history: number | null };

/** The fields of a pending request that a connection reads and updates. */
type OutgoingRequest = {
  readonly asked: { readonly op: string };
  readonly frame: Uint8Array;
  readonly isSettled: boolean;
  sentOn: Connection | null;
  sentInLife: number;
  attempts: number;
};

/** Adds the IDs of the nodes that confirm a quorum read to the frame of that read. */
type ReadQuorum = { nameIn(frame: Uint8Array): Uint8Array };

/** What a connection tells, until it is closed. */
export type ConnectionEvents = {
  /** Whether `reply` receives the values of keys undecoded. */
  readonly rawValues: boolean;
  readonly up: (connection: Connection) => void;
  readonly down: (connection: Connection) => void;
  /** What was sent in `life` and is not answered by now never will be. */
  readonly lost: (connection: Connection, life: number) => void;
  /** A message came, whatever it says; `reply` follows for each in it. */
  readonly heard: (connection: Connection) => void;
  readonly reply: (connection: Connection, decoded: DecodedReply | string) => void;
  /** The node does not let this client in (`refusal`). */
  readonly barred: () => void;
};

/**
 * Most requests in one message. Writes may be more where a frame holds many: what leaves together stays together up
 * to the disks. Reads wait for no disk: the node answers the first of them while others are on their way.
 */
export const BATCH_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;

/** Bytes that a node is sent ahead of its answers. What waits here can still go to another one. */
const WINDOW_BYTES = 4 * 1024 * 1024;

/** ZeroMQ connects again no sooner than this after a connection was lost, in ms. */
export const RECONNECT_MS = 50;

/** A node that takes nothing over a connection is dialled again after so long. */
const RENEW_MS = 1000;
/** Replies that arrived before a connection broke may still wait to be read for so long. */
const DRAIN_MS = 20;

const OPTIONS = {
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
  readonly isGiven: boolean;
  id: number | null = null;
  cluster: Cluster | null = null;
  /** Whether it is of our cluster, as it has said since the connection was made. */
  verdict: 'ours' | 'other' | 'unsure' | null = null;
  /** Connected, but it has not said a word for too long. */
  isSilent = false;
  heardAtMs = 0;
  /** In which life of the connection it is being asked for its status. */
  askedInLife: number | null = null;
  /** How often in a row it could not say who it is. */
  timesUnsure = 0;
  /** In ms, monotonic, once it has said so. */
  startedAtMs: number | null = null;
  /** It said that it cannot help now: asked before this moment only if all did. */
  restsUntilMs = 0;
  /** As the newest list of members has it. */
  isVoter = false;
  /** It is no member any more: nothing is asked of it. */
  isGone = false;
  life = 0;
  /** Whether the node takes several requests in a frame, as it has said in this life. */
  isPacking = false;
  /** How the `quorum` of a read names the node, as it has said in this life; null if it cannot be in one. */
  quorumId: number | null = null;
  /** How long it took to answer for one the last time. */
  tripMs = 0;
  /** Of requests that were sent in this life and are not answered. */
  unansweredBytes = 0;
  readonly #approach: Approach;
  readonly #dial: Dial<Dealer>;
  readonly #events: ConnectionEvents;

  constructor(approach: Approach, isGiven: boolean, events: ConnectionEvents) {
    this.isGiven = isGiven;
    this.#approach = approach;
    this.#events = events;
    this.#dial = dial(approach, Dealer, OPTIONS, {
      onMessage: (frames) => this.#onMessage(frames),
      onStateChange: (up) => (up ? this.#onUp() : this.#onDown()),
      onConnectFailure: () => this.refusal !== null && events.barred(),
    });
  }

  get endpoint(): string {
    return this.#approach.endpoint;
  }

  get up(): boolean {
    return this.#dial.up;
  }

  get trouble(): string | null {
    return this.#dial.openError;
  }

  /** In words, why the node does not let this client in; null if it does, or nobody knows. */
  get refusal(): string | null {
    return this.#approach.refusal;
  }

  /** Removes the next message's worth from what waits: nothing while the node has enough to answer. */
  take<Request extends OutgoingRequest>(waiting: Request[]): Request[] {
    const batch: Request[] = [];
    let bytes = 0;
    let limited = 0;
    let taken = 0;
    for (const item of waiting) {
      if (!item.isSettled) {
        const { length } = item.frame;
        const ahead = this.unansweredBytes + bytes;
        if (ahead > 0 && ahead + length > WINDOW_BYTES) break;
        if (limited === BATCH_MAX || (bytes > 0 && bytes + length > BATCH_BYTES_MAX)) break;
        // packed writes stay together as far as the disks
        if (!this.isPacking || isReadOnly(item.asked.op)) limited += 1;
        batch.push(item);
        bytes += length;
      }
      taken += 1;
    }
    waiting.splice(0, taken);
    return batch;
  }

  /** @returns false if ZeroMQ did not take it: a message is taken whole or not at all. */
  async send(
    batch: readonly OutgoingRequest[],
    others: ReadQuorum | null = null,
  ): Promise<boolean> {
    for (const item of batch) {
      item.sentOn = this;
      item.sentInLife = this.life;
      item.attempts += 1;
      this.unansweredBytes += item.frame.length;
    }
    const frames = batch.map(({ frame }) => others?.nameIn(frame) ?? frame);
    try {
      const socket = this.#dial.socket as Dealer; // there is one while the connection is up
      await socket.send(this.isPacking ? packFrames(frames) : frames);
      return true;
    } catch {
      // EAGAIN: the pipe is full or just went away
      for (const item of batch) {
        this.release(item);
        item.attempts -= 1;
      }
      return false;
    }
  }

  /** An item was answered, or will be sent again: it is not waited for here any more. */
  release(item: OutgoingRequest): void {
    item.sentOn = null;
    if (item.sentInLife === this.life) this.unansweredBytes -= item.frame.length;
  }

  /** Hangs up and dials anew: the node takes nothing over this connection. */
  renew(): void {
    this.#dial.redial(RENEW_MS);
  }

  /** Closes the socket for good. What was sent is lost at once. */
  async leave(): Promise<void> {
    const closed = this.close();
    this.#events.lost(this, this.life);
    await closed;
  }

  close(): Promise<void> {
    return this.#dial.close();
  }

  #onMessage(frames: readonly Buffer[]): void {
    this.#events.heard(this);
    const decode = this.#events.rawValues ? decodeRepliesWithRawValues : decodeReplies;
    for (const frame of frames) {
      for (const decoded of decode(frame)) this.#events.reply(this, decoded);
    }
  }

  #onUp(): void {
    this.life += 1;
    this.isPacking = false;
    this.quorumId = null;
    this.unansweredBytes = 0;
    // whoever is there now has to say who it is, before it is asked anything
    this.verdict = null;
    this.timesUnsure = 0;
    this.isSilent = false;
    this.#events.up(this);
  }

  #onDown(): void {
    const { life } = this;
    this.#events.down(this);
    setTimeout(() => attempt(() => this.#events.lost(this, life)), DRAIN_MS).unref();
  }
}
