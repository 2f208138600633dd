import type { ErrorReply } from '../../protocol/client/request.ts';
import { isReplyEvicted } from '../../protocol/client/sessions.ts';
import { onAbort } from '../common/abort.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../common/error.ts';
import { policyOf } from '../common/error-policy.ts';
import type { ClientSettings } from '../common/options.ts';
import {
  ABORTED_MESSAGE,
  type Arguments,
  NO_OPTIONS,
  type Result,
  type SubmitOptions,
} from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import type { NodePool } from '../connections/nodes.ts';
import type { Platform } from '../platform/platform.ts';
import { retryDelayMs } from '../time/retry.ts';
import { countInflight } from './batches.ts';
import { type Extension, findExtension, shortenWait } from './deadlines.ts';
import { setEarlier } from './frames.ts';
import { CallOrder, type OrderSupport } from './order/call-order.ts';
import {
  type Attempt,
  type CallPosition,
  type ClientRequest,
  HELD,
  isSafeToResend,
  type RequestSettlement,
  type RequestState,
} from './pending-request.ts';
import { PendingRequests } from './pending-table.ts';
import { rejectWithAsyncStack, withFinalOutcome } from './request-errors.ts';
import { SendQueue } from './send-queue.ts';
import { SessionManager } from './session.ts';

type LifecycleContext = {
  readonly submit: (
    op: string,
    args: Arguments,
    options: SubmitOptions,
    target?: Connection,
  ) => Promise<Result>;
  readonly onSettled: (pending: ClientRequest, succeeded: boolean) => void;
  readonly explainTimeout: (pending: ClientRequest) => ClientErrorReply;
};

const AWAITING_SESSION: RequestState = { name: 'awaitingSession' };
const QUEUED: RequestState = { name: 'queued', withdrawn: null };
const SETTLED: RequestState = { name: 'settled' };

/**
 * The life of a request, as a state machine. Only this class changes the state of a request.
 *
 *     start ─► advance ─► held ─► awaitingSession ─► queued ─► sent ─► settled
 *                 ▲                                             │
 *                 ├─────────────────────────────────────────────┤ lost connection, silent node, redirect,
 *                 │                                             │ skipped write or unusable number
 *                 └────────────────── backoff ◄─────────────────┘ transient error, such as NO_LEADER
 *
 *     held              waits for earlier calls for the same key or queue, or for a logged read (order/call-order.ts)
 *     awaitingSession   waits for a sequence number, by which the cluster applies a write only once
 *     queued            waits for a node that can serve, which is chosen when its batch is sent
 *     sent              waits for the reply
 *     backoff           waits for a timer, or for the news of a leader
 *     settled           has a result, or an error with the outcome `rejected` or `unknown`
 *
 * `advance` is not a state: it puts a request into the first of the three that it needs. The deadline,
 * the signal and closing the client settle a request from any state.
 *
 * When the leader dies, a put in flight loses its connection. When it freezes, the failure detector reports
 * it as silent. In both cases the put is queued again with the same sequence number, which makes it safe to
 * resend. Another node forwards it to the new leader, or rejects it until there is one. If the first attempt
 * was committed, the session repeats its reply. If the deadline comes first, the outcome is `unknown`.
 *
 * A later delete of the key is held while the put backs off. While the put is queued or sent, the delete is
 * sent too, and names the put in `behind`. The cluster skips it if it arrives first, and it advances again.
 * Once the put has settled, in whatever way, the next attempt of the delete no longer names it.
 */
export class RequestLifecycle {
  readonly table: PendingRequests;
  readonly order: CallOrder;
  readonly session: SessionManager;
  readonly queue: SendQueue;
  readonly #platform: Platform;
  readonly #findExtension: (pending: ClientRequest) => Extension | null;
  readonly #context: LifecycleContext;
  /** The requests that are backing off because no node could serve them. */
  readonly #waitingForLeader = new Set<ClientRequest>();
  /** The time at which the client last learned of a new leader. */
  #electedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    platform: Platform,
    settings: ClientSettings,
    nodes: NodePool,
    context: LifecycleContext,
  ) {
    const { clock, onError } = platform;
    this.#platform = platform;
    this.#findExtension = (it) =>
      findExtension(it, clock.now(), settings.silenceMs, nodes.takeover);
    this.#context = context;
    this.table = new PendingRequests(clock, (pending) => this.#onDeadline(pending));
    this.order = new CallOrder({
      clock,
      onError,
      submit: context.submit,
      advance: (pending) => this.#advance(pending),
      hasSessions: () => this.session.isEnabled,
      succeed: (pending, result) => this.succeed(pending, result),
      fail: (pending, reply) => this.fail(pending, reply),
    });
    this.session = new SessionManager(settings.session, {
      clock,
      onError,
      submit: context.submit,
      enqueue: (pending) => this.#advance(pending),
      clusterId: () => nodes.cluster.clusterId,
    });
    this.queue = new SendQueue(platform, nodes, {
      requestStatus: (node) => context.submit('status', {}, NO_OPTIONS, node),
      onSent: (pending, attempt) => this.#onSent(pending, attempt),
      onNotSent: (pending, attempt) => this.#onNotSent(pending, attempt),
      restore: (pending, connection) => this.#restore(pending, connection),
      fail: (pending, reply) => this.fail(pending, reply),
    });
  }

  get isWaitingForLeader(): boolean {
    return this.#waitingForLeader.size > 0;
  }

  start(pending: ClientRequest, isDelayed: boolean): void {
    const { signal } = pending.spec.options;
    if (signal)
      pending.cleanup = onAbort(signal, () => this.cancel(pending, 'ABORTED', ABORTED_MESSAGE));
    if (isDelayed) this.order.delay(pending);
    else this.#advance(pending);
  }

  /** Moves a request toward its next attempt. `order` and `session` call it again when their wait ends. */
  #advance(pending: ClientRequest, queued: RequestState = QUEUED): void {
    const { position } = pending;
    if (position && this.order.hold(pending, position)) return this.#hold(pending, position);
    if (pending.needsSeq) {
      this.#enter(pending, AWAITING_SESSION);
      this.session.assignSeq(pending);
    } else {
      this.#enter(pending, queued);
      if (position && pending.sessionFields && !pending.isChained)
        setEarlier(pending, this.order.findBehind(position), this.order.findFollows(position));
      this.queue.add(pending);
    }
    if (position && !pending.isSettled) this.order.onMoved(pending, position);
  }

  #hold(pending: ClientRequest, position: CallPosition): void {
    this.#enter(pending, HELD);
    // Its number could keep the session from giving one to the write for which it waits.
    const blocksEarlier =
      pending.sessionFields && position.earlier.some(({ write }) => write?.needsSeq);
    if (blocksEarlier && this.session.renumber(pending)) this.order.onMoved(pending, position);
  }

  setOrderSupport(support: OrderSupport): void {
    this.order.support = support;
    for (const pending of this.table.all) {
      if (pending.position) this.order.onSupportChanged(pending.position);
      if (pending.state.name === 'held' && !this.order.delayed.has(pending)) this.#advance(pending);
    }
  }

  #onSent(pending: ClientRequest, attempt: Attempt): void {
    pending.callClock.onAttempt(attempt.sentAtMs);
    if (pending.spec.waitMs > 0) shortenWait(pending, attempt.sentAtMs);
    pending.attempts += 1;
    pending.isNumberUsed = true;
    pending.lastAttempt = attempt;
    this.#enter(pending, attempt);
  }

  #onNotSent(pending: ClientRequest, attempt: Attempt): boolean {
    pending.attempts -= 1;
    if (pending.state !== attempt) return false;
    this.#enter(pending, QUEUED);
    return true;
  }

  /** Resends or fails a request whose connection has closed, so that its reply can no longer arrive. */
  onConnectionLost(pending: ClientRequest, { connection }: Attempt): void {
    if (isSafeToResend(pending)) return this.resend(pending);
    const message = `the connection to ${connection.endpoint} was lost before the reply arrived`;
    this.fail(pending, clientErrorReply('CONNECTION_LOST', message, 'unknown'));
  }

  /** The node has stopped replying. A request that cannot move keeps waiting for it. */
  onNodeSilent(pending: ClientRequest, attempt: Attempt): void {
    const { target, origin } = pending.spec;
    if (isSafeToResend(pending)) this.resend(pending, { name: 'queued', withdrawn: attempt });
    else if (target !== null && origin !== 'internal') {
      // The caller has chosen this node, and chooses the next one.
      const message = `the node at ${target.endpoint} has stopped replying`;
      this.fail(pending, clientErrorReply('TIMEOUT', message, 'unknown'));
    }
  }

  /** The silent node has recovered before the request went elsewhere, and should not get it twice. */
  #restore(pending: ClientRequest, connection: Connection): boolean {
    const attempt = pending.state.name === 'queued' ? pending.state.withdrawn : null;
    if (attempt?.connection !== connection || attempt.epoch !== connection.epoch) return false;
    this.#enter(pending, attempt);
    return true;
  }

  /** Stops waiting for the attempt in flight. If that succeeds after all, its reply still counts. */
  resend(pending: ClientRequest, queued: RequestState = QUEUED): void {
    pending.mayHaveExecuted = true;
    this.#advance(pending, queued);
  }

  /** The write has reached the log before one that it must not overtake, and has had no effect. */
  onSkipped(pending: ClientRequest): void {
    this.order.onTurnedAway(pending);
    this.#advance(pending);
  }

  /** The write has followed one that did not succeed. Its session repeats that reply, so it needs a new number. */
  onSkippedPermanently(pending: ClientRequest): void {
    pending.mayHaveExecuted = false;
    this.#enter(pending, HELD);
    if (!this.session.renumber(pending))
      return this.fail(pending, this.#context.explainTimeout(pending));
    this.table.changeId(pending);
    this.onSkipped(pending);
  }

  /** The attempt in flight has ended with an error. */
  onErrorReply(pending: ClientRequest, connection: Connection, reply: ErrorReply): void {
    if (reply.code === 'SESSION_EXPIRED' || isReplyEvicted(reply))
      return this.#onSeqUnusable(pending, reply);
    const { op, target } = pending.spec;
    if (target !== null || !shouldResend(reply, op, isSafeToResend(pending)))
      return this.fail(pending, reply);
    if (reply.outcome === 'unknown') pending.mayHaveExecuted = true;
    pending.lastError = reply;
    if (op === 'session.open') this.session.onOpenRejected(reply);
    if (pending.isOverdue) {
      // The attempt has ended, so the error must not describe it as unanswered.
      this.#enter(pending, QUEUED);
      this.fail(pending, this.#context.explainTimeout(pending));
    } else if (skipsBackoff(pending, reply, this.#electedAtMs)) this.#advance(pending);
    else this.#backOff(pending, connection, reply);
  }

  /** Handles a session or a reply that the cluster has forgotten. Resending the same number would never help. */
  #onSeqUnusable(pending: ClientRequest, reply: ErrorReply): void {
    const isExpired = reply.code === 'SESSION_EXPIRED';
    this.#enter(pending, AWAITING_SESSION);
    if (isExpired && this.session.onExpired(pending)) return;
    if (this.session.renumber(pending)) return this.#advance(pending);
    // A publisher sends a skipped batch again, together with those behind it.
    const isSkipped = !isExpired && !pending.mayHaveExecuted && pending.isChained;
    if (isSkipped) this.succeed(pending, { ok: true, skipped: true });
    else this.fail(pending, reply);
  }

  #backOff(pending: ClientRequest, connection: Connection, { code }: ErrorReply): void {
    const { clock, random } = this.#platform;
    const delayMs = retryDelayMs(pending.attempts, random());
    const cancelTimer = clock.after(delayMs, () => this.#advance(pending));
    this.#enter(pending, { name: 'backoff', cancelTimer });
    if (code !== 'BUSY') return void this.#waitingForLeader.add(pending);
    connection.detector.onBusy(pending);
    this.order.onTurnedAway(pending);
  }

  /** Ends the backoff of the requests that are waiting for a leader. */
  onLeaderElected(): void {
    this.#electedAtMs = this.#platform.clock.now();
    for (const pending of this.#waitingForLeader) this.#advance(pending);
  }

  #onDeadline(pending: ClientRequest): void {
    const { explainTimeout } = this.#context;
    const extension = this.#findExtension(pending);
    if (extension === null) return this.fail(pending, explainTimeout(pending));
    this.table.setDeadline(pending, extension.ms);
    if (extension.reason === 'grace') pending.isOverdue = true;
    else if (extension.reason === 'outcome') {
      const { op, options } = pending.spec;
      if (pending.state.name === 'sent') this.resend(pending);
      options.onOverdue?.(new RaftmqError(op, explainTimeout(pending)));
    }
  }

  succeed(pending: ClientRequest, result: Result): void {
    if (pending.isSettled) return;
    const { options, resolve } = pending.spec;
    this.#settle(pending, { result });
    if (options.chain) options.chain.repliedAtMs = this.#platform.clock.now();
    resolve(result);
  }

  cancel(pending: ClientRequest, code: 'ABORTED' | 'CLOSED', message: string): void {
    const outcome = pending.state.name === 'sent' ? 'unknown' : 'rejected';
    this.fail(pending, clientErrorReply(code, message, outcome));
  }

  /** The outcome in `errorReply` is that of the last attempt. An unanswered earlier one makes it `unknown`. */
  fail(pending: ClientRequest, errorReply: ClientErrorReply): void {
    if (pending.isSettled) return;
    const { op, resolve } = pending.spec;
    const error = withFinalOutcome(pending, errorReply);
    this.#settle(pending, { error });
    resolve(rejectWithAsyncStack(new RaftmqError(op, error)));
  }

  #settle(pending: ClientRequest, settlement: RequestSettlement): void {
    const succeeded = 'result' in settlement;
    this.#enter(pending, SETTLED);
    this.table.remove(pending);
    this.#context.onSettled(pending, succeeded);
    this.session.remove(pending, succeeded);
    pending.cleanup?.();
    if (pending.position) this.order.onSettled(pending, pending.position, settlement);
    this.queue.scheduleFlush();
  }

  /** Changes the state, and releases what the previous one has held. */
  #enter(pending: ClientRequest, next: RequestState): void {
    const { state } = pending;
    if (state.name === 'sent') countInflight(pending, state, -1);
    else if (state.name === 'backoff') {
      state.cancelTimer();
      this.#waitingForLeader.delete(pending);
    }
    pending.state = next;
    if (next.name === 'sent') countInflight(pending, next, 1);
  }
}

/**
 * Whether to resend after an error reply. The error must be transient, and the request must either
 * have had no effect or be idempotent.
 */
function shouldResend(errorReply: ErrorReply, op: string, isIdempotent: boolean): boolean {
  const { code, outcome, limit } = errorReply;
  const { isResent = false, endsTransfer } = policyOf(code);
  if (op === 'transfer' && endsTransfer) return false;
  return (outcome === 'rejected' || isIdempotent) && limit === undefined && isResent;
}

/**
 * The number of redirects followed without backoff. The limit prevents a tight loop when two
 * nodes name each other as the leader.
 */
const REDIRECTS_MAX = 2;

/**
 * Whether the client already knows a better node for a rejected request.
 * @param electedAtMs The time at which the client last learned of a new leader.
 */
function skipsBackoff(
  { attempts, sentAtMs }: ClientRequest,
  { code, leader }: ErrorReply,
  electedAtMs: number,
): boolean {
  // The request was in flight at that time, so nothing else would end its backoff.
  if (policyOf(code).expectsElection && sentAtMs < electedAtMs) return true;
  return leader !== undefined && attempts <= REDIRECTS_MAX;
}
