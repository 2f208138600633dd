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
import { type ClientErrorReply, clientErrorReply, RaftmqError } from './error.ts';
import type { NodePool } from './nodes.ts';
import type { ClientSettings } from './options.ts';
import {
  createDeadlineError,
  isInDoubt,
  isSafeToResend,
  PendingRequest,
  type RequestSpec,
  withFinalOutcome,
} from './pending-request.ts';
import { PendingRequests } from './pending-table.ts';
import { QuorumReads } from './quorum-read.ts';
import {
  type Arguments,
  clientError,
  isTimeout,
  NO_OPTIONS,
  type RequestOptions,
  type Result,
  TIMEOUT_RANGE,
} from './request.ts';
import { backoffMs, needsClusterId, shouldRetry } from './retry.ts';
import { ClientSession } from './session.ts';
import { warn } from './warning.ts';

export type DispatcherContext = {
  readonly onErrorReply: (connection: Connection, errorReply: ErrorReply) => void;
  readonly wake: () => void;
  /** What is known to be wrong with the cluster, or null. */
  readonly outage: () => ClientErrorReply | null;
};

/** A node answers within the time it was given; its answer may take so much longer to get here. */
const GRACE_MS = 250;
/** What is asked of one node only is not asked of whoever is there later. */
const NODE_DISCONNECTED = clientErrorReply('UNREACHABLE', 'the connection to the node was lost');
const ABORTED_MESSAGE = 'its signal was aborted';
/** Redirections that are followed at once; nodes that keep naming each other are asked slowly. */
const REDIRECTS_MAX = 2;
/** Trips round a slow event loop after which requests leave without news of the connection. */
const YIELDS_MAX = 3;
/**
 * So many leave at once, and nodes work on them while others are still being made. With fewer in a message they have
 * more to do for each than that gains.
 */
const EAGER_FLUSH_SIZE = 512;
/** Reads that leave together for which the client asks a quorum. With more the leader has less to do if it does. */
const QUORUM_READ_BATCH_MAX = 4;
/** When to try again what ZeroMQ did not take. */
const SEND_RETRY_MS = 5;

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
export class Dispatcher {
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #context: DispatcherContext;
  readonly #pending = new PendingRequests((pending) => this.#onDeadline(pending));
  readonly #fastPath = new FastRequestEncoder();
  readonly #quorumReads: QuorumReads;
  #queue: PendingRequest[] = [];
  #isFlushScheduled = false;
  #isSending = false;
  #flushedAtMs = Number.NEGATIVE_INFINITY;
  readonly #session: ClientSession;
  /** How many of them callers have asked for, and the bytes of these: what is limited. */
  #pendingCount = 0;
  #pendingBytes = 0;
  #isClosed = false;
  /** Why the latest unreadable reply could not be read: the likely cause of a timeout. */
  #decodeErrorHint = '';

  constructor(settings: ClientSettings, nodes: NodePool, context: DispatcherContext) {
    this.#settings = settings;
    this.#nodes = nodes;
    this.#context = context;
    this.#quorumReads = new QuorumReads(nodes, (node) =>
      this.submit('status', {}, NO_OPTIONS, node),
    );
    this.#session = new ClientSession(settings.session, {
      submit: (op, args, options) => this.submit(op, args, options),
      enqueue: (pending) => this.#enqueue(pending),
      clusterId: () => nodes.cluster.clusterId,
    });
  }

  /** Sends a request and settles with its reply. With `only` that node is asked, and once. */
  submit(
    op: string,
    args: Arguments,
    options: RequestOptions,
    target: Connection | null = null,
  ): Promise<Result> {
    return new Promise((resolve) => {
      const { signal } = options;
      const explicitTimeoutMs = options.timeoutMs ?? args['timeout'] ?? this.#settings.timeoutMs;
      const timeoutMs = explicitTimeoutMs ?? TIMEOUT_MS_DEFAULT;
      if (this.#isClosed) throw clientError(op, 'CLOSED', 'the client is closed');
      if (signal?.aborted) throw clientError(op, 'ABORTED', ABORTED_MESSAGE);
      if (!isTimeout(timeoutMs))
        throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
      const isInternal = target !== null || op.startsWith('session.');
      if (!isInternal) this.#admit(op);
      const hasExplicitTimeout = isInternal || explicitTimeoutMs !== null;
      const usesSession = target === null && this.#session.covers(op, args);
      const sessionFields = usesSession ? this.#session.allocateSeq() : null;
      const mustWait = usesSession && sessionFields === null;
      const id = this.#pending.nextId();
      const isLinearizableRead = target === null && isLinearizableKeyRead(op, args);
      const asked = {
        op,
        isInternal,
        target,
        timeoutMs,
        hasExplicitTimeout,
        isLinearizableRead,
        resolve,
      };
      const extraFields =
        sessionFields ?? (mustWait ? NO_ROUTING : this.#clusterIdFields(op, args));
      const pending = new PendingRequest(
        id,
        asked,
        this.#encode(id, asked, args, extraFields),
        sessionFields,
      );
      this.#pending.add(pending, timeoutMs);
      this.#updateCounts(pending, 1);
      if (signal) this.#abortOnSignal(signal, pending);
      if (mustWait) this.#session.wait(pending);
      else this.#enqueue(pending);
    });
  }

  #admit(op: string): void {
    const { pendingMax } = this.#settings;
    if (this.#pendingCount >= pendingMax) {
      const message = `${pendingMax} requests are unanswered, which is pendingMax: await some first`;
      throw clientError(op, 'TOO_MANY_PENDING', message);
    }
    this.#context.wake();
  }

  /** The history that a request is meant for, if another would take it otherwise. */
  #clusterIdFields(op: string, args: Arguments): RequestRouting {
    const clusterId =
      needsClusterId(op, args) && !('history' in args) ? this.#nodes.cluster.clusterId : null;
    return clusterId === null ? NO_ROUTING : { history: clusterId };
  }

  #encode(
    id: number,
    { op, isInternal, timeoutMs }: RequestSpec,
    args: Arguments,
    sessionFields: RequestRouting,
  ): Uint8Array {
    try {
      const wireTimeoutMs = timeoutMs === TIMEOUT_MS_DEFAULT ? undefined : timeoutMs;
      const wireArgs = args['id'] === undefined ? args : renameIdToNode(args);
      const fastPathFrame =
        wireTimeoutMs === undefined ? this.#fastPath.encode(id, op, args, sessionFields) : null;
      const frame = fastPathFrame ?? encodeRequest(id, op, wireArgs, wireTimeoutMs, sessionFields);
      if (!isInternal) this.#checkSize(op, frame.length);
      return frame;
    } catch (reason) {
      this.#session.settle(sessionFields, false);
      if (reason instanceof RaftmqError) throw reason;
      const message = `the arguments cannot be written as msgpack: ${(reason as Error).message}`;
      throw clientError(op, 'BAD_REQUEST', message);
    }
  }

  #checkSize(op: string, bytes: number): void {
    const { pendingBytesMax, requestBytesMax } = this.#settings;
    if (bytes > requestBytesMax) {
      const message = `a request of ${bytes} bytes is over requestBytesMax, ${requestBytesMax}`;
      throw clientError(op, 'TOO_LARGE', message);
    }
    if (this.#pendingBytes + bytes > pendingBytesMax && this.#pendingCount > 0) {
      const message = `unanswered requests would hold more than pendingBytesMax, ${pendingBytesMax} bytes: await some first`;
      throw clientError(op, 'TOO_MANY_PENDING', message);
    }
  }

  #abortOnSignal(signal: AbortSignal, pending: PendingRequest): void {
    const abort = (): void => this.#cancel(pending, 'ABORTED', ABORTED_MESSAGE);
    signal.addEventListener('abort', abort, { once: true });
    pending.cleanup = () => signal.removeEventListener('abort', abort);
  }

  get isBusy(): boolean {
    return this.#pendingCount > 0;
  }

  /** The nodes that have been sent what is not answered yet. */
  connectionsInUse(): Connection[] {
    return this.#pending.all.flatMap(({ sentOn }) => (sentOn?.up ? sentOn : []));
  }

  /** What waits may go, or will never go: a node takes requests again, or more is known of them. */
  scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#queue.length === 0) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.#flush().catch(warn));
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') {
      this.#decodeErrorHint = `; a reply from ${connection.endpoint} could not be read: ${decoded}`;
      return;
    }
    const { id, reply } = decoded;
    if (id === null && !reply.ok) {
      this.#decodeErrorHint = `; ${connection.endpoint} says: ${reply.message}`;
    }
    const pending = id === null ? null : this.#pending.find(id);
    // none: the second reply to a read that was also asked elsewhere, or one that came too late
    if (pending === null) return;
    if (reply.ok) {
      if (pending.quorum !== null && 'term' in reply)
        this.#confirmQuorumRead(pending, reply).catch(warn);
      else this.#resolve(pending, reply);
    } else if (pending.sentOn === connection) this.#onErrorReply(connection, pending, reply);
  }

  #resolve(pending: PendingRequest, result: Result): void {
    this.#remove(pending, true);
    pending.spec.resolve(result);
  }

  /** Whoever led in that term has answered, but another one may have been elected before. */
  async #confirmQuorumRead(pending: PendingRequest, { term, ...result }: Result): Promise<void> {
    const isConfirmed = await pending.quorum?.confirmsTerm(term);
    if (pending.isSettled) return;
    if (isConfirmed) this.#resolve(pending, result);
    else if (pending.attempts === 1) this.#resend(pending);
  }

  /** What was sent in that life of the connection will not be answered any more. */
  onLost(connection: Connection, epoch: number): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn !== connection || pending.sentInEpoch !== epoch) continue;
      if (isSafeToResend(pending)) this.#resend(pending);
      else {
        const message = `the connection to ${connection.endpoint} was lost before the reply came`;
        this.#fail(pending, clientErrorReply('CONNECTION_LOST', message, 'unknown'));
      }
    }
  }

  /** A node stays silent: what it was not sent, and what may be repeated, is asked of another one. */
  onUnresponsive(connection: Connection): void {
    for (const pending of this.#pending.all) {
      if (pending.sentOn === connection && isSafeToResend(pending)) this.#resend(pending);
    }
    this.scheduleFlush();
  }

  /** There is no majority, and will be none soon: whoever has named no deadline is told at once. */
  onOutage(errorReply: ClientErrorReply): void {
    for (const pending of this.#pending.all) {
      const isUnknown = pending.sentOn !== null || isInDoubt(pending);
      if (!pending.spec.hasExplicitTimeout && !isUnknown) this.#fail(pending, errorReply);
    }
  }

  /** Rejects everything that is pending, and whatever is submitted later; then ends the session. */
  close(): Promise<void> {
    const message = 'the client was closed before the reply came';
    for (const pending of this.#pending.all) this.#cancel(pending, 'CLOSED', message);
    const sessionClosed = this.#session.close(this.#nodes.choose() !== null);
    this.#isClosed = true;
    return sessionClosed.finally(() => this.#pending.close());
  }

  #enqueue(pending: PendingRequest): void {
    const { target } = pending.spec;
    if (target !== null) this.#sendToTarget(pending, target).catch(warn);
    else {
      this.#queue.push(pending);
      const isBatchFull = this.#queue.length % EAGER_FLUSH_SIZE === 0;
      // the next ones must not overtake some that ZeroMQ does not take
      if (isBatchFull && !this.#isSending && this.#hasFlushedRecently)
        this.#sendBatch().catch(warn);
      this.scheduleFlush();
    }
  }

  /** At once: it goes before all that waits. */
  async #sendToTarget(pending: PendingRequest, connection: Connection): Promise<void> {
    const { epoch } = connection;
    while (connection.up && connection.epoch === epoch && !pending.isSettled) {
      if (await connection.send([pending])) return;
      await pause(SEND_RETRY_MS);
    }
    if (!pending.isSettled) this.#fail(pending, NODE_DISCONNECTED);
  }

  async #flush(): Promise<void> {
    // after a pause of the program, the news that a connection is lost waits to be read: it comes first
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

  /** A message's worth of what waits. @returns false if nobody takes it now. */
  async #sendBatch(): Promise<boolean> {
    const connection = this.#nodes.choose();
    if (connection === null) this.#onNoNodeAvailable();
    const batch = connection?.dequeueBatch(this.#queue) ?? [];
    if (connection === null || batch.length === 0) return false;
    this.#isSending = true;
    const others = isQuorumReadBatch(batch) ? this.#quorumReads.selectQuorum(connection) : null;
    const sent = connection.send(batch, others);
    if (others !== null) for (const pending of batch) pending.quorum = others;
    others?.start();
    const isSent = await sent;
    this.#isSending = false;
    if (isSent) return true;
    this.#queue.unshift(...batch);
    setTimeout(() => this.scheduleFlush(), SEND_RETRY_MS);
    return false;
  }

  /** What waits goes on waiting for a node, unless there will be none. */
  #onNoNodeAvailable(): void {
    const { fatalError } = this.#nodes;
    const queued = this.#queue.filter(({ isSettled }) => !isSettled);
    this.#queue = fatalError === null ? queued : [];
    if (fatalError !== null) for (const pending of queued) this.#fail(pending, fatalError);
  }

  /** Once more, and elsewhere if possible. A late reply to the earlier attempt counts. */
  #resend(pending: PendingRequest): void {
    pending.sentOn?.release(pending);
    pending.mayHaveExecuted = true;
    this.#enqueue(pending);
  }

  #onErrorReply(connection: Connection, pending: PendingRequest, errorReply: ErrorReply): void {
    this.#context.onErrorReply(connection, errorReply);
    if (errorReply.code === 'SESSION_EXPIRED' && this.#session.renumber(pending)) return;
    const { op, target } = pending.spec;
    if (target !== null || !shouldRetry(errorReply, op, isSafeToResend(pending))) {
      return this.#fail(pending, errorReply);
    }
    if (errorReply.outcome === 'unknown') pending.mayHaveExecuted = true;
    pending.lastError = errorReply;
    pending.sentOn?.release(pending);
    if (pending.isOverdue) return this.#fail(pending, this.#deadlineError(pending));
    if (errorReply.leader && pending.attempts <= REDIRECTS_MAX) return this.#enqueue(pending);
    const retry = (): void => {
      if (!pending.isSettled) this.#enqueue(pending);
    };
    setTimeout(retry, backoffMs(pending.attempts, Math.random())).unref();
  }

  #onDeadline(pending: PendingRequest): void {
    if (pending.sentOn === null) this.#fail(pending, this.#deadlineError(pending));
    else if (pending.isOverdue) {
      const message = `no reply within ${pending.spec.timeoutMs} ms${this.#decodeErrorHint}`;
      this.#fail(pending, clientErrorReply('TIMEOUT', message, 'unknown'));
    } else {
      // the node's own verdict may be on its way, and it knows more than the clock does
      pending.isOverdue = true;
      this.#pending.setDeadline(pending, GRACE_MS);
    }
  }

  #deadlineError(pending: PendingRequest): ClientErrorReply {
    const unreachableMessage = `${this.#nodes.describeUnreachable()} within ${pending.spec.timeoutMs} ms`;
    return createDeadlineError(
      pending,
      unreachableMessage,
      this.#context.outage(),
      this.#decodeErrorHint,
    );
  }

  #cancel(pending: PendingRequest, code: 'ABORTED' | 'CLOSED', message: string): void {
    const outcome = pending.sentOn === null ? 'rejected' : 'unknown';
    this.#fail(pending, clientErrorReply(code, message, outcome));
  }

  #fail(pending: PendingRequest, errorReply: ClientErrorReply): void {
    this.#remove(pending, false);
    const { op, resolve } = pending.spec;
    resolve(rejectWithAsyncStack(new RaftmqError(op, withFinalOutcome(pending, errorReply))));
  }

  #updateCounts({ spec, bytes }: PendingRequest, delta: 1 | -1): void {
    if (spec.isInternal) return;
    this.#pendingCount += delta;
    this.#pendingBytes += delta * bytes;
  }

  #remove(pending: PendingRequest, succeeded: boolean): void {
    pending.isSettled = true;
    pending.sentOn?.release(pending);
    this.#pending.remove(pending);
    this.#updateCounts(pending, -1);
    this.#session.remove(pending, succeeded);
    pending.cleanup?.();
    this.scheduleFlush();
  }
}

/** Whether it reads what is so now, and says nothing else of how fresh that must be. */
function isLinearizableKeyRead(op: string, { read }: Arguments): boolean {
  return (op === 'get' || op === 'range') && (read === undefined || read === 'linearizable');
}

function isQuorumReadBatch(batch: readonly PendingRequest[]): boolean {
  const isEligible = ({ spec, attempts }: PendingRequest): boolean =>
    spec.isLinearizableRead && attempts === 0;
  return batch.length <= QUORUM_READ_BATCH_MAX && batch.every(isEligible);
}

/** Rejects with an error that was made where a reply was read. Two steps later V8 knows who waits for it. */
async function rejectWithAsyncStack(error: RaftmqError): Promise<never> {
  await null;
  await null;
  Error.captureStackTrace(error);
  throw error;
}

function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** On the wire `id` names the request, so a member is named by `node`. */
function renameIdToNode({ id, ...rest }: Arguments): Arguments {
  return { node: id, ...rest };
}
