import { type DecodedReply, decodeReplies, encodeRequest } from '../../protocol/client/request.ts';
import type { Result } from '../common/request.ts';
import type { NodeSocket, NodeSocketListener, Platform } from '../platform/platform.ts';
import type { ClientClock } from '../time/clock.ts';
import { DetectorClock } from '../time/detector-clock.ts';

const CHECKS_PER_TIMEOUT = 4;
/** A short lease needs the side connection soon, however long `silenceMs` is. */
const CHECK_MS_MAX = 250;
/** The round trips that TCP and ZMTP need to connect. CURVE needs one more. */
const HANDSHAKE_ROUND_TRIPS = 3;
/** A new side connection gets the time for its handshake, for CURVE, for the question and for one loss. */
const ANSWER_ROUND_TRIPS = HANDSHAKE_ROUND_TRIPS + 3;
/** TCP sends this much without waiting (RFC 6928), so only a larger upload can hold a poll back. */
const INITIAL_WINDOW_BYTES = 14_600;
/** A series of uploads needs no poll before each of them. */
const UPLOAD_POLL_MS = 50;
/** One answer proves nothing, because a node that resumes may read the question before the poll. */
const DENIALS_MIN = 2;
/** The side connection stays open this long, because one transfer usually follows another. */
const SIDE_IDLE_MS = 10_000;
/** The number of side connections that a load balancer may lead to other nodes, during one wait. */
const STRAYS_MAX = 8;
const COPIES_PER_MESSAGE = 256;

/** The parts of a connection that its detector uses. */
type MainConnection = {
  readonly id: number | null;
  readonly up: boolean;
  readonly clusterMatch: string | null;
  readonly isUnresponsive: boolean;
  readonly lastContactAtMs: number;
  readonly inflightBytes: number;
  readonly dial: (listener: NodeSocketListener) => NodeSocket;
  reconnect(): void;
};

type SentRequest = {
  readonly spec: { readonly op: string; readonly origin: string; readonly isRelayed: boolean };
  readonly sessionFields: object | null;
  mayHaveExecuted: boolean;
  readonly frame: Uint8Array;
  readonly sentAtMs: number;
  readonly sentOn: MainConnection | null;
};

/** A status request on the main connection. */
export type Poll = {
  /** A random number, by which the node remembers the poll. */
  readonly mark: number;
  readonly sentAtMs: number;
  readonly isBehindUpload: boolean;
};

export type DetectorContext = {
  readonly platform: Platform;
  readonly silenceMs: number;
  /** Returns whether the client has pending requests, for any node. */
  readonly isBusy: () => boolean;
  /** Returns the pending requests whose last attempt used the connection. */
  readonly listSent: () => readonly SentRequest[];
  readonly onReply: (decoded: DecodedReply) => void;
  /** Returns the shortest round trip of the nodes that have answered a poll since this time, or 0. */
  readonly roundTripSince: (sinceMs: number) => number;
  /** Called once for each node timeout that passes without a reply. */
  readonly onUnresponsive: () => void;
  /** Called when the node has shown that a silent connection is only slow. */
  readonly onAlive: () => void;
};

/** The time during which a node owes the answer to a poll. */
type Wait = {
  readonly startedAtMs: number;
  latest: Poll;
  /** The poll whose arrival the node is asked to confirm. */
  sought: Poll;
  silentMs: number;
  readonly clock: DetectorClock;
  /** The last time that an answer on the side connection explained the silence. */
  explainedAtMs: number;
  /** The number of answers in a row that did not. */
  denials: number;
};

/**
 * Distinguishes a slow connection from a dead node. ZeroMQ shows nothing of a message until all of it has
 * arrived, so both are silent. When a poll is overdue, the detector asks the node about it over a
 * side connection:
 *
 *     no answer                                     the node is frozen or cut off: leave it
 *     the poll is behind an upload or a download    a transfer is in progress: wait
 *     neither                                       the connection is broken: replace it
 *
 * The side connection also carries copies of lease renewals and of the gateway's acknowledgements, which
 * the transfer would hold up.
 */
export class FailureDetector {
  /** The round trip of the last poll, and the time at which it ended. */
  lastAnswer = { roundTripMs: 0, atMs: Number.NEGATIVE_INFINITY };
  /** The shortest round trip of a poll, which shows the distance to the node. */
  distanceMs = Number.POSITIVE_INFINITY;
  readonly #connection: MainConnection;
  readonly #context: DetectorContext;
  readonly #clock: ClientClock;
  readonly #checkMs: number;
  readonly #copied = new WeakSet<SentRequest>();
  #uploadPolledAtMs = Number.NEGATIVE_INFINITY;
  #wait: Wait | null = null;
  #side: SideConnection | null = null;
  /** The side connections that reached other nodes. They stay open, so that the balancer picks differently. */
  readonly #strays: SideConnection[] = [];
  #cancelCheck: (() => void) | null = null;
  #cancelSideTimer: (() => void) | null = null;
  #released: Promise<unknown> = Promise.resolve();

  constructor(connection: MainConnection, context: DetectorContext) {
    this.#connection = connection;
    this.#context = context;
    this.#clock = context.platform.clock;
    this.#checkMs = Math.min(context.silenceMs / CHECKS_PER_TIMEOUT, CHECK_MS_MAX);
  }

  /** Whether the node is known to be running, while the connection is held up by a transfer. */
  get isCongested(): boolean {
    return Number.isFinite(this.#wait?.explainedAtMs) && !this.#connection.isUnresponsive;
  }

  /** Whether half of the node timeout has passed without a reply. */
  get isSuspect(): boolean {
    return (this.#wait?.silentMs ?? 0) >= this.#context.silenceMs / 2;
  }

  /** Returns whether a poll should precede a message, which would otherwise excuse a broken connection. */
  claimPollBefore(bytes: number, nowMs: number): boolean {
    const { inflightBytes } = this.#connection;
    const startsUpload =
      inflightBytes <= INITIAL_WINDOW_BYTES && inflightBytes + bytes > INITIAL_WINDOW_BYTES;
    if (!startsUpload || nowMs - this.#uploadPolledAtMs < UPLOAD_POLL_MS) return false;
    this.#uploadPolledAtMs = nowMs;
    return true;
  }

  /** Records a poll that is about to be sent. */
  startPoll(): Poll {
    const now = this.#clock.now();
    const poll = {
      mark: Math.floor(this.#context.platform.random() * 2 ** 32),
      sentAtMs: now,
      isBehindUpload: this.#connection.inflightBytes > INITIAL_WINDOW_BYTES,
    };
    if (this.#wait !== null) this.#wait.latest = poll;
    else {
      // A slow answer during an earlier wait must not lengthen this one.
      if (this.#side) this.#side.roundTripMs = 0;
      this.#wait = {
        startedAtMs: now,
        latest: poll,
        sought: poll,
        silentMs: 0,
        clock: new DetectorClock(2 * this.#checkMs, now),
        explainedAtMs: Number.NEGATIVE_INFINITY,
        denials: 0,
      };
      this.#scheduleCheck(this.#wait, this.#checkMs);
    }
    return poll;
  }

  onAnswered(poll: Poll): void {
    const now = this.#clock.now();
    this.lastAnswer = { roundTripMs: now - poll.sentAtMs, atMs: now };
    this.distanceMs = Math.min(this.distanceMs, now - poll.sentAtMs);
    if (this.#wait?.latest === poll) this.#endWait();
    else if (this.#wait?.sought === poll) this.#wait.sought = this.#wait.latest;
  }

  /** A node rejects all requests on a connection with many unread replies, so a renewal takes another. */
  onBusy(request: SentRequest): void {
    if (!isRenewal(request.spec) || !this.#connection.up) return;
    this.#keepSideOpen();
    this.#sendCopies([request]);
  }

  /** Forgets the polls of a connection that has ended. Resolves when the side connection has closed. */
  async reset(): Promise<void> {
    this.#endWait();
    this.#closeSide();
    await this.#released;
  }

  #endWait(): void {
    this.#cancelCheck?.();
    this.#wait = null;
    for (const stray of this.#strays.splice(0)) this.#release(stray);
  }

  #scheduleCheck(wait: Wait, delayMs: number): void {
    // If this process was busy, a reply may be waiting. The deferral lets it be read first.
    this.#cancelCheck = this.#clock.after(Math.ceil(delayMs), () =>
      this.#clock.defer(() => this.#wait === wait && this.#check(wait)),
    );
  }

  #check(wait: Wait): void {
    const now = this.#clock.now();
    const heardAtMs = Math.max(this.#connection.lastContactAtMs, wait.explainedAtMs);
    if (heardAtMs > wait.clock.checkedAtMs) [wait.silentMs, wait.denials] = [0, 0];
    wait.silentMs += wait.clock.tick(now, heardAtMs);
    const timeoutMs = this.#computeTimeout(wait);
    const hasTimedOut = wait.silentMs >= timeoutMs;
    if (hasTimedOut) {
      wait.silentMs = 0;
      // The fault may have broken the side connection of an earlier transfer too.
      if (this.#side && this.#side.openedAtMs < Math.max(wait.startedAtMs, wait.explainedAtMs))
        this.#closeSide();
    }
    this.#scheduleCheck(wait, Math.min(this.#checkMs, timeoutMs - wait.silentMs));
    this.#useSide();
    if (hasTimedOut) this.#context.onUnresponsive();
  }

  /** A transfer fills the buffers of the link, which lengthens every round trip. */
  #computeTimeout({ startedAtMs }: Wait): number {
    const { silenceMs, roundTripSince } = this.#context;
    const sideMs = this.#side?.roundTripMs || (this.#strays.at(-1)?.roundTripMs ?? 0);
    const roundTripMs = Math.max(roundTripSince(startedAtMs), sideMs);
    const answerMs = this.#checkMs + ANSWER_ROUND_TRIPS * Math.min(roundTripMs, silenceMs);
    return Math.max(silenceMs, answerMs);
  }

  #useSide(): void {
    if (this.#connection.clusterMatch !== 'same') return;
    const sent = this.#context.listSent();
    // Idle clients leave a broken connection to TCP, so that they do not all dial a busy node.
    if (this.#context.isBusy() || sent.length > 0) this.#keepSideOpen();
    if (this.#side?.up && this.#wait) this.#side.findMark(this.#wait.sought.mark);
    this.#sendCopies(sent);
  }

  #sendCopies(sent: readonly SentRequest[]): void {
    const side = this.#side;
    if (!side?.up) return;
    const requests = sent.filter((it) => mayCopy(it) && !this.#copied.has(it));
    for (const request of requests) {
      this.#copied.add(request);
      // The node may apply the copy of a write, and reject the original.
      if (request.sessionFields !== null) request.mayHaveExecuted = true;
    }
    while (requests.length > 0)
      side.send(requests.splice(0, COPIES_PER_MESSAGE).map(({ frame }) => frame));
  }

  #keepSideOpen(): void {
    this.#cancelSideTimer?.();
    this.#cancelSideTimer = this.#clock.after(SIDE_IDLE_MS, () => this.#closeSide());
    this.#side ??= new SideConnection(this.#clock, this.#connection.dial, {
      onUp: () => this.#useSide(),
      onStatus: (status) => this.#wait && this.#onSideStatus(this.#wait, status),
      onReply: this.#context.onReply,
    });
  }

  #closeSide(): void {
    this.#cancelSideTimer?.();
    if (this.#side === null) return;
    this.#release(this.#side);
    this.#side = null;
  }

  #release(side: SideConnection): void {
    this.#released = Promise.all([this.#released, side.close()]).then(() => {});
  }

  /** Dials again, because only the node itself knows whether a transfer holds up the poll. */
  #onOtherNode(wait: Wait): void {
    if (this.#side === null || this.#strays.length === STRAYS_MAX) return;
    this.#strays.push(this.#side);
    this.#side = null;
    // The node has not been asked yet.
    wait.silentMs = 0;
    this.#useSide();
  }

  #onSideStatus(wait: Wait, { node, markFound, largeReplyAge }: Result): void {
    const connection = this.#connection;
    const sent = this.#context.listSent();
    // A transfer is worth waiting for only while a request from the start of the silence is pending.
    const sinceMs = Math.max(wait.startedAtMs, connection.lastContactAtMs);
    const isAwaited = sent.some(({ sentAtMs }) => sentAtMs <= sinceMs + this.#context.silenceMs);
    // Behind a load balancer, another node may answer. It knows nothing of the poll.
    if (node !== connection.id) return this.#onOtherNode(wait);
    // The answer to a poll shows that all earlier replies have arrived.
    const { atMs, roundTripMs } = this.lastAnswer;
    const isBehindDownload = this.#clock.now() - Number(largeReplyAge) >= atMs - roundTripMs;
    if (isAwaited && (markFound === true ? isBehindDownload : wait.sought.isBehindUpload)) {
      if (markFound === true) wait.sought = wait.latest;
      wait.explainedAtMs = this.#clock.now();
      return this.#context.onAlive();
    }
    wait.denials += 1;
    // A request that is still in flight cannot be resent, and would fail with the connection.
    const isUnused = connection.isUnresponsive && sent.every(({ sentOn }) => sentOn === null);
    if (isUnused && wait.denials >= DENIALS_MIN) connection.reconnect();
  }
}

/** A caller of the gateway must not wait for the transfers of others. Its session applies a write once. */
function mayCopy({ spec, sessionFields }: SentRequest): boolean {
  return isRenewal(spec) || (spec.isRelayed && spec.origin === 'upkeep' && sessionFields !== null);
}

/** Whether the library has made this request to renew a lease. */
function isRenewal({ op, origin }: SentRequest['spec']): boolean {
  return origin === 'upkeep' && op === 'lease.keep';
}

/** No request of the dispatcher has this ID. */
const QUESTION_ID = 0;

type SideListener = {
  readonly onUp: () => void;
  readonly onStatus: (status: Result) => void;
  /** Called when a request that was passed to `send` succeeds. */
  readonly onReply: (decoded: DecodedReply) => void;
};

/** A second connection to a node. It carries only small messages, so none waits behind a transfer. */
class SideConnection {
  readonly openedAtMs: number;
  /** The time that the last answer took, or an estimate from the handshake, or 0. */
  roundTripMs = 0;
  readonly #clock: ClientClock;
  readonly #socket: NodeSocket;
  readonly #listener: SideListener;
  /** The time of the unanswered question, or null if there is none. */
  #askedAtMs: number | null = null;

  constructor(
    clock: ClientClock,
    dial: (listener: NodeSocketListener) => NodeSocket,
    listener: SideListener,
  ) {
    this.#clock = clock;
    this.#listener = listener;
    this.openedAtMs = clock.now();
    this.#socket = dial({
      onMessage: (frames) => {
        for (const frame of frames) for (const reply of decodeReplies(frame)) this.#onReply(reply);
      },
      onStateChange: (up) => {
        this.#askedAtMs = null;
        if (!up) return;
        this.roundTripMs ||= (clock.now() - this.openedAtMs) / HANDSHAKE_ROUND_TRIPS;
        listener.onUp();
      },
      onConnectFailure: () => {},
    });
  }

  get up(): boolean {
    return this.#socket.up;
  }

  /** Asks whether the node has received a mark, unless the previous question is unanswered. */
  findMark(mark: number | undefined): void {
    if (this.#askedAtMs !== null) return;
    this.#askedAtMs = this.#clock.now();
    this.send([encodeRequest(QUESTION_ID, 'status', { findMark: mark })]);
  }

  /** A failed send is ignored, because the main connection has the original of each request. */
  send(frames: Uint8Array[]): void {
    this.#socket.send(frames).catch(() => {
      this.#askedAtMs = null;
    });
  }

  close(): Promise<void> {
    return this.#socket.close();
  }

  #onReply(decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') return;
    const { id, reply } = decoded;
    if (id === QUESTION_ID && this.#askedAtMs !== null) {
      this.roundTripMs = this.#clock.now() - this.#askedAtMs;
      this.#askedAtMs = null;
      if (reply.ok) this.#listener.onStatus(reply);
    } else if (reply.ok) this.#listener.onReply(decoded);
  }
}
