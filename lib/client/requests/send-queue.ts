import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import type { Result } from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import { isAvailable } from '../connections/node-choice.ts';
import type { NodePool } from '../connections/nodes.ts';
import { type Platform, RECONNECT_MS } from '../platform/platform.ts';
import { type ClientClock, sleep } from '../time/clock.ts';
import { dequeueBatch } from './batches.ts';
import type { Attempt, ClientRequest } from './pending-request.ts';
import { type QuorumCheck, QuorumReadPlanner } from './quorum-read.ts';
import { SendWindow } from './send-window.ts';
import { isForOperators, isVersionSupported } from './version-check.ts';

/** The error of a request for a specific node after a disconnect. Another process may listen there next. */
const NODE_DISCONNECTED = clientErrorReply('UNREACHABLE', 'the connection to the node was lost');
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

type SendQueueContext = {
  readonly requestStatus: (node: Connection) => Promise<Result>;
  readonly onSent: (pending: ClientRequest, attempt: Attempt) => void;
  /** Called if ZeroMQ did not accept the message. Returns whether to keep the request in the queue. */
  readonly onNotSent: (pending: ClientRequest, attempt: Attempt) => boolean;
  /** Returns whether the request counts as sent on this connection again. */
  readonly restore: (pending: ClientRequest, connection: Connection) => boolean;
  /** Settles a request that cannot be sent. */
  readonly fail: (pending: ClientRequest, reply: ClientErrorReply) => void;
};

/** Sends requests in batches, in the next event loop iteration, to the best node at that time. */
export class SendQueue {
  readonly window = new SendWindow();
  readonly firstContact: FirstContact;
  readonly #clock: ClientClock;
  readonly #onError: Platform['onError'];
  readonly #nodes: NodePool;
  readonly #context: SendQueueContext;
  readonly #quorumReads: QuorumReadPlanner;
  #queue: ClientRequest[] = [];
  /** The requests for specific nodes that were made in this tick. */
  readonly #forTargets = new Map<Connection, ClientRequest[]>();
  #isFlushScheduled = false;
  #isSending = false;
  #flushedAtMs = Number.NEGATIVE_INFINITY;

  constructor(platform: Platform, nodes: NodePool, context: SendQueueContext) {
    this.#clock = platform.clock;
    this.#onError = platform.onError;
    this.#nodes = nodes;
    this.#context = context;
    this.firstContact = new FirstContact(platform.clock, nodes, () => this.scheduleFlush());
    this.#quorumReads = new QuorumReadPlanner(platform.clock, nodes, context.requestStatus);
  }

  /**
   * Schedules a flush of the queue. Call it whenever queued requests may be able to proceed or
   * fail.
   */
  scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#queue.length === 0) return;
    this.#isFlushScheduled = true;
    this.#clock.defer(() => void this.#flush().catch(this.#onError));
  }

  add(pending: ClientRequest): void {
    const { target, origin } = pending.spec;
    if (target !== null && origin === 'internal')
      this.#sendToTarget([pending], target).catch(this.#onError);
    else if (target !== null) this.#addForTarget(pending, target);
    else {
      this.#queue.push(pending);
      const isBatchFull = this.#queue.length % EAGER_FLUSH_SIZE === 0;
      // Do not flush during a send: if that send fails, this batch would overtake it.
      if (isBatchFull && !this.#isSending && this.#hasFlushedRecently)
        this.#sendBatch().catch(this.#onError);
      this.scheduleFlush();
    }
  }

  /** Sends queued requests now, for a caller that knows that the event loop is being blocked. */
  flushNow(): void {
    if (!this.#isSending && this.#queue.length > 0) this.#sendBatch().catch(this.#onError);
  }

  /** Takes back the requests that were withdrawn from a node, which would otherwise get them twice. */
  restoreTo(connection: Connection): void {
    if (connection.up)
      this.#queue = this.#queue.filter((pending) => !this.#context.restore(pending, connection));
  }

  #addForTarget(pending: ClientRequest, target: Connection): void {
    const earlier = this.#forTargets.get(target);
    if (earlier) return void earlier.push(pending);
    const requests = [pending];
    this.#forTargets.set(target, requests);
    const send = (): Promise<void> => {
      this.#forTargets.delete(target);
      return this.#sendToTarget(requests, target);
    };
    // The callers run in `nextTick` callbacks, all of which come before this one.
    Promise.resolve().then(send).catch(this.#onError);
  }

  /** Sends requests to a specific node immediately, bypassing the queue. */
  async #sendToTarget(requests: ClientRequest[], connection: Connection): Promise<void> {
    const { epoch } = connection;
    while (connection.up && connection.epoch === epoch && requests.length > 0) {
      const batch = dequeueBatch(requests, connection, Number.POSITIVE_INFINITY);
      const unsent = batch.length === 0 ? null : await this.#send(batch, connection, null);
      if (unsent === null) continue;
      requests.unshift(...unsent);
      await sleep(this.#clock, SEND_RETRY_MS);
    }
    for (const pending of requests)
      if (!pending.isSettled) this.#context.fail(pending, NODE_DISCONNECTED);
  }

  async #flush(): Promise<void> {
    // If the process was paused or blocked, a disconnect event may be waiting. Yield so that it is
    // handled before anything is sent on that connection.
    for (let yields = 0; yields < YIELDS_MAX && !this.#hasFlushedRecently; yields += 1) {
      this.#flushedAtMs = this.#clock.now();
      await new Promise<void>((resolve) => this.#clock.defer(resolve));
    }
    this.#flushedAtMs = this.#clock.now();
    let isSent = true;
    while (isSent && this.#queue.length > 0) isSent = await this.#sendBatch();
    this.#isFlushScheduled = false;
  }

  get #hasFlushedRecently(): boolean {
    return this.#clock.now() - this.#flushedAtMs < RECONNECT_MS / 2;
  }

  /** Sends one message of queued requests. Returns false if no node can accept it now. */
  async #sendBatch(): Promise<boolean> {
    const connection = this.#nodes.choose();
    if (connection === null) {
      this.#onNoNodeAvailable();
      return false;
    }
    if (this.firstContact.isPending) return false;
    const capacity = this.window.capacity(connection.inflightPlaces, this.#clock.now());
    const batch = isVersionSupported(this.#nodes)
      ? dequeueBatch(this.#queue, connection, capacity)
      : this.#dequeueForOperator();
    if (batch.length === 0) return false;
    this.#isSending = true;
    const quorum = isQuorumReadBatch(batch) ? this.#quorumReads.selectQuorum(connection) : null;
    const sent = this.#send(batch, connection, quorum);
    this.window.onSent(connection.inflightPlaces);
    if (quorum !== null) for (const pending of batch) pending.quorum = quorum;
    quorum?.start();
    const unsent = await sent;
    this.#isSending = false;
    if (unsent === null) return true;
    this.#queue.unshift(...unsent);
    this.#clock.after(SEND_RETRY_MS, () => this.scheduleFlush());
    return false;
  }

  /** Removes one request that needs no cluster version. Every release accepts it in a message of its own. */
  #dequeueForOperator(): ClientRequest[] {
    this.#queue = this.#queue.filter(({ state }) => state.name === 'queued');
    const index = this.#queue.findIndex(isForOperators);
    return index === -1 ? [] : this.#queue.splice(index, 1);
  }

  /** Sends one message. Resolves to null, or to the requests to send again if ZeroMQ refuses it. */
  async #send(
    batch: readonly ClientRequest[],
    connection: Connection,
    quorum: QuorumCheck | null,
  ): Promise<ClientRequest[] | null> {
    const sentAtMs = this.#clock.now();
    const bytes = batch.reduce((sum, { frame }) => sum + frame.length, 0);
    connection.beforeSend(bytes, sentAtMs);
    const attempt: Attempt = { name: 'sent', connection, epoch: connection.epoch, sentAtMs };
    for (const pending of batch) this.#context.onSent(pending, attempt);
    const frames = batch.map(({ frame }) => quorum?.addQuorumTo(frame) ?? frame);
    if (await connection.send(frames)) return null;
    return batch.filter((pending) => this.#context.onNotSent(pending, attempt));
  }

  /**
   * Leaves requests in the queue, unless a fatal error means that no node will become available.
   */
  #onNoNodeAvailable(): void {
    const { fatalError } = this.#nodes.diagnosis;
    const queued = this.#queue.filter(({ isSettled }) => !isSettled);
    this.#queue = fatalError === null ? queued : [];
    if (fatalError !== null) for (const pending of queued) this.#context.fail(pending, fatalError);
  }
}

function isQuorumReadBatch(batch: readonly ClientRequest[]): boolean {
  const isEligible = ({ spec, attempts }: ClientRequest): boolean =>
    spec.isLinearizableRead && attempts === 0;
  return batch.length <= QUORUM_READ_BATCH_MAX && batch.every(isEligible);
}

const WAIT_MS_MAX = 100;

/**
 * Holds the first requests of a client until the leader and a majority have replied, but at most for
 * half a round trip after the first node. The replies usually arrive together, and acting on the first
 * would cost a round trip for forwarding or for confirming a read, and two for opening the session.
 */
class FirstContact {
  /** While this is true, no queued request has been sent. */
  isPending = true;
  readonly #clock: ClientClock;
  readonly #nodes: NodePool;
  readonly #onEnd: () => void;
  #cancelTimer: (() => void) | null = null;

  constructor(clock: ClientClock, nodes: NodePool, onEnd: () => void) {
    this.#clock = clock;
    this.#nodes = nodes;
    this.#onEnd = onEnd;
  }

  /** Call this when a node of the client's cluster has reported its status. */
  onStatus(roundTripMs: number): void {
    if (!this.isPending) return;
    const voters = this.#nodes.connections.voters();
    const available = voters.filter(isAvailable);
    const hasLeader = available.some((node) => this.#nodes.isLeader(node));
    const isEnough = hasLeader && 2 * available.length > voters.length;
    if (isEnough || available.length === voters.length) this.#end();
    else this.#cancelTimer ??= this.#clock.after(Math.min(roundTripMs / 2, WAIT_MS_MAX), this.#end);
  }

  readonly #end = (): void => {
    this.isPending = false;
    this.#cancelTimer?.();
    this.#onEnd();
  };
}
