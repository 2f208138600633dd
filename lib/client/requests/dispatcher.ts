import { FastRequestEncoder } from '../../protocol/client/fast-request.ts';
import {
  findOperation,
  isSessionOperation,
  takesSessionSeq,
} from '../../protocol/client/operations.ts';
import {
  type DecodedReply,
  decodeRequest,
  type ErrorReply,
  encodeRequest,
  isInvalid,
  NO_ROUTING,
  type RequestRouting,
  TIMEOUT_MS_DEFAULT,
} from '../../protocol/client/request.ts';
import { toWireArguments } from '../calls/arguments.ts';
import { describeEncodingError } from '../calls/validate.ts';
import { onAbort } from '../common/abort.ts';
import { type Closure, describeClosed } from '../common/closure.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../common/error.ts';
import { policyOf } from '../common/error-policy.ts';
import { RELAYED } from '../common/internal-options.ts';
import type { ClientSettings } from '../common/options.ts';
import {
  ABORTED_MESSAGE,
  type Arguments,
  clientError,
  isTimeout,
  NO_OPTIONS,
  type Result,
  type SubmitOptions,
  TIMEOUT_RANGE,
} from '../common/request.ts';
import { explainNewerArgument } from '../compat/newer-arguments.ts';
import { supportsChains, supportsJobWrites } from '../compat/versions.ts';
import type { Connection } from '../connections/connection.ts';
import type { NodePool } from '../connections/nodes.ts';
import type { Platform } from '../platform/platform.ts';
import { BlockedTime } from '../time/blocked-time.ts';
import { waitAtMost } from '../time/clock.ts';
import { backoffMs } from '../time/retry.ts';
import { JobContext } from './job-context.ts';
import { OwnWrites } from './own-writes.ts';
import { PendingLimits } from './pending-limits.ts';
import {
  awaitsTransfer,
  ClientRequest,
  isInDoubt,
  isSafeToResend,
  outlastsDeadline,
  type RequestSpec,
} from './pending-request.ts';
import { PendingRequests } from './pending-table.ts';
import { createDeadlineError, explainUnsent, withFinalOutcome } from './request-errors.ts';
import { needsClusterId, shouldResend } from './resend.ts';
import { SendQueue } from './send-queue.ts';
import { SessionManager } from './session.ts';

export type DispatcherContext = {
  readonly closure?: Closure | undefined;
  readonly onErrorReply: (connection: Connection, errorReply: ErrorReply) => void;
  /** Called for each request that is not internal, so that an idle client polls more often. */
  readonly wake: () => void;
  /** Called when a request succeeds that only a node with a leader could have served. */
  readonly onServed: (connection: Connection) => void;
  /** Returns the error that describes a detected outage, or null if there is none. */
  readonly outage: () => ClientErrorReply | null;
};

/** Extra time after the deadline for the node's own timeout reply to arrive. */
const DEADLINE_GRACE_MS = 250;
/** The time in which ZeroMQ writes `session.close` to the network, before a command exits. */
const QUICK_CLOSE_MS = 10;
/**
 * The number of redirects followed without backoff. The limit prevents a tight loop when two
 * nodes name each other as the leader.
 */
const REDIRECTS_MAX = 2;
/**
 * Tracks each request until it gets a reply, its deadline passes or the client is closed.
 *
 *     awaiting seq ──► queued ──► sent ──► settled
 *                        ▲          │ rejected or lost, and safe to resend
 *                        └──────────┘
 *
 * Writes get a sequence number from the session, which makes them idempotent; they wait until one
 * is available.
 */
export class Dispatcher {
  /** The operations that are named like reads, but are writes of this cluster's state machine. */
  readonly customWrites = new Set<string>();
  readonly ownWrites = new OwnWrites();
  readonly jobContext = new JobContext();
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #context: DispatcherContext;
  readonly #pending: PendingRequests;
  readonly #fastPath = new FastRequestEncoder();
  readonly queue: SendQueue;
  readonly #session: SessionManager;
  readonly #limits: PendingLimits;
  /** The numbers of pending and of successful requests, without the internal and parked ones. */
  #pendingCount = 0;
  successCount = 0;
  /**
   * The requests that are backing off because no node could serve them, with the functions
   * that cancel their timers.
   */
  readonly #waitingForLeader = new Map<ClientRequest, () => void>();
  /** The time at which the client last learned of a new leader. */
  #electedAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;
  /** Describes the last reply that could not be decoded, which is a likely cause of a timeout. */
  #decodeErrorHint = '';

  constructor(
    platform: Platform,
    settings: ClientSettings,
    nodes: NodePool,
    context: DispatcherContext,
  ) {
    const { clock, onError } = platform;
    this.#platform = platform;
    this.#pending = new PendingRequests(clock, (pending) => this.#onDeadline(pending));
    this.#settings = settings;
    this.#nodes = nodes;
    this.#context = context;
    this.#limits = new PendingLimits(settings);
    this.queue = new SendQueue(platform, nodes, {
      requestStatus: (node) => this.submit('status', {}, NO_OPTIONS, node),
      fail: (pending, reply) => this.#fail(pending, reply),
    });
    this.#session = new SessionManager(settings.session, {
      clock,
      onError,
      submit: (op, args, options) => this.submit(op, args, options),
      enqueue: (pending) => this.queue.add(pending),
      clusterId: () => nodes.cluster.clusterId,
    });
  }

  /**
   * Sends a request and resolves with its reply. With `target`, it is sent once, to that node only.
   */
  submit(
    op: string,
    callerArgs: Arguments,
    options: SubmitOptions,
    target: Connection | null = null,
  ): Promise<Result> {
    return new Promise((resolve) => {
      const { signal, chain, [RELAYED]: relayed } = options;
      const follows = chain?.lastSeq?.() ?? null;
      // If this write fails below, the next one must not follow its predecessor.
      if (chain) chain.lastSeq = () => null;
      const isBuiltIn = options.builtIn === true;
      const args = toWireArguments(op, callerArgs, isBuiltIn);
      const explicitTimeoutMs = options.timeoutMs ?? args['timeout'] ?? this.#settings.timeoutMs;
      const timeoutMs = explicitTimeoutMs ?? TIMEOUT_MS_DEFAULT;
      if (this.#isClosed) throw clientError(op, 'CLOSED', describeClosed(this.#context.closure));
      if (signal?.aborted) throw clientError(op, 'ABORTED', ABORTED_MESSAGE);
      if (!isTimeout(timeoutMs))
        throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
      const isInternal = (target !== null && !options.isUpkeep) || isSessionOperation(op);
      const origin = isInternal
        ? 'internal'
        : options.isUpkeep
          ? 'upkeep'
          : (relayed ?? 'application');
      const isLimited = origin === 'application' && relayed === undefined;
      if (isLimited) this.#limits.check(op);
      if (!isInternal) this.#context.wake();
      const isRepeatable = isInternal || options.isRepeatable === true;
      const usesSession = !isRepeatable && this.#session.covers(op, args, isBuiltIn);
      const sessionFields = usesSession ? this.#session.allocateSeq(follows) : null;
      const mustWait = usesSession && sessionFields === null;
      const id = this.#pending.nextId();
      const spec: RequestSpec = {
        op,
        isBuiltIn,
        origin,
        isLimited,
        isRelayed: relayed !== undefined,
        isRepeatable,
        customWrites: this.customWrites,
        target,
        timeoutMs,
        chain,
        waitMs: findOperation(op, true)?.canWait && isTimeout(args['wait']) ? args['wait'] : 0,
        hasExplicitTimeout: isInternal || explicitTimeoutMs !== null,
        isLinearizableRead: target === null && isLinearizableKeyRead(op, args),
        resendUntil: options.resendUntil,
        onOverdue: options.onOverdue,
        isPatient: options.isPatient,
        resolve,
      };
      const routing = sessionFields ?? (mustWait ? NO_ROUTING : this.#clusterIdFields(spec, args));
      const pending = new ClientRequest(
        id,
        spec,
        this.#encode(
          id,
          spec,
          usesSession ? this.#markJobWrite(args) : args,
          routing,
          options.encode,
        ),
        sessionFields,
      );
      this.#start(pending, args, options, mustWait);
    });
  }

  #start(
    pending: ClientRequest,
    args: Arguments,
    { signal, chain, isPart }: SubmitOptions,
    needsSeq: boolean,
  ): void {
    const { spec } = pending;
    this.#pending.add(pending, spec.timeoutMs + spec.waitMs);
    this.#updateCounts(pending, 1);
    if (signal) this.#abortOnSignal(signal, pending);
    const isOrdered = spec.origin === 'application' && !isPart;
    if (isOrdered) pending.writes = this.ownWrites.begin(spec.op, args);
    if (chain) chain.lastSeq = () => this.#findSeqToFollow(pending);
    if (needsSeq) this.#session.wait(pending);
    else if (isOrdered && spec.isLinearizableRead) this.#addAfterWrites(pending, args);
    else this.queue.add(pending);
  }

  #addAfterWrites(pending: ClientRequest, { key }: Arguments): void {
    if (this.ownWrites.isEmpty || typeof key !== 'string') return this.queue.add(pending);
    pending.isBehindWrite = true;
    this.ownWrites.after(key, () => {
      pending.isBehindWrite = false;
      if (!pending.isSettled) this.queue.add(pending);
    });
  }

  /**
   * Returns the cluster ID field for a request that would mean something else in another cluster.
   */
  #clusterIdFields({ op, isBuiltIn }: RequestSpec, args: Arguments): RequestRouting {
    const clusterId =
      needsClusterId(op, args, isBuiltIn) && !('history' in args)
        ? this.#nodes.cluster.clusterId
        : null;
    return clusterId === null ? NO_ROUTING : { history: clusterId };
  }

  #encode(
    id: number,
    { op, origin, isLimited, timeoutMs }: RequestSpec,
    args: Arguments,
    routing: RequestRouting,
    encode: SubmitOptions['encode'],
  ): Uint8Array {
    try {
      const wireTimeoutMs = timeoutMs === TIMEOUT_MS_DEFAULT ? undefined : timeoutMs;
      const fastPathFrame =
        encode?.(id, routing.history ?? null) ??
        (wireTimeoutMs === undefined ? this.#fastPath.encode(id, op, args, routing) : null);
      const frame = fastPathFrame ?? encodeRequest(id, op, args, wireTimeoutMs, routing);
      if (origin !== 'internal') this.#checkSize(op, frame.length);
      if (isLimited) this.#limits.check(op, frame.length);
      return frame;
    } catch (reason) {
      this.#session.settle(routing, false);
      if (reason instanceof RaftmqError) throw reason;
      throw clientError(op, 'BAD_REQUEST', describeEncodingError(reason));
    }
  }

  #markJobWrite(args: Arguments): Arguments {
    const isMarked = this.jobContext.isInHandler && supportsJobWrites(this.#nodes.clusterVersion);
    return isMarked ? { ...args, fromJob: true } : args;
  }

  #findSeqToFollow(pending: ClientRequest): number | null {
    const isEnabled = supportsChains(this.#nodes.clusterVersion);
    return isEnabled && this.#session.canFollow(pending)
      ? Number(pending.sessionFields?.seq)
      : null;
  }

  #checkSize(op: string, bytes: number): void {
    const { requestBytesMax } = this.#settings;
    if (bytes > requestBytesMax) {
      const message = `the request is ${bytes} bytes, which exceeds requestBytesMax (${requestBytesMax})`;
      throw clientError(op, 'TOO_LARGE', message);
    }
  }

  #abortOnSignal(signal: AbortSignal, pending: ClientRequest): void {
    pending.cleanup = onAbort(signal, () => this.#cancel(pending, 'ABORTED', ABORTED_MESSAGE));
  }

  get session(): Pick<SessionManager, 'wantsOffer' | 'acceptOffer'> {
    return this.#session;
  }

  get isBusy(): boolean {
    return this.#pendingCount > 0;
  }

  /** Returns whether a pending write of this operation may have taken effect. */
  awaitsOutcome(op: string): boolean {
    return this.#pending.all.some(
      (it) => it.spec.op === op && (it.sentOn !== null || isInDoubt(it)),
    );
  }

  get isWaitingForLeader(): boolean {
    return this.#waitingForLeader.size > 0;
  }

  /** Returns the connections that have requests in flight. */
  connectionsInUse(): Connection[] {
    return this.#pending.all.flatMap(({ sentOn }) => (sentOn?.up ? sentOn : []));
  }

  /** Returns the pending requests whose last attempt used this connection, without the internal ones. */
  lastSentOn(connection: Connection): ClientRequest[] {
    return this.#pending.all.filter(
      ({ lastSentOn, sentInEpoch, spec }) =>
        lastSentOn === connection && sentInEpoch === connection.epoch && spec.origin !== 'internal',
    );
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') {
      this.#decodeErrorHint = `; a reply from ${connection.endpoint} could not be decoded: ${decoded}`;
      return;
    }
    const { id, reply } = decoded;
    if (id === null && !reply.ok) {
      this.#decodeErrorHint = `; ${connection.endpoint} reported: ${reply.message}`;
      this.#failUnreadable(connection);
    }
    const pending = id === null ? null : this.#pending.find(id);
    // This is a late reply, or a duplicate reply to a request that was resent.
    if (pending === null) return;
    if (pending.spec.origin === 'application' && pending.spec.waitMs === 0)
      this.queue.window.onReply(pending.sentAtMs, connection.lastContactAtMs);
    if (reply.ok) {
      if (pending.quorum !== null && 'term' in reply)
        this.#confirmQuorumRead(pending, reply).catch(this.#platform.onError);
      else {
        if (needsLeader(pending)) this.#context.onServed(connection);
        this.#resolve(pending, reply);
      }
    } else if (pending.sentOn === connection) this.#onErrorReply(connection, pending, reply);
  }

  /** A node cannot name a request whose ID it could not read, so this parses them as it does. */
  #failUnreadable(connection: Connection): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn !== connection) continue;
      const request = decodeRequest(pending.frame);
      if (isInvalid(request) && request.id === null) this.#fail(pending, request.refusal);
    }
  }

  #resolve(pending: ClientRequest, result: Result): void {
    this.#remove(pending, true);
    if (pending.spec.chain) pending.spec.chain.repliedAtMs = this.#platform.clock.now();
    // A request for a specific node needs no leader, so its success says nothing about one.
    if (pending.spec.origin !== 'internal' && pending.spec.target === null) this.successCount += 1;
    pending.spec.resolve(result);
  }

  /**
   * Completes a quorum read. The leader of `term` has replied, but the result is only valid if a
   * quorum confirms that no later leader was elected.
   */
  async #confirmQuorumRead(pending: ClientRequest, { term, ...result }: Result): Promise<void> {
    const isConfirmed = await pending.quorum?.confirmsTerm(term);
    if (pending.isSettled) return;
    if (isConfirmed) this.#resolve(pending, result);
    else if (pending.attempts === 1) this.#resend(pending);
  }

  /** Resends or fails the requests sent in `epoch`, whose replies can no longer arrive. */
  onLost(connection: Connection, epoch: number): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn !== connection || pending.sentInEpoch !== epoch) continue;
      if (isSafeToResend(pending)) this.#resend(pending);
      else {
        const message = `the connection to ${connection.endpoint} was lost before the reply arrived`;
        this.#fail(pending, clientErrorReply('CONNECTION_LOST', message, 'unknown'));
      }
    }
  }

  /** Moves queued requests, and in-flight requests that are safe to resend, to another node. */
  onUnresponsive(connection: Connection): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn !== connection) continue;
      pending.isWithdrawn = isSafeToResend(pending);
      if (pending.isWithdrawn) this.#resend(pending);
      else if (pending.spec.target !== null && pending.spec.origin !== 'internal') {
        // The caller has chosen this node, and chooses the next one.
        const message = `the node at ${connection.endpoint} has stopped replying`;
        this.#fail(pending, clientErrorReply('TIMEOUT', message, 'unknown'));
      }
    }
    this.queue.scheduleFlush();
  }

  /** Retries the requests that are waiting for a leader, without the rest of their backoff. */
  onLeaderElected(): void {
    this.#electedAtMs = this.#platform.clock.now();
    for (const [pending, cancelTimer] of this.#waitingForLeader) {
      cancelTimer();
      this.queue.add(pending);
    }
    this.#waitingForLeader.clear();
  }

  /** Resends the requests that `connection` may be holding for a former leader, where it is safe. */
  resendStalled(connection: Connection): void {
    for (const pending of this.#pending.all) {
      // A snapshot or a defragmentation needs no leader, and can take long.
      const { op } = pending.spec;
      const isStalled = pending.sentOn === connection && op !== 'snapshot' && op !== 'defrag';
      if (isStalled && isSafeToResend(pending)) this.#resend(pending);
    }
  }

  /**
   * Fails requests early when the cluster has lost its quorum. Requests with an explicit timeout
   * keep waiting, as do those that may have taken effect.
   */
  onOutage(errorReply: ClientErrorReply): void {
    for (const pending of this.#pending.all) {
      const isOutcomeUnknown = pending.sentOn !== null || isInDoubt(pending);
      if (!pending.spec.hasExplicitTimeout && !isOutcomeUnknown) this.#fail(pending, errorReply);
    }
  }

  /** Rejects all pending and future requests, and then closes the session. */
  close(): Promise<void> {
    const message = describeClosed(
      this.#context.closure,
      'the client was closed before the reply arrived',
    );
    for (const pending of this.#pending.all) this.#cancel(pending, 'CLOSED', message);
    const sessionClosed = this.#session.close(this.#nodes.choose() !== null);
    this.#isClosed = true;
    if (this.#settings.closesQuickly) this.queue.flushNow();
    const { clock } = this.#platform;
    const closed = this.#settings.closesQuickly
      ? waitAtMost(clock, QUICK_CLOSE_MS, sessionClosed)
      : sessionClosed;
    return closed.finally(() => this.#pending.close());
  }

  /**
   * Resends a request, to another node if possible. A late reply to the earlier attempt still
   * counts.
   */
  #resend(pending: ClientRequest): void {
    pending.sentOn?.release(pending);
    pending.mayHaveExecuted = true;
    this.queue.add(pending);
  }

  #onErrorReply(connection: Connection, pending: ClientRequest, errorReply: ErrorReply): void {
    this.#context.onErrorReply(connection, errorReply);
    if (errorReply.code === 'SESSION_EXPIRED' && this.#session.renumber(pending)) return;
    const { op, target } = pending.spec;
    if (target !== null || !shouldResend(errorReply, op, isSafeToResend(pending))) {
      return this.#fail(pending, errorReply);
    }
    if (errorReply.outcome === 'unknown') pending.mayHaveExecuted = true;
    pending.lastError = errorReply;
    if (op === 'session.open') this.#session.onOpenRejected(errorReply);
    pending.sentOn?.release(pending);
    if (pending.isOverdue) return this.#fail(pending, this.#deadlineError(pending));
    if (this.#skipsBackoff(pending, errorReply)) return this.queue.add(pending);
    const retry = (): void => {
      this.#waitingForLeader.delete(pending);
      if (!pending.isSettled) this.queue.add(pending);
    };
    const { clock, random } = this.#platform;
    const cancelTimer = clock.after(backoffMs(pending.attempts, random()), retry);
    if (errorReply.code === 'BUSY') connection.detector.onBusy(pending);
    else this.#waitingForLeader.set(pending, cancelTimer);
  }

  /** Whether the client already knows a better node for a rejected request. */
  #skipsBackoff({ attempts, sentAtMs }: ClientRequest, { code, leader }: ErrorReply): boolean {
    // The request was in flight during `onLeaderElected`, so nothing else would end its backoff.
    if (policyOf(code).expectsElection && sentAtMs < this.#electedAtMs) return true;
    return leader !== undefined && attempts <= REDIRECTS_MAX;
  }

  #onDeadline(pending: ClientRequest): void {
    const { chain, timeoutMs } = pending.spec;
    const leftMs = chain?.repliedAtMs && chain.repliedAtMs + timeoutMs - this.#platform.clock.now();
    if (leftMs && leftMs > 0) return this.#pending.setDeadline(pending, leftMs);
    if (outlastsDeadline(pending)) {
      this.#pending.setDeadline(pending, pending.spec.timeoutMs);
      if (pending.sentOn !== null) this.#resend(pending);
      pending.spec.onOverdue?.(new RaftmqError(pending.spec.op, this.#deadlineError(pending)));
    } else if (pending.sentOn === null) this.#fail(pending, this.#deadlineError(pending));
    else if (awaitsTransfer(pending, this.#platform.clock.now()))
      this.#pending.setDeadline(pending, this.#settings.silenceMs);
    else if (pending.isOverdue) {
      const hint = this.#decodeErrorHint || describeCongestion(pending.sentOn);
      const message = `no reply within ${pending.spec.timeoutMs} ms${hint}`;
      this.#fail(pending, clientErrorReply('TIMEOUT', message, 'unknown'));
    } else {
      // Wait a little longer for the node's reply, which may give a definite outcome.
      pending.isOverdue = true;
      this.#pending.setDeadline(pending, DEADLINE_GRACE_MS);
    }
  }

  #deadlineError(pending: ClientRequest): ClientErrorReply {
    const explain = (): ClientErrorReply =>
      explainUnsent(pending, this.#nodes, this.#session.isOpening);
    return createDeadlineError(pending, explain, this.#context.outage(), this.#decodeErrorHint);
  }

  #cancel(pending: ClientRequest, code: 'ABORTED' | 'CLOSED', message: string): void {
    const outcome = pending.sentOn === null ? 'rejected' : 'unknown';
    this.#fail(pending, clientErrorReply(code, message, outcome));
  }

  #fail(pending: ClientRequest, errorReply: ClientErrorReply): void {
    this.#remove(pending, false);
    const { op, resolve } = pending.spec;
    const reply = withFinalOutcome(pending, explainNewerArgument(op, errorReply));
    resolve(rejectWithAsyncStack(new RaftmqError(op, reply)));
  }

  #updateCounts({ spec, bytes }: ClientRequest, delta: 1 | -1): void {
    if (spec.origin !== 'internal' && spec.waitMs === 0) {
      if (!this.isBusy) BlockedTime.of(this.#platform.clock).measure(this);
      this.#pendingCount += delta;
    }
    if (spec.isLimited) this.#limits.update(bytes, delta);
  }

  #remove(pending: ClientRequest, succeeded: boolean): void {
    pending.isSettled = true;
    pending.sentOn?.release(pending);
    this.#pending.remove(pending);
    this.#updateCounts(pending, -1);
    this.#session.remove(pending, succeeded);
    if (pending.lastError !== null) this.#waitingForLeader.delete(pending);
    pending.cleanup?.();
    this.ownWrites.end(pending.writes);
    this.queue.scheduleFlush();
  }
}

function describeCongestion({ detector, endpoint }: Connection): string {
  if (!detector.isCongested) return '';
  return (
    `; the node at ${endpoint} is running, but the link to it is too slow for the data in transit, ` +
    'or broke during the transfer. Retry, transfer less at once, or raise the timeout'
  );
}

/** Whether the request is a linearizable `get` or `range`. */
function isLinearizableKeyRead(op: string, { read }: Arguments): boolean {
  const isLinearizable = read === undefined || read === 'linearizable';
  return isLinearizable && findOperation(op, true)?.prefersQuorum === true;
}

/** Whether the request is a write or a linearizable read. */
function needsLeader({ spec, sessionFields }: ClientRequest): boolean {
  return (
    sessionFields !== null || spec.isLinearizableRead || takesSessionSeq(spec.op, spec.isBuiltIn)
  );
}

/**
 * Rejects with an error that was created in a socket callback. After two microtasks the caller is
 * awaiting the promise, so V8 can include the caller in the async stack trace.
 */
async function rejectWithAsyncStack(error: RaftmqError): Promise<never> {
  await null;
  await null;
  Error.captureStackTrace(error);
  throw error;
}
