import { setTimeout as pause } from 'node:timers/promises';
import { FastRequestEncoder } from '../protocol/client/fast-request.ts';
import { takesSessionSeq } from '../protocol/client/operations.ts';
import {
  type DecodedReply,
  decodeRequest,
  type ErrorReply,
  encodeRequest,
  NO_ROUTING,
  type RequestRouting,
  TIMEOUT_MS_DEFAULT,
} from '../protocol/client/request.ts';
import { onAbort } from './abort.ts';
import { toWireArguments } from './arguments.ts';
import { type Connection, RECONNECT_MS } from './connection.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from './error.ts';
import type { NodePool } from './nodes.ts';
import type { ClientSettings } from './options.ts';
import { PendingLimits } from './pending-limits.ts';
import {
  ClientRequest,
  createDeadlineError,
  isInDoubt,
  isSafeToResend,
  type RequestSpec,
  withFinalOutcome,
} from './pending-request.ts';
import { PendingRequests } from './pending-table.ts';
import { QuorumReadPlanner } from './quorum-read.ts';
import {
  type Arguments,
  clientError,
  isTimeout,
  NO_OPTIONS,
  type Result,
  type SubmitOptions,
  TIMEOUT_RANGE,
} from './request.ts';
import { backoffMs, needsClusterId, shouldRetry } from './retry.ts';
import { SendWindow } from './send-window.ts';
import { SessionManager } from './session.ts';
import { describeEncodingError } from './validate.ts';
import { warn } from './warning.ts';

export type DispatcherContext = {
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
/**
 * A request for a specific node fails on a disconnect, because another process may listen there
 * next.
 */
const NODE_DISCONNECTED = clientErrorReply('UNREACHABLE', 'the connection to the node was lost');
const SESSION_OPERATIONS: ReadonlySet<string> = new Set([
  'session.open',
  'session.keep',
  'session.close',
]);
const ABORTED_MESSAGE = 'the request was aborted by its signal';
/**
 * The number of redirects followed without backoff. The limit prevents a tight loop when two
 * nodes name each other as the leader.
 */
const REDIRECTS_MAX = 2;
/** The maximum number of event loop iterations that a flush waits for pending disconnect events. */
const YIELDS_MAX = 3;
/**
 * The queue is flushed early at this length, so that the node can start work while the caller is
 * still creating requests. Smaller batches cost the node more than the overlap gains.
 */
const EAGER_FLUSH_SIZE = 512;
/**
 * The largest batch of reads for which the client checks the quorum itself. For larger batches, the
 * leader's own check is cheaper.
 */
const QUORUM_READ_BATCH_MAX = 4;
/** The delay before retrying a message that ZeroMQ did not accept. */
const SEND_RETRY_MS = 5;

/**
 * Tracks each request until it gets a reply, its deadline passes or the client is closed.
 *
 *     awaiting seq ──► queued ──► sent ──► settled
 *                        ▲          │ rejected or lost, and safe to resend
 *                        └──────────┘
 *
 * Writes get a sequence number from the session, which makes them idempotent; they wait until one
 * is available. The queue is flushed on the next event loop iteration, to the best node at that
 * time.
 */
export class Dispatcher {
  /** The operations that are named like reads, but are writes of this cluster's state machine. */
  readonly customWrites = new Set<string>();
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #context: DispatcherContext;
  readonly #pending = new PendingRequests((pending) => this.#onDeadline(pending));
  readonly #fastPath = new FastRequestEncoder();
  readonly #quorumReads: QuorumReadPlanner;
  #queue: ClientRequest[] = [];
  #isFlushScheduled = false;
  #isSending = false;
  #flushedAtMs = Number.NEGATIVE_INFINITY;
  readonly #session: SessionManager;
  readonly #limits: PendingLimits;
  readonly window = new SendWindow();
  /** The numbers of pending and of successful requests, without the internal ones. */
  #pendingCount = 0;
  successCount = 0;
  /** The requests that are backing off because no node could serve them, with their timers. */
  readonly #waitingForLeader = new Map<ClientRequest, NodeJS.Timeout>();
  #isClosed = false;
  /** Describes the last reply that could not be decoded, which is a likely cause of a timeout. */
  #decodeErrorHint = '';

  constructor(settings: ClientSettings, nodes: NodePool, context: DispatcherContext) {
    this.#settings = settings;
    this.#nodes = nodes;
    this.#context = context;
    this.#limits = new PendingLimits(settings);
    this.#quorumReads = new QuorumReadPlanner(nodes, (node) =>
      this.submit('status', {}, NO_OPTIONS, node),
    );
    this.#session = new SessionManager(settings.session, {
      submit: (op, args, options) => this.submit(op, args, options),
      enqueue: (pending) => this.#enqueue(pending),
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
      const { signal } = options;
      const isBuiltIn = options.builtIn === true;
      const args = toWireArguments(op, callerArgs, isBuiltIn);
      const explicitTimeoutMs = options.timeoutMs ?? args['timeout'] ?? this.#settings.timeoutMs;
      const timeoutMs = explicitTimeoutMs ?? TIMEOUT_MS_DEFAULT;
      if (this.#isClosed) throw clientError(op, 'CLOSED', 'the client is closed');
      if (signal?.aborted) throw clientError(op, 'ABORTED', ABORTED_MESSAGE);
      if (!isTimeout(timeoutMs))
        throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
      const isInternal = target !== null || SESSION_OPERATIONS.has(op);
      const origin = isInternal ? 'internal' : options.isUpkeep ? 'upkeep' : 'application';
      if (origin === 'application') this.#limits.check(op);
      if (!isInternal) this.#context.wake();
      const isRepeatable = isInternal || options.isRepeatable === true;
      const usesSession = !isRepeatable && this.#session.covers(op, args, isBuiltIn);
      const sessionFields = usesSession ? this.#session.allocateSeq() : null;
      const mustWait = usesSession && sessionFields === null;
      const id = this.#pending.nextId();
      const spec: RequestSpec = {
        op,
        isBuiltIn,
        origin,
        isRepeatable,
        customWrites: this.customWrites,
        target,
        timeoutMs,
        hasExplicitTimeout: isInternal || explicitTimeoutMs !== null,
        isLinearizableRead: target === null && isLinearizableKeyRead(op, args),
        resolve,
      };
      const routing = sessionFields ?? (mustWait ? NO_ROUTING : this.#clusterIdFields(spec, args));
      const pending = new ClientRequest(
        id,
        spec,
        this.#encode(id, spec, args, routing),
        sessionFields,
      );
      this.#pending.add(pending, timeoutMs);
      this.#updateCounts(pending, 1);
      if (signal) this.#abortOnSignal(signal, pending);
      if (mustWait) this.#session.wait(pending);
      else this.#enqueue(pending);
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
    { op, origin, timeoutMs }: RequestSpec,
    args: Arguments,
    routing: RequestRouting,
  ): Uint8Array {
    try {
      const wireTimeoutMs = timeoutMs === TIMEOUT_MS_DEFAULT ? undefined : timeoutMs;
      const fastPathFrame =
        wireTimeoutMs === undefined ? this.#fastPath.encode(id, op, args, routing) : null;
      const frame = fastPathFrame ?? encodeRequest(id, op, args, wireTimeoutMs, routing);
      if (origin !== 'internal') this.#checkSize(op, frame.length);
      if (origin === 'application') this.#limits.check(op, frame.length);
      return frame;
    } catch (reason) {
      this.#session.settle(routing, false);
      if (reason instanceof RaftmqError) throw reason;
      throw clientError(op, 'BAD_REQUEST', describeEncodingError(reason));
    }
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

  get isBusy(): boolean {
    return this.#pendingCount > 0;
  }

  get isWaitingForLeader(): boolean {
    return this.#waitingForLeader.size > 0;
  }

  /** Returns the connections that have requests in flight. */
  connectionsInUse(): Connection[] {
    return this.#pending.all.flatMap(({ sentOn }) => (sentOn?.up ? sentOn : []));
  }

  /**
   * Schedules a flush of the queue. Call it whenever queued requests may be able to proceed or
   * fail.
   */
  scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#queue.length === 0) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.#flush().catch(warn));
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
    if (pending.spec.origin === 'application')
      this.window.onReply(pending.sentAtMs, connection.lastContactAtMs);
    if (reply.ok) {
      if (pending.quorum !== null && 'term' in reply)
        this.#confirmQuorumRead(pending, reply).catch(warn);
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
      if ('refusal' in request && request.id === null) this.#fail(pending, request.refusal);
    }
  }

  #resolve(pending: ClientRequest, result: Result): void {
    this.#remove(pending, true);
    if (pending.spec.origin !== 'internal') this.successCount += 1;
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
      if (pending.sentOn === connection && isSafeToResend(pending)) this.#resend(pending);
    }
    this.scheduleFlush();
  }

  /** Retries the requests that are waiting for a leader, without the rest of their backoff. */
  onLeaderElected(): void {
    for (const [pending, timer] of this.#waitingForLeader) {
      clearTimeout(timer);
      this.#enqueue(pending);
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
    const message = 'the client was closed before the reply arrived';
    for (const pending of this.#pending.all) this.#cancel(pending, 'CLOSED', message);
    const sessionClosed = this.#session.close(this.#nodes.choose() !== null);
    this.#isClosed = true;
    return sessionClosed.finally(() => this.#pending.close());
  }

  #enqueue(pending: ClientRequest): void {
    const { target } = pending.spec;
    if (target !== null) this.#sendToTarget(pending, target).catch(warn);
    else {
      this.#queue.push(pending);
      const isBatchFull = this.#queue.length % EAGER_FLUSH_SIZE === 0;
      // Do not flush during a send: if that send fails, this batch would overtake it.
      if (isBatchFull && !this.#isSending && this.#hasFlushedRecently)
        this.#sendBatch().catch(warn);
      this.scheduleFlush();
    }
  }

  /** Sends a request to a specific node immediately, bypassing the queue. */
  async #sendToTarget(pending: ClientRequest, connection: Connection): Promise<void> {
    const { epoch } = connection;
    while (connection.up && connection.epoch === epoch && !pending.isSettled) {
      if (await connection.send([pending])) return;
      await pause(SEND_RETRY_MS);
    }
    if (!pending.isSettled) this.#fail(pending, NODE_DISCONNECTED);
  }

  async #flush(): Promise<void> {
    // If the process was paused or blocked, a disconnect event may be waiting. Yield so that it is
    // handled before anything is sent on that connection.
    for (let yields = 0; yields < YIELDS_MAX && !this.#hasFlushedRecently; yields += 1) {
      this.#flushedAtMs = performance.now();
      await yieldToEventLoop();
    }
    this.#flushedAtMs = performance.now();
    let isSent = true;
    while (isSent && this.#queue.length > 0) isSent = await this.#sendBatch();
    this.#isFlushScheduled = false;
  }

  get #hasFlushedRecently(): boolean {
    return performance.now() - this.#flushedAtMs < RECONNECT_MS / 2;
  }

  /** Sends one message of queued requests. Returns false if no node can accept it now. */
  async #sendBatch(): Promise<boolean> {
    const connection = this.#nodes.choose();
    if (connection === null) {
      this.#onNoNodeAvailable();
      return false;
    }
    const capacity = this.window.capacity(connection.inflightCount, performance.now());
    const batch = connection.dequeueBatch(this.#queue, capacity);
    if (batch.length === 0) return false;
    this.#isSending = true;
    const quorum = isQuorumReadBatch(batch) ? this.#quorumReads.selectQuorum(connection) : null;
    const sent = connection.send(batch, quorum);
    this.window.onSent(connection.inflightCount);
    if (quorum !== null) for (const pending of batch) pending.quorum = quorum;
    quorum?.start();
    const isSent = await sent;
    this.#isSending = false;
    if (isSent) return true;
    this.#queue.unshift(...batch);
    setTimeout(() => this.scheduleFlush(), SEND_RETRY_MS);
    return false;
  }

  /**
   * Leaves requests in the queue, unless a fatal error means that no node will become available.
   */
  #onNoNodeAvailable(): void {
    const { fatalError } = this.#nodes;
    const queued = this.#queue.filter(({ isSettled }) => !isSettled);
    this.#queue = fatalError === null ? queued : [];
    if (fatalError !== null) for (const pending of queued) this.#fail(pending, fatalError);
  }

  /**
   * Resends a request, to another node if possible. A late reply to the earlier attempt still
   * counts.
   */
  #resend(pending: ClientRequest): void {
    pending.sentOn?.release(pending);
    pending.mayHaveExecuted = true;
    this.#enqueue(pending);
  }

  #onErrorReply(connection: Connection, pending: ClientRequest, errorReply: ErrorReply): void {
    this.#context.onErrorReply(connection, errorReply);
    if (errorReply.code === 'SESSION_EXPIRED' && this.#session.renumber(pending)) return;
    const { op, target } = pending.spec;
    if (target !== null || !shouldRetry(errorReply, op, isSafeToResend(pending))) {
      return this.#fail(pending, errorReply);
    }
    if (errorReply.outcome === 'unknown') pending.mayHaveExecuted = true;
    pending.lastError = errorReply;
    if (op === 'session.open') this.#session.onOpenRejected(errorReply);
    pending.sentOn?.release(pending);
    if (pending.isOverdue) return this.#fail(pending, this.#deadlineError(pending));
    if (errorReply.leader && pending.attempts <= REDIRECTS_MAX) return this.#enqueue(pending);
    const retry = (): void => {
      this.#waitingForLeader.delete(pending);
      if (!pending.isSettled) this.#enqueue(pending);
    };
    const timer = setTimeout(retry, backoffMs(pending.attempts, Math.random())).unref();
    if (errorReply.code !== 'BUSY') this.#waitingForLeader.set(pending, timer);
  }

  #onDeadline(pending: ClientRequest): void {
    if (pending.sentOn === null) this.#fail(pending, this.#deadlineError(pending));
    else if (pending.isOverdue) {
      const message = `no reply within ${pending.spec.timeoutMs} ms${this.#decodeErrorHint}`;
      this.#fail(pending, clientErrorReply('TIMEOUT', message, 'unknown'));
    } else {
      // Wait a little longer for the node's reply, which may give a definite outcome.
      pending.isOverdue = true;
      this.#pending.setDeadline(pending, DEADLINE_GRACE_MS);
    }
  }

  #deadlineError(pending: ClientRequest): ClientErrorReply {
    const describeUnreachable = (): string | null =>
      this.#isBacklogged(pending) ? null : this.#nodes.describeUnreachable();
    const outage = this.#context.outage();
    return createDeadlineError(pending, describeUnreachable, outage, this.#decodeErrorHint);
  }

  /** Whether a request that was never sent has only waited for its turn. */
  #isBacklogged({ spec, sessionFields }: ClientRequest): boolean {
    const needsSession = sessionFields === null && takesSessionSeq(spec.op, spec.isBuiltIn);
    if (needsSession && !spec.isRepeatable && this.#session.isOpening) return false;
    return this.#nodes.hasReplied(spec.timeoutMs);
  }

  #cancel(pending: ClientRequest, code: 'ABORTED' | 'CLOSED', message: string): void {
    const outcome = pending.sentOn === null ? 'rejected' : 'unknown';
    this.#fail(pending, clientErrorReply(code, message, outcome));
  }

  #fail(pending: ClientRequest, errorReply: ClientErrorReply): void {
    this.#remove(pending, false);
    const { op, resolve } = pending.spec;
    resolve(rejectWithAsyncStack(new RaftmqError(op, withFinalOutcome(pending, errorReply))));
  }

  #updateCounts({ spec, bytes }: ClientRequest, delta: 1 | -1): void {
    if (spec.origin !== 'internal') this.#pendingCount += delta;
    if (spec.origin === 'application') this.#limits.update(bytes, delta);
  }

  #remove(pending: ClientRequest, succeeded: boolean): void {
    pending.isSettled = true;
    pending.sentOn?.release(pending);
    this.#pending.remove(pending);
    this.#updateCounts(pending, -1);
    this.#session.remove(pending, succeeded);
    if (pending.lastError !== null) this.#waitingForLeader.delete(pending);
    pending.cleanup?.();
    this.scheduleFlush();
  }
}

/** Whether the request is a linearizable `get` or `range`. */
function isLinearizableKeyRead(op: string, { read }: Arguments): boolean {
  return (op === 'get' || op === 'range') && (read === undefined || read === 'linearizable');
}

/** Whether the request is a write or a linearizable read. */
function needsLeader({ spec, sessionFields }: ClientRequest): boolean {
  return (
    sessionFields !== null || spec.isLinearizableRead || takesSessionSeq(spec.op, spec.isBuiltIn)
  );
}

function isQuorumReadBatch(batch: readonly ClientRequest[]): boolean {
  const isEligible = ({ spec, attempts }: ClientRequest): boolean =>
    spec.isLinearizableRead && attempts === 0;
  return batch.length <= QUORUM_READ_BATCH_MAX && batch.every(isEligible);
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

function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
