import { takesSessionSeq } from '../../protocol/client/operations.ts';
import {
  type ErrorReply,
  type RequestRouting,
  SESSION_WINDOW,
} from '../../protocol/client/request.ts';
import type { SessionOffer } from '../../protocol/client/sessions.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../common/error.ts';
import { hasCode, isTransient } from '../common/error-policy.ts';
import type { Arguments, RequestOptions, Result } from '../common/request.ts';
import type { Platform } from '../platform/platform.ts';
import { every, TIMER_MS_MAX } from '../time/clock.ts';
import { appendSessionFields, rewriteFrame } from './frames.ts';
import type { ClientRequest } from './pending-request.ts';

const RENEWALS_PER_TTL = 3;
/** After a run of the renewal timer, a session has at least two of its intervals left. */
const TRUSTED_INTERVALS = 1.75;
const OPEN_RETRY_MS = 50;
/** The maximum time that closing the client waits for the session to close. */
const CLOSE_TIMEOUT_MS = 500;

type OpenSession = {
  readonly id: number;
  nextSeq: number;
  /**
   * No write up to this sequence number will be resent. `reportedAcked` is the last value sent to
   * the cluster.
   */
  acked: number;
  reportedAcked: number;
  /** The sequence numbers above `acked` that will not be resent either. */
  readonly settled: Set<number>;
  /** Whether a write has succeeded since the renewal timer last fired. */
  wasUsed: boolean;
  /**
   * The renewal timer has not run if the wall clock passes this time. The monotonic clock cannot show that,
   * because it stops while a computer sleeps.
   */
  trustedUntilMs: number;
  readonly stopRenewals: () => void;
};

export type SessionManagerContext = Pick<Platform, 'clock' | 'onError'> & {
  readonly submit: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  readonly enqueue: (pending: ClientRequest) => void;
  readonly clusterId: () => number | null;
};

/**
 * A client session (Raft thesis §6.3). The cluster deduplicates writes by session and sequence
 * number, so a retried write is applied only once. The session is opened on the first write, and
 * reopened if it expires.
 */
export class SessionManager {
  readonly #context: SessionManagerContext;
  /** The writes that wait for a sequence number. Those that others may be waiting for are served first. */
  readonly #waiting = { urgent: new Set<ClientRequest>(), others: new Set<ClientRequest>() };
  readonly #early: EarlyWrites;
  #current: OpenSession | null = null;
  /** Set while a session is being opened. It cancels a request that an offer replaces. */
  #opening: AbortController | null = null;
  /**
   * The offered session, and whether a copy of its `session.open` may still be on its way. If so, the
   * session is left to expire: the copy could open it again after a close, and repeat its writes.
   */
  #offered: { readonly id: number; mayReopen: boolean } | null = null;
  /** False if sessions are disabled, or the cluster does not support them. */
  #isEnabled: boolean;
  #cancelOpenRetry: (() => void) | null = null;

  constructor(isEnabled: boolean, context: SessionManagerContext) {
    this.#isEnabled = isEnabled;
    this.#context = context;
    this.#early = new EarlyWrites(context.enqueue);
  }

  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  /** Whether the request needs a sequence number. One that already has session fields does not. */
  covers(op: string, args: Arguments, isBuiltIn: boolean): boolean {
    return (
      this.#isEnabled && takesSessionSeq(op, isBuiltIn) && !('session' in args) && !('seq' in args)
    );
  }

  /** Allocates the next sequence number. Returns null if the write must wait for one. */
  allocateSeq(
    follows: number | null = null,
    behind?: RequestRouting['behind'],
  ): RequestRouting | null {
    // `canFollow` has just checked the session for a write in a chain, which must stay in it.
    const current = follows === null ? this.#findLive() : this.#current;
    if (current === null) {
      this.#open().catch(this.#context.onError);
      return null;
    }
    const { id: session, reportedAcked, acked } = current;
    if (current.nextSeq > acked + SESSION_WINDOW) return null;
    const seq = current.nextSeq++;
    if (follows !== null) return { session, seq, acked, follows };
    if (acked === reportedAcked) return behind ? { session, seq, behind } : { session, seq };
    current.reportedAcked = acked;
    return behind ? { session, seq, acked, behind } : { session, seq, acked };
  }

  /**
   * Returns the session, unless it may have expired while the process slept. If a write found that out after
   * a lost attempt, its outcome would be unknown.
   */
  #findLive(): OpenSession | null {
    const current = this.#current;
    if (current !== null && this.#context.clock.wall() >= current.trustedUntilMs) this.#discard();
    return this.#current;
  }

  /** Whether the next write gets a sequence number at once, in the session of an unsettled write. */
  canFollow({ sessionFields, isSettled }: ClientRequest): boolean {
    const current = this.#findLive();
    if (isSettled || current === null || current.id !== sessionFields?.session) return false;
    return current.nextSeq <= current.acked + SESSION_WINDOW;
  }

  get wantsOffer(): boolean {
    return this.#opening !== null && this.#offered === null;
  }

  /** Opens an offered session in place of the one whose request has not been sent yet. */
  acceptOffer(offer: SessionOffer): void {
    if (!this.wantsOffer) return;
    this.#opening?.abort();
    this.#opening = null;
    this.#open(offer).catch(this.#context.onError);
  }

  /** Numbers a write and passes it to `enqueue`, as soon as a sequence number is available. */
  assignSeq(pending: ClientRequest): void {
    if (this.hasWaiting || !this.#tryAssign(pending)) this.#queueOf(pending).add(pending);
  }

  /** Whether writes wait for numbers. One that overtook them could hold the window while it waits for them. */
  get hasWaiting(): boolean {
    return this.#waiting.urgent.size + this.#waiting.others.size > 0;
  }

  /** Whether writes are waiting for the session to open. */
  get isOpening(): boolean {
    return this.#isEnabled && this.#current === null;
  }

  #queueOf({ spec, attempts }: ClientRequest): Set<ClientRequest> {
    const isUrgent = spec.origin !== 'application' || attempts > 0;
    return isUrgent ? this.#waiting.urgent : this.#waiting.others;
  }

  *#allWaiting(): Generator<ClientRequest> {
    yield* this.#waiting.urgent;
    yield* this.#waiting.others;
  }

  /** Records why the session cannot be opened yet, for the waiting writes that time out. */
  onOpenRejected(errorReply: ErrorReply): void {
    for (const pending of this.#allWaiting()) pending.lastError = errorReply;
    this.#early.onOpenRejected(errorReply);
  }

  remove(pending: ClientRequest, succeeded: boolean): void {
    this.#queueOf(pending).delete(pending);
    this.#early.remove(pending);
    if (pending.sessionFields) this.settle(pending.sessionFields, succeeded);
    else if (this.#offered && pending.spec.op === 'session.open')
      this.#offered.mayReopen ||= pending.mayHaveExecuted || !succeeded;
  }

  /** Records that the write with this sequence number will not be resent. */
  settle({ session, seq = 0 }: RequestRouting, succeeded: boolean): void {
    const current = this.#current;
    if (current === null || current.id !== session) return;
    if (succeeded) current.wasUsed = true;
    const wasFull = current.nextSeq > current.acked + SESSION_WINDOW;
    if (seq === current.acked + 1) current.acked = seq;
    else current.settled.add(seq);
    while (current.settled.size > 0 && current.settled.delete(current.acked + 1))
      current.acked += 1;
    // A microtask runs after the whole batch of replies has settled, but before their callers can
    // submit new writes.
    if (wasFull && current.nextSeq <= current.acked + SESSION_WINDOW)
      void Promise.resolve().then(() => this.#assignWaiting());
  }

  /** Handles `SESSION_EXPIRED`. Returns true if the session may still open, and the write will be resent. */
  onExpired(pending: ClientRequest): boolean {
    if (this.#early.retry(pending)) return true;
    if (this.#current?.id === pending.sessionFields?.session) this.#discard();
    return false;
  }

  /**
   * Takes back the sequence number of a write, so that it can get another. Returns false if that is unsafe
   * because the write may have been applied, or would lose its place in a chain.
   */
  renumber(pending: ClientRequest): boolean {
    const { sessionFields, mayHaveExecuted, isOverdue } = pending;
    if (!sessionFields || mayHaveExecuted || isOverdue || pending.isChained) return false;
    this.remove(pending, false);
    pending.sessionFields = null;
    pending.needsSeq = true;
    pending.isNumberUsed = false;
    pending.frame = rewriteFrame(pending.frame, ({ session, seq, acked, follows, ...fields }) =>
      sessionFields.behind ? { ...fields, behind: undefined } : fields,
    );
    return true;
  }

  /** Closes the session, and notifies the cluster if a node is reachable. */
  async close(isReachable: boolean): Promise<void> {
    const current = this.#current;
    this.#isEnabled = false;
    this.#cancelOpenRetry?.();
    if (!current) return;
    this.#discard();
    if (!isReachable || this.#mayReopen(current)) return;
    const options = { timeoutMs: CLOSE_TIMEOUT_MS };
    // Errors are ignored, because the session expires on its own.
    await this.#context.submit('session.close', { session: current.id }, options).catch(() => {});
  }

  #mayReopen({ id }: OpenSession): boolean {
    return this.#offered?.id === id && this.#offered.mayReopen;
  }

  #discard(): void {
    this.#current?.stopRenewals();
    this.#current = null;
    // Writes may have been waiting for a number of that session.
    void Promise.resolve().then(() => this.#assignWaiting());
  }

  #assignWaiting(): void {
    for (const pending of this.#allWaiting()) if (!this.#tryAssign(pending)) return;
  }

  #tryAssign(pending: ClientRequest): boolean {
    const sessionFields = this.#isEnabled ? this.allocateSeq() : null;
    if (this.#isEnabled && sessionFields === null) return false;
    this.#enqueue(pending, sessionFields);
    return true;
  }

  #enqueue(pending: ClientRequest, sessionFields: RequestRouting | null): void {
    this.#queueOf(pending).delete(pending);
    pending.needsSeq = false;
    pending.sessionFields = sessionFields;
    pending.frame = sessionFields
      ? appendSessionFields(pending.frame, sessionFields)
      : this.#withClusterId(pending.frame);
    this.#context.enqueue(pending);
  }

  /**
   * Adds the cluster ID to a write without a session. A session would identify the cluster
   * implicitly.
   */
  #withClusterId(frame: Uint8Array): Uint8Array {
    const history = this.#context.clusterId();
    return history === null ? frame : rewriteFrame(frame, (fields) => ({ history, ...fields }));
  }

  async #open(offer?: SessionOffer): Promise<void> {
    if (this.#opening !== null || !this.#isEnabled) return;
    this.#opening = new AbortController();
    const { signal } = this.#opening;
    try {
      if (offer) await this.#openOffered(offer);
      else this.#start(await this.#context.submit('session.open', {}, { signal }));
    } catch (reason) {
      if (signal.aborted) return;
      if (!(reason instanceof RaftmqError)) throw reason;
      if (this.#isEnabled && reason.code !== 'UNKNOWN_OP') return this.#onOpenFailed(reason);
      this.#isEnabled = false;
    } finally {
      if (!signal.aborted) this.#opening = null;
      if (offer) this.#early.onOpenEnded();
    }
    this.#assignWaiting();
  }

  /** Sends the waiting writes right behind `session.open`, so that they share its commit. */
  async #openOffered(offer: SessionOffer): Promise<void> {
    const request = (): Promise<Result> => this.#context.submit('session.open', offer, {});
    this.#offered = { id: offer.offer, mayReopen: false };
    let opened = request();
    const early = [...this.#allWaiting()].slice(0, SESSION_WINDOW);
    for (const [i, pending] of early.entries()) {
      this.#early.add(pending);
      this.#enqueue(pending, { session: offer.offer, seq: i + 1 });
    }
    for (; ; opened = request()) {
      try {
        return this.#start(await opened, early);
      } catch (reason) {
        // Only this session has the cached replies to the writes that were sent in it.
        const mayOpen = isTransient(reason) && !hasCode(reason, 'SESSION_EXPIRED');
        if (!mayOpen || this.#early.isEmpty) throw reason;
      }
    }
  }

  #onOpenFailed({ reply }: RaftmqError): void {
    for (const pending of this.#allWaiting()) {
      // A client that may not open a session may not write either. Send the write anyway, so that
      // it gets its own error from the node.
      if (reply.code === 'UNAUTHORIZED') this.#enqueue(pending, null);
      else pending.lastError = reply;
    }
    // Any write that is still waiting will trigger another attempt to open a session.
    this.#cancelOpenRetry = this.#context.clock.after(OPEN_RETRY_MS, () => this.#assignWaiting());
  }

  #start(reply: Result, early: readonly ClientRequest[] = []): void {
    if (!this.#isEnabled) return;
    const [id, ttl] = [Number(reply['session']), Number(reply['ttl'])];
    const intervalMs = Math.min(Math.max(1, ttl / RENEWALS_PER_TTL), TIMER_MS_MAX);
    const trustUntil = (): number => this.#context.clock.wall() + TRUSTED_INTERVALS * intervalMs;
    const renew = (): void => {
      if (this.#context.clock.wall() < current.trustedUntilMs)
        current.trustedUntilMs = trustUntil();
      this.#renewOrClose(current).catch(this.#context.onError);
    };
    const current: OpenSession = {
      id,
      nextSeq: early.length + 1,
      acked: 0,
      reportedAcked: 0,
      settled: new Set(),
      wasUsed: false,
      trustedUntilMs: trustUntil(),
      stopRenewals: every(this.#context.clock, intervalMs, renew),
    };
    this.#current = current;
    for (const [i, { isSettled, sessionFields }] of early.entries())
      if (isSettled || sessionFields === null) this.settle({ session: id, seq: i + 1 }, true);
  }

  /**
   * Runs periodically and handles a session that has not been used since the last run. It renews
   * the session if writes are pending, and otherwise closes it to free cluster resources.
   */
  async #renewOrClose(current: OpenSession): Promise<void> {
    const { wasUsed, nextSeq, acked } = current;
    current.wasUsed = false;
    if (wasUsed) return;
    const isIdle = acked === nextSeq - 1;
    if (isIdle) this.#discard();
    if (isIdle && this.#mayReopen(current)) return;
    try {
      const op = isIdle ? 'session.close' : 'session.keep';
      await this.#context.submit(op, { session: current.id }, {});
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      // Other errors are transient, or will surface on the next write.
      if (reason.code === 'SESSION_EXPIRED' && this.#current === current) this.#discard();
    }
  }
}

const NOT_OPEN = clientErrorReply(
  'TIMEOUT',
  "the cluster has not committed this client's session; run raftmq health",
);

/**
 * Tracks the writes that were sent together with the request that opens their session. If that request
 * is rejected or lost, they get `SESSION_EXPIRED` although the session may still open. Each is then
 * resent with the same `seq` once the request has ended, and only that attempt's error counts.
 */
class EarlyWrites {
  readonly #enqueue: (pending: ClientRequest) => void;
  readonly #unsettled = new Set<ClientRequest>();
  /** The writes that wait to be resent. It is null once the request has ended. */
  #held: ClientRequest[] | null = [];

  constructor(enqueue: (pending: ClientRequest) => void) {
    this.#enqueue = enqueue;
  }

  get isEmpty(): boolean {
    return this.#unsettled.size === 0;
  }

  add(pending: ClientRequest): void {
    this.#unsettled.add(pending);
  }

  remove(pending: ClientRequest): void {
    if (!this.isEmpty) this.#unsettled.delete(pending);
  }

  /** Handles `SESSION_EXPIRED`, and returns whether the write will be resent. */
  retry(pending: ClientRequest): boolean {
    if (!this.#unsettled.has(pending)) return false;
    pending.lastError ??= NOT_OPEN;
    if (this.#held === null) this.#resend(pending);
    else this.#held.push(pending);
    return true;
  }

  onOpenRejected(errorReply: ClientErrorReply): void {
    for (const pending of this.#unsettled) pending.lastError = errorReply;
  }

  onOpenEnded(): void {
    for (const pending of this.#held ?? []) this.#resend(pending);
    this.#held = null;
  }

  #resend(pending: ClientRequest): void {
    if (this.#unsettled.delete(pending)) this.#enqueue(pending);
  }
}
