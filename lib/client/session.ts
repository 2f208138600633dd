import { takesSessionSeq } from '../protocol/client/operations.ts';
import type { RequestRouting } from '../protocol/client/request.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { scanMap } from '../protocol/msgpack/scan.ts';
import { RaftmqError } from './error.ts';
import type { PendingRequest } from './pending-request.ts';
import type { Arguments, RequestOptions, Result } from './request.ts';
import { warn } from './warning.ts';

/** Replies that a node keeps of one session: no write is sent that is further from an unanswered one. */
const WINDOW = 1024;
/** A session is heard of so often in its life at least. */
const RENEWALS_PER_TTL = 3;
/** A timer of more ms fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** An attempt to open a session that failed is followed by another after so long, in ms. */
const OPEN_RETRY_MS = 50;
/** How long the end of a client may wait for the end of its session, in ms. */
const CLOSE_TIMEOUT_MS = 500;

type OpenSession = {
  readonly id: number;
  nextSeq: number;
  /** No write up to this seq will be repeated; and what the cluster was told of that. */
  acked: number;
  reportedAcked: number;
  /** Those above it of which the same is true. */
  readonly settled: Set<number>;
  wasUsed: boolean;
  readonly timer: NodeJS.Timeout;
};

export type ClientSessionContext = {
  readonly submit: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  readonly enqueue: (pending: PendingRequest) => void;
  readonly clusterId: () => number | null;
};

/**
 * The session of a client (Raft thesis §6.3): a cluster does a numbered write once, however often
 * it gets it. It is opened with a write, and anew if the cluster has forgotten it.
 */
export class ClientSession {
  readonly #context: ClientSessionContext;
  readonly #waiting = new Set<PendingRequest>();
  #current: OpenSession | null = null;
  #isOpening = false;
  /** False if the cluster has no sessions, or the client wants none. */
  #isEnabled: boolean;
  #timer: NodeJS.Timeout | undefined;

  constructor(isEnabled: boolean, context: ClientSessionContext) {
    this.#isEnabled = isEnabled;
    this.#context = context;
  }

  /** Whether a request is to be numbered. One that brings a place of its own is not. */
  covers(op: string, args: Arguments): boolean {
    return this.#isEnabled && takesSessionSeq(op) && !('session' in args) && !('seq' in args);
  }

  /** The next number; null if the write has to `wait` for one. */
  allocateSeq(): RequestRouting | null {
    const current = this.#current;
    if (current === null) {
      this.#open().catch(warn);
      return null;
    }
    const { id: session, reportedAcked, acked } = current;
    if (current.nextSeq > acked + WINDOW) return null;
    const seq = current.nextSeq++;
    if (acked === reportedAcked) return { session, seq };
    current.reportedAcked = acked;
    return { session, seq, acked };
  }

  wait(pending: PendingRequest): void {
    this.#waiting.add(pending);
  }

  remove(pending: PendingRequest, succeeded: boolean): void {
    this.#waiting.delete(pending);
    if (pending.sessionFields) this.settle(pending.sessionFields, succeeded);
  }

  /** A write of that number will not be repeated. */
  settle({ session, seq = 0 }: RequestRouting, succeeded: boolean): void {
    const current = this.#current;
    if (current === null || current.id !== session) return;
    if (succeeded) current.wasUsed = true;
    const wasFull = current.nextSeq > current.acked + WINDOW;
    if (seq === current.acked + 1) current.acked = seq;
    else current.settled.add(seq);
    while (current.settled.size > 0 && current.settled.delete(current.acked + 1))
      current.acked += 1;
    // once all replies that came together are settled, and before anybody who had one asks for more
    if (wasFull && current.nextSeq <= current.acked + WINDOW)
      queueMicrotask(() => this.#assignWaiting());
  }

  /** The cluster has forgotten the session. @returns false if the write may have had an effect. */
  renumber(pending: PendingRequest): boolean {
    const { sessionFields, mayHaveExecuted, isOverdue } = pending;
    if (!sessionFields) return false;
    if (this.#current?.id === sessionFields.session) this.#discard();
    if (mayHaveExecuted || isOverdue) return false;
    pending.sessionFields = null;
    pending.sentOn?.release(pending);
    pending.frame = rewriteFrame(pending.frame, ({ session, seq, acked, ...fields }) => fields);
    this.wait(pending);
    this.#assignWaiting();
    return true;
  }

  /** Tells the cluster to forget the session, unless there is nobody to tell. */
  async close(isReachable: boolean): Promise<void> {
    const current = this.#current;
    this.#isEnabled = false;
    clearTimeout(this.#timer);
    if (!current) return;
    this.#discard();
    if (!isReachable) return;
    const options = { timeoutMs: CLOSE_TIMEOUT_MS };
    // whatever comes of it, the client is closed
    await this.#context.submit('session.close', { session: current.id }, options).catch(() => {});
  }

  #discard(): void {
    clearInterval(this.#current?.timer);
    this.#current = null;
  }

  #assignWaiting(): void {
    for (const pending of this.#waiting) {
      const sessionFields = this.#isEnabled ? this.allocateSeq() : null;
      if (this.#isEnabled && sessionFields === null) return;
      this.#enqueue(pending, sessionFields);
    }
  }

  #enqueue(pending: PendingRequest, sessionFields: RequestRouting | null): void {
    this.#waiting.delete(pending);
    pending.sessionFields = sessionFields;
    pending.frame = sessionFields
      ? appendSessionFields(pending.frame, sessionFields)
      : this.#withClusterId(pending.frame);
    this.#context.enqueue(pending);
  }

  /** A write without a number names the history: that of a session says which one is meant. */
  #withClusterId(frame: Uint8Array): Uint8Array {
    const history = this.#context.clusterId();
    return history === null ? frame : rewriteFrame(frame, (fields) => ({ history, ...fields }));
  }

  async #open(): Promise<void> {
    if (this.#isOpening || !this.#isEnabled) return;
    this.#isOpening = true;
    try {
      const { session, ttl } = await this.#context.submit('session.open', {}, {});
      if (this.#isEnabled) this.#start(Number(session), Number(ttl));
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (this.#isEnabled && reason.code !== 'UNKNOWN_OP') return this.#onOpenFailed(reason);
      this.#isEnabled = false;
    } finally {
      this.#isOpening = false;
    }
    this.#assignWaiting();
  }

  #onOpenFailed({ reply }: RaftmqError): void {
    for (const pending of this.#waiting) {
      // whoever may open none may not write either: the node says so of each write itself
      if (reply.code === 'UNAUTHORIZED') this.#enqueue(pending, null);
      else pending.lastError = reply;
    }
    // whoever still waits by then asks for a number, and that opens a session
    this.#timer = setTimeout(() => this.#assignWaiting(), OPEN_RETRY_MS);
  }

  #start(id: number, ttl: number): void {
    const intervalMs = Math.min(Math.max(1, ttl / RENEWALS_PER_TTL), TIMER_MS_MAX);
    const timer = setInterval(() => void this.#renewOrClose(current).catch(warn), intervalMs);
    const settled = new Set<number>();
    const current: OpenSession = {
      id,
      nextSeq: 1,
      acked: 0,
      reportedAcked: 0,
      settled,
      wasUsed: false,
      timer,
    };
    this.#current = current;
  }

  /** Keeps a session that a write may need yet. One that has none is given up: it costs the cluster. */
  async #renewOrClose(current: OpenSession): Promise<void> {
    const { wasUsed, nextSeq, acked } = current;
    current.wasUsed = false;
    if (wasUsed) return;
    const isIdle = acked === nextSeq - 1;
    if (isIdle) this.#discard();
    try {
      const op = isIdle ? 'session.close' : 'session.keep';
      await this.#context.submit(op, { session: current.id }, {});
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      // other troubles pass, or the next write finds out
      if (reason.code === 'SESSION_EXPIRED' && this.#current === current) this.#discard();
    }
  }
}

/** The most members that the header of a map says in its one byte. */
const SHORT_MAP_MAX = 0x8f;

/** The frame of a request that has no place yet, with one: its last members. */
function appendSessionFields(frame: Uint8Array, sessionFields: RequestRouting): Uint8Array {
  const header = (frame[0] as number) + Object.keys(sessionFields).length;
  if (header > SHORT_MAP_MAX)
    return rewriteFrame(frame, (fields) => ({ ...fields, ...sessionFields }));
  const longer = Buffer.concat([frame, pack(sessionFields).subarray(1)]);
  longer[0] = header;
  return longer;
}

/** With other members. Not made of the arguments again: the caller may have changed them since. */
function rewriteFrame(frame: Uint8Array, change: (fields: Arguments) => Arguments): Uint8Array {
  const entries = scanMap(frame);
  // a node would not read it either, and says why
  return typeof entries === 'string' ? frame : pack(change(Object.fromEntries(entries)));
}
