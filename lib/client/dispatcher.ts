import { setTimeout as pause } from 'node:timers/promises';
import { FastRequestEncoder } from '../protocol/client/fast-request.ts';
import {
  type DecodedReply,
  type ErrorReply,
  encodeRequest,
  NO_ROUTING,
  type RequestRouting,
  TIMEOUT_MS_DEFAULT,
} from '../protocol/client/request.ts';
import { type Connection, RECONNECT_MS } from './connection.ts';
import { type Failure, failure, RaftmqError } from './error.ts';
import type { Nodes } from './nodes.ts';
import type { Settings } from './options.ts';
import {
  type Asked,
  failureOf,
  isInDoubt,
  isRepeatable,
  neverAnswered,
  Pending,
} from './pending-request.ts';
import { Unanswered } from './pending-table.ts';
import { QuorumReads } from './quorum-read.ts';
import {
  type Arguments,
  isTimeout,
  NONE,
  type RequestOptions,
  type Result,
  refused,
  TIMEOUT_RANGE,
} from './request.ts';
import { backoffMs, isAskedAgain, isBound } from './retry.ts';
import { Session } from './session.ts';
import { warn } from './warning.ts';

export type Surroundings = {
  readonly refused: (connection: Connection, refusal: ErrorReply) => void;
  readonly stir: () => void;
  /** What is known to be wrong with the cluster, or null. */
  readonly outage: () => Failure | null;
};

/** A node answers within the time it was given; its answer may take so much longer to get here. */
const GRACE_MS = 250;
/** What is asked of one node only is not asked of whoever is there later. */
const GONE = failure('UNREACHABLE', 'the connection to the node was lost');
const GIVEN_UP = 'its signal was aborted';
/** Redirections that are followed at once; nodes that keep naming each other are asked slowly. */
const REDIRECTS_MAX = 2;
/** Trips round a slow event loop after which requests leave without news of the connection. */
const TRIPS_MAX = 3;
/**
 * So many leave at once, and nodes work on them while others are still being made. With fewer in a message they have
 * more to do for each than that gains.
 */
const PART = 512;
/** Reads that leave together for which the client asks a quorum. With more the leader has less to do if it does. */
const LONE_MAX = 4;
/** When to try again what ZeroMQ did not take. */
const FULL_MS = 5;

/**
 * The requests that are not answered yet, each until its reply, its deadline or the end of the
 * client, whichever comes first.
 *
 *     unnumbered ──► waiting ──► sent ──► settled
 *                       ▲          │ refused or lost, and safe to repeat
 *                       └──────────┘
 *
 * Writes are numbered in a session, so that they are safe to repeat; without a place in it they wait.
 * What waits leaves with the next trip round the event loop, to the node that is best then.
 */
export class Requests {
  readonly #settings: Settings;
  readonly #nodes: Nodes;
  readonly #surroundings: Surroundings;
  readonly #pending = new Unanswered((pending) => this.#onDeadline(pending));
  readonly #plain = new FastRequestEncoder();
  readonly #quorumReads: QuorumReads;
  #waiting: Pending[] = [];
  #isLeaving = false;
  #isSending = false;
  #leftAtMs = Number.NEGATIVE_INFINITY;
  readonly #session: Session;
  /** How many of them callers have asked for, and the bytes of these: what is limited. */
  #unanswered = 0;
  #bytes = 0;
  #isClosed = false;
  /** Why the latest unreadable reply could not be read: the likely cause of a timeout. */
  #unreadable = '';

  constructor(settings: Settings, nodes: Nodes, surroundings: Surroundings) {
    this.#settings = settings;
    this.#nodes = nodes;
    this.#surroundings = surroundings;
    this.#quorumReads = new QuorumReads(nodes, (one) => this.submit('status', {}, NONE, one));
    this.#session = new Session(settings.session, {
      ask: (op, args, options) => this.submit(op, args, options),
      depart: (pending) => this.#depart(pending),
      history: () => nodes.cluster.history,
    });
  }

  /** Sends a request and settles with its reply. With `only` that node is asked, and once. */
  submit(
    op: string,
    args: Arguments,
    options: RequestOptions,
    only: Connection | null = null,
  ): Promise<Result> {
    return new Promise((resolve) => {
      const { signal } = options;
      const wantedMs = options.timeoutMs ?? args['timeout'] ?? this.#settings.timeoutMs;
      const timeoutMs = wantedMs ?? TIMEOUT_MS_DEFAULT;
      if (this.#isClosed) throw refused(op, 'CLOSED', 'the client is closed');
      if (signal?.aborted) throw refused(op, 'ABORTED', GIVEN_UP);
      if (!isTimeout(timeoutMs))
        throw refused(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
      const isOwn = only !== null || op.startsWith('session.');
      if (!isOwn) this.#enter(op);
      const isPatient = isOwn || wantedMs !== null;
      const isNumbered = only === null && this.#session.covers(op, args);
      const place = isNumbered ? this.#session.take() : null;
      const mustWait = isNumbered && place === null;
      const id = this.#pending.nextId();
      const isFresh = only === null && isFreshRead(op, args);
      const asked = { op, isOwn, only, timeoutMs, isPatient, isFresh, resolve };
      const where = place ?? (mustWait ? NO_ROUTING : this.#historyOf(op, args));
      const pending = new Pending(id, asked, this.#encode(id, asked, args, where), place);
      this.#pending.add(pending, timeoutMs);
      this.#count(pending, 1);
      if (signal) this.#giveUpWith(signal, pending);
      if (mustWait) this.#session.wait(pending);
      else this.#depart(pending);
    });
  }

  #enter(op: string): void {
    const { pendingMax } = this.#settings;
    if (this.#unanswered >= pendingMax) {
      const message = `${pendingMax} requests are unanswered, which is pendingMax: await some first`;
      throw refused(op, 'TOO_MANY_PENDING', message);
    }
    this.#surroundings.stir();
  }

  /** The history that a request is meant for, if another would take it otherwise. */
  #historyOf(op: string, args: Arguments): RequestRouting {
    const history = isBound(op, args) && !('history' in args) ? this.#nodes.cluster.history : null;
    return history === null ? NO_ROUTING : { history };
  }

  #encode(
    id: number,
    { op, isOwn, timeoutMs }: Asked,
    args: Arguments,
    place: RequestRouting,
  ): Uint8Array {
    try {
      const saidMs = timeoutMs === TIMEOUT_MS_DEFAULT ? undefined : timeoutMs;
      const all = args['id'] === undefined ? args : named(args);
      const plain = saidMs === undefined ? this.#plain.encode(id, op, args, place) : null;
      const frame = plain ?? encodeRequest(id, op, all, saidMs, place);
      if (!isOwn) this.#refuseIfLarge(op, frame.length);
      return frame;
    } catch (reason) {
      this.#session.settle(place, false);
      if (reason instanceof RaftmqError) throw reason;
      const message = `the arguments cannot be written as msgpack: ${(reason as Error).message}`;
      throw refused(op, 'BAD_REQUEST', message);
    }
  }

  #refuseIfLarge(op: string, bytes: number): void {
    const { pendingBytesMax, requestBytesMax } = this.#settings;
    if (bytes > requestBytesMax) {
      const message = `a request of ${bytes} bytes is over requestBytesMax, ${requestBytesMax}`;
      throw refused(op, 'TOO_LARGE', message);
    }
    if (this.#bytes + bytes > pendingBytesMax && this.#unanswered > 0) {
      const message = `unanswered requests would hold more than pendingBytesMax, ${pendingBytesMax} bytes: await some first`;
      throw refused(op, 'TOO_MANY_PENDING', message);
    }
  }

  #giveUpWith(signal: AbortSignal, pending: Pending): void {
    const giveUp = (): void => this.#endUnanswered(pending, 'ABORTED', GIVEN_UP);
    signal.addEventListener('abort', giveUp, { once: true });
    pending.forgotten = () => signal.removeEventListener('abort', giveUp);
  }

  get isBusy(): boolean {
    return this.#unanswered > 0;
  }

  /** The nodes that have been sent what is not answered yet. */
  holders(): Connection[] {
    return this.#pending.all.flatMap(({ sentOn }) => (sentOn?.up ? sentOn : []));
  }

  /** What waits may go, or will never go: a node takes requests again, or more is known of them. */
  resume(): void {
    if (this.#isLeaving || this.#waiting.length === 0) return;
    this.#isLeaving = true;
    setImmediate(() => this.#leave().catch(warn));
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') {
      this.#unreadable = `; a reply from ${connection.endpoint} could not be read: ${decoded}`;
      return;
    }
    const { id, reply } = decoded;
    if (id === null && !reply.ok) {
      this.#unreadable = `; ${connection.endpoint} says: ${reply.message}`;
    }
    const pending = id === null ? null : this.#pending.find(id);
    // none: the second reply to a read that was also asked elsewhere, or one that came too late
    if (pending === null) return;
    if (reply.ok) {
      if (pending.others !== null && 'term' in reply) this.#confirm(pending, reply).catch(warn);
      else this.#settle(pending, reply);
    } else if (pending.sentOn === connection) this.#onRefusal(connection, pending, reply);
  }

  #settle(pending: Pending, result: Result): void {
    this.#forget(pending, true);
    pending.asked.resolve(result);
  }

  /** Whoever led in that term has answered, but another one may have been elected before. */
  async #confirm(pending: Pending, { term, ...result }: Result): Promise<void> {
    const isSo = await pending.others?.agreeOn(term);
    if (pending.isSettled) return;
    if (isSo) this.#settle(pending, result);
    else if (pending.attempts === 1) this.#again(pending);
  }

  /** What was sent in that life of the connection will not be answered any more. */
  onLost(connection: Connection, life: number): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn !== connection || pending.sentInLife !== life) continue;
      if (isRepeatable(pending)) this.#again(pending);
      else {
        const message = `the connection to ${connection.endpoint} was lost before the reply came`;
        this.#fail(pending, failure('CONNECTION_LOST', message, 'unknown'));
      }
    }
  }

  /** A node stays silent: what it was not sent, and what may be repeated, is asked of another one. */
  onSilent(connection: Connection): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn === connection && isRepeatable(pending)) this.#again(pending);
    }
    this.resume();
  }

  /** There is no majority, and will be none soon: whoever has named no deadline is told at once. */
  onOutage(failure: Failure): void {
    for (const pending of this.#pending.all) {
      const isUnknown = pending.sentOn !== null || isInDoubt(pending);
      if (!pending.asked.isPatient && !isUnknown) this.#fail(pending, failure);
    }
  }

  /** Rejects everything that is pending, and whatever is submitted later; then ends the session. */
  close(): Promise<void> {
    const message = 'the client was closed before the reply came';
    for (const pending of this.#pending.all) this.#endUnanswered(pending, 'CLOSED', message);
    const ended = this.#session.close(this.#nodes.choose() !== null);
    this.#isClosed = true;
    return ended.finally(() => this.#pending.close());
  }

  #depart(pending: Pending): void {
    const { only } = pending.asked;
    if (only !== null) this.#askOnly(pending, only).catch(warn);
    else {
      this.#waiting.push(pending);
      const isPart = this.#waiting.length % PART === 0;
      // the next ones must not overtake some that ZeroMQ does not take
      if (isPart && !this.#isSending && this.#isFresh) this.#sendSome().catch(warn);
      this.resume();
    }
  }

  /** At once: it goes before all that waits. */
  async #askOnly(pending: Pending, connection: Connection): Promise<void> {
    const { life } = connection;
    while (connection.up && connection.life === life && !pending.isSettled) {
      if (await connection.send([pending])) return;
      await pause(FULL_MS);
    }
    if (!pending.isSettled) this.#fail(pending, GONE);
  }

  async #leave(): Promise<void> {
    // after a pause of the program, the news that a connection is lost waits to be read: it comes first
    for (let trips = 0; trips < TRIPS_MAX && !this.#isFresh; trips += 1) {
      this.#leftAtMs = performance.now();
      await pauseOneTrip();
    }
    this.#leftAtMs = performance.now();
    let isTaken = true;
    while (isTaken && this.#waiting.length > 0) isTaken = await this.#sendSome();
    this.#isLeaving = false;
  }

  get #isFresh(): boolean {
    return performance.now() - this.#leftAtMs < RECONNECT_MS / 2;
  }

  /** A message's worth of what waits. @returns false if nobody takes it now. */
  async #sendSome(): Promise<boolean> {
    const connection = this.#nodes.choose();
    if (connection === null) this.#onNobody();
    const batch = connection?.take(this.#waiting) ?? [];
    if (connection === null || batch.length === 0) return false;
    this.#isSending = true;
    const others = isLoneRead(batch) ? this.#quorumReads.with(connection) : null;
    const taken = connection.send(batch, others);
    if (others !== null) for (const pending of batch) pending.others = others;
    others?.ask();
    const isTaken = await taken;
    this.#isSending = false;
    if (isTaken) return true;
    this.#waiting.unshift(...batch);
    setTimeout(() => this.resume(), FULL_MS);
    return false;
  }

  /** What waits goes on waiting for a node, unless there will be none. */
  #onNobody(): void {
    const { lost } = this.#nodes;
    const waiting = this.#waiting.filter(({ isSettled }) => !isSettled);
    this.#waiting = lost === null ? waiting : [];
    if (lost !== null) for (const pending of waiting) this.#fail(pending, lost);
  }

  /** Once more, and elsewhere if possible. A late reply to the earlier attempt counts. */
  #again(pending: Pending): void {
    pending.sentOn?.release(pending);
    pending.isUncertain = true;
    this.#depart(pending);
  }

  #onRefusal(connection: Connection, pending: Pending, refusal: ErrorReply): void {
    this.#surroundings.refused(connection, refusal);
    if (refusal.code === 'SESSION_EXPIRED' && this.#session.renumber(pending)) return;
    const { op, only } = pending.asked;
    if (only !== null || !isAskedAgain(refusal, op, isRepeatable(pending))) {
      return this.#fail(pending, refusal);
    }
    if (refusal.outcome === 'unknown') pending.isUncertain = true;
    pending.refusal = refusal;
    pending.sentOn?.release(pending);
    if (pending.isOverdue) return this.#fail(pending, this.#neverAnswered(pending));
    if (refusal.leader && pending.attempts <= REDIRECTS_MAX) return this.#depart(pending);
    const again = (): void => {
      if (!pending.isSettled) this.#depart(pending);
    };
    setTimeout(again, backoffMs(pending.attempts, Math.random())).unref();
  }

  #onDeadline(pending: Pending): void {
    if (pending.sentOn === null) this.#fail(pending, this.#neverAnswered(pending));
    else if (pending.isOverdue) {
      const message = `no reply within ${pending.asked.timeoutMs} ms${this.#unreadable}`;
      this.#fail(pending, failure('TIMEOUT', message, 'unknown'));
    } else {
      // the node's own verdict may be on its way, and it knows more than the clock does
      pending.isOverdue = true;
      this.#pending.limit(pending, GRACE_MS);
    }
  }

  #neverAnswered(pending: Pending): Failure {
    const nobody = `${this.#nodes.describe()} within ${pending.asked.timeoutMs} ms`;
    return neverAnswered(pending, nobody, this.#surroundings.outage(), this.#unreadable);
  }

  #endUnanswered(pending: Pending, code: 'ABORTED' | 'CLOSED', message: string): void {
    const outcome = pending.sentOn === null ? 'rejected' : 'unknown';
    this.#fail(pending, failure(code, message, outcome));
  }

  #fail(pending: Pending, failure: Failure): void {
    this.#forget(pending, false);
    const { op, resolve } = pending.asked;
    resolve(raised(new RaftmqError(op, failureOf(pending, failure))));
  }

  #count({ asked, bytes }: Pending, one: 1 | -1): void {
    if (asked.isOwn) return;
    this.#unanswered += one;
    this.#bytes += one * bytes;
  }

  #forget(pending: Pending, isDone: boolean): void {
    pending.isSettled = true;
    pending.sentOn?.release(pending);
    this.#pending.remove(pending);
    this.#count(pending, -1);
    this.#session.forget(pending, isDone);
    pending.forgotten?.();
    this.resume();
  }
}

/** Whether it reads what is so now, and says nothing else of how fresh that must be. */
function isFreshRead(op: string, { read }: Arguments): boolean {
  return (op === 'get' || op === 'range') && (read === undefined || read === 'linearizable');
}

function isLoneRead(batch: readonly Pending[]): boolean {
  const isFirst = ({ asked, attempts }: Pending): boolean => asked.isFresh && attempts === 0;
  return batch.length <= LONE_MAX && batch.every(isFirst);
}

/** Rejects with an error that was made where a reply was read. Two steps later V8 knows who waits for it. */
async function raised(error: RaftmqError): Promise<never> {
  await null;
  await null;
  Error.captureStackTrace(error);
  throw error;
}

function pauseOneTrip(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** On the wire `id` names the request, so a member is named by `node`. */
function named({ id, ...others }: Arguments): Arguments {
  return { node: id, ...others };
}
