import { takesSessionSeq } from '../protocol/client/operations.ts';
import type { RequestRouting } from '../protocol/client/request.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { scanMap } from '../protocol/msgpack/scan.ts';
import { RaftmqError } from './error.ts';
import type { Pending } from './pending-request.ts';
import type { Arguments, RequestOptions, Result } from './request.ts';
import { warn } from './warning.ts';

/** Replies that a node keeps of one session: no write is sent that is further from an unanswered one. */
const WINDOW = 1024;
/** A session is heard of so often in its life at least. */
const KEPT_PER_TTL = 3;
/** A timer of more ms fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** An attempt to open a session that failed is followed by another after so long, in ms. */
const AGAIN_MS = 50;
/** How long the end of a client may wait for the end of its session, in ms. */
const FAREWELL_MS = 500;

type Opened = {
  readonly id: number;
  next: number;
  /** No write up to this seq will be repeated; and what the cluster was told of that. */
  acked: number;
  told: number;
  /** Those above it of which the same is true. */
  readonly settled: Set<number>;
  isHeardOf: boolean;
  readonly timer: NodeJS.Timeout;
};

export type SessionOptions = {
  readonly ask: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  readonly depart: (pending: Pending) => void;
  readonly history: () => number | null;
};

/**
 * The session of a client (Raft thesis §6.3): a cluster does a numbered write once, however often
 * it gets it. It is opened with a write, and anew if the cluster has forgotten it.
 */
export class Session {
  readonly #options: SessionOptions;
  readonly #waiting = new Set<Pending>();
  #opened: Opened | null = null;
  #isOpening = false;
  /** False if the cluster has no sessions, or the client wants none. */
  #isOn: boolean;
  #timer: NodeJS.Timeout | undefined;

  constructor(isOn: boolean, options: SessionOptions) {
    this.#isOn = isOn;
    this.#options = options;
  }

  /** Whether a request is to be numbered. One that brings a place of its own is not. */
  covers(op: string, args: Arguments): boolean {
    return this.#isOn && takesSessionSeq(op) && !('session' in args) && !('seq' in args);
  }

  /** The next number; null if the write has to `wait` for one. */
  take(): RequestRouting | null {
    const opened = this.#opened;
    if (opened === null) {
      this.#open().catch(warn);
      return null;
    }
    const { id: session, told, acked } = opened;
    if (opened.next > acked + WINDOW) return null;
    const seq = opened.next++;
    if (acked === told) return { session, seq };
    opened.told = acked;
    return { session, seq, acked };
  }

  wait(pending: Pending): void {
    this.#waiting.add(pending);
  }

  forget(pending: Pending, isDone: boolean): void {
    this.#waiting.delete(pending);
    if (pending.place) this.settle(pending.place, isDone);
  }

  /** A write of that number will not be repeated. */
  settle({ session, seq = 0 }: RequestRouting, isDone: boolean): void {
    const opened = this.#opened;
    if (opened === null || opened.id !== session) return;
    if (isDone) opened.isHeardOf = true;
    const wasFull = opened.next > opened.acked + WINDOW;
    if (seq === opened.acked + 1) opened.acked = seq;
    else opened.settled.add(seq);
    while (opened.settled.size > 0 && opened.settled.delete(opened.acked + 1)) opened.acked += 1;
    // once all replies that came together are settled, and before anybody who had one asks for more
    if (wasFull && opened.next <= opened.acked + WINDOW) queueMicrotask(() => this.#goOn());
  }

  /** The cluster has forgotten the session. @returns false if the write may have had an effect. */
  renumber(pending: Pending): boolean {
    const { place, isUncertain, isOverdue } = pending;
    if (!place) return false;
    if (this.#opened?.id === place.session) this.#leave();
    if (isUncertain || isOverdue) return false;
    pending.place = null;
    pending.sentOn?.release(pending);
    pending.frame = changed(pending.frame, ({ session, seq, acked, ...asked }) => asked);
    this.wait(pending);
    this.#goOn();
    return true;
  }

  /** Tells the cluster to forget the session, unless there is nobody to tell. */
  async close(isReachable: boolean): Promise<void> {
    const opened = this.#opened;
    this.#isOn = false;
    clearTimeout(this.#timer);
    if (!opened) return;
    this.#leave();
    if (!isReachable) return;
    const options = { timeoutMs: FAREWELL_MS };
    // whatever comes of it, the client is closed
    await this.#options.ask('session.close', { session: opened.id }, options).catch(() => {});
  }

  #leave(): void {
    clearInterval(this.#opened?.timer);
    this.#opened = null;
  }

  #goOn(): void {
    for (const pending of this.#waiting) {
      const place = this.#isOn ? this.take() : null;
      if (this.#isOn && place === null) return;
      this.#depart(pending, place);
    }
  }

  #depart(pending: Pending, place: RequestRouting | null): void {
    this.#waiting.delete(pending);
    pending.place = place;
    pending.frame = place ? placed(pending.frame, place) : this.#bound(pending.frame);
    this.#options.depart(pending);
  }

  /** A write without a number names the history: that of a session says which one is meant. */
  #bound(frame: Uint8Array): Uint8Array {
    const history = this.#options.history();
    return history === null ? frame : changed(frame, (asked) => ({ history, ...asked }));
  }

  async #open(): Promise<void> {
    if (this.#isOpening || !this.#isOn) return;
    this.#isOpening = true;
    try {
      const { session, ttl } = await this.#options.ask('session.open', {}, {});
      if (this.#isOn) this.#begin(Number(session), Number(ttl));
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (this.#isOn && reason.code !== 'UNKNOWN_OP') return this.#onFailure(reason);
      this.#isOn = false;
    } finally {
      this.#isOpening = false;
    }
    this.#goOn();
  }

  #onFailure({ reply }: RaftmqError): void {
    for (const pending of this.#waiting) {
      // whoever may open none may not write either: the node says so of each write itself
      if (reply.code === 'UNAUTHORIZED') this.#depart(pending, null);
      else pending.refusal = reply;
    }
    // whoever still waits by then asks for a number, and that opens a session
    this.#timer = setTimeout(() => this.#goOn(), AGAIN_MS);
  }

  #begin(id: number, ttl: number): void {
    const everyMs = Math.min(Math.max(1, ttl / KEPT_PER_TTL), TIMER_MS_MAX);
    const timer = setInterval(() => void this.#look(opened).catch(warn), everyMs);
    const settled = new Set<number>();
    const opened: Opened = { id, next: 1, acked: 0, told: 0, settled, isHeardOf: false, timer };
    this.#opened = opened;
  }

  /** Keeps a session that a write may need yet. One that has none is given up: it costs the cluster. */
  async #look(opened: Opened): Promise<void> {
    const { isHeardOf, next, acked } = opened;
    opened.isHeardOf = false;
    if (isHeardOf) return;
    const isDone = acked === next - 1;
    if (isDone) this.#leave();
    try {
      const op = isDone ? 'session.close' : 'session.keep';
      await this.#options.ask(op, { session: opened.id }, {});
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      // other troubles pass, or the next write finds out
      if (reason.code === 'SESSION_EXPIRED' && this.#opened === opened) this.#leave();
    }
  }
}

/** The most members that the header of a map says in its one byte. */
const SHORT_MAP_MAX = 0x8f;

/** The frame of a request that has no place yet, with one: its last members. */
function placed(frame: Uint8Array, place: RequestRouting): Uint8Array {
  const header = (frame[0] as number) + Object.keys(place).length;
  if (header > SHORT_MAP_MAX) return changed(frame, (asked) => ({ ...asked, ...place }));
  const longer = Buffer.concat([frame, pack(place).subarray(1)]);
  longer[0] = header;
  return longer;
}

/** With other members. Not made of the arguments again: the caller may have changed them since. */
function changed(frame: Uint8Array, change: (asked: Arguments) => Arguments): Uint8Array {
  const members = scanMap(frame);
  // a node would not read it either, and says why
  return typeof members === 'string' ? frame : pack(change(Object.fromEntries(members)));
}
