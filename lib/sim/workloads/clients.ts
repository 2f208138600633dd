import {
  decodeReply,
  type ErrorReply,
  encodeRequest,
  type Reply,
} from '../../protocol/client/request.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { SimNetwork } from '../env/network.ts';
import type { Operation, OperationResult } from '../history/operation.ts';
import type { SimAddress } from '../identity.ts';
import { derivePrng, type Prng } from '../prng.ts';
import { type Workload, withSessions } from '../system-under-test.ts';
import { Violation } from '../violation.ts';
import { type QuorumReadContext, QuorumReads } from './quorum-reads.ts';

export type ClientsContext = QuorumReadContext & { readonly network: SimNetwork };

/** A client gives up after the request's timeout, plus `GRACE_FRACTION` of it, plus this time. */
const GRACE_MS = 400;
const GRACE_FRACTION = 0.25;
/** The factor by which think time increases after a rejection. */
const BACKOFF_FACTOR = 8;
/** The probability that a completed write in a session is delivered again later. */
const LATE_DUPLICATE_PROBABILITY = 0.1;
/** The maximum delay of such a duplicate, in maximum election timeouts. It can span a restart. */
const LATE_ELECTION_TIMEOUTS = 3;
const ATTEMPTS_MAX = 8;
/** The probability that an eligible read is sent as a quorum read. */
const QUORUM_READ_PROBABILITY = 0.5;

/** The identity of authenticated connections, which are half of all connections. */
const WRITER: Principal = { name: 'writer', role: 'write' };
/** The only operation of the workloads that this role does not allow. */
const ADMIN_OPERATION = Buffer.from('queue.trim');

/** A node's reply, or null if none arrived and the outcome is unknown. */
export type ReceivedReply = Reply | ErrorReply | null;

/** A logical client. It sends one request at a time, either in a loop or only once. */
type Client = {
  readonly number: number;
  readonly connection: SimAddress;
  readonly prng: Prng;
  /** True if the client sends a single request instead of running the workload in a loop. */
  readonly isOnce: boolean;
  /** Always sends its read as a quorum read, and contacts enough nodes for the leader to accept it. */
  readonly usesFullQuorum?: boolean;
  /** Receives the reply instead of the workload. */
  readonly onReply?: ((received: ReceivedReply) => void) | undefined;
  node: NodeId;
};

/** A request that has no result yet, and the node that it was last sent to. */
export type PendingRequest = {
  readonly id: number;
  readonly client: Client;
  readonly request: unknown;
  readonly calledAt: number;
  readonly timeoutMs: Millis;
  attempts: number;
  node: NodeId;
  /** Identifies the process that the request was sent to. */
  servedBy: string;
  sentMs: Millis;
};

/** The simulated clients of a run. They send the workload and record the history of operations. */
export class SimClients {
  readonly operations: Operation<unknown>[] = [];
  /** The time at which each request was first sent, by request ID. */
  readonly firstSentMs = new Map<number | null, Millis>();
  protected readonly sim: ClientsContext;
  protected readonly workload: Workload<unknown>;
  readonly #sessionWorkload: Pick<Workload<unknown>, 'draw' | 'learn'>;
  readonly #pending = new Map<number, PendingRequest>();
  /** The IDs of the requests that received a reply, even if their client had given up. */
  readonly #replied = new Set<number>();
  readonly #retried = new Set<number>();
  readonly #outbox = new Map<string, Buffer[]>();
  readonly #quorumReads: QuorumReads;
  protected lastId = 0;
  protected lastClient = 0;
  /** A counter that orders all calls and returns. */
  protected logicalTime = 0;
  protected isStopped = false;

  constructor(
    sim: ClientsContext,
    workload: Workload<unknown>,
    quorumReads = new QuorumReads(sim),
  ) {
    this.sim = sim;
    this.workload = workload;
    this.#sessionWorkload = withSessions(workload);
    this.#quorumReads = quorumReads;
  }

  #pickNode({ prng }: Client): NodeId {
    return prng.integer(1, this.sim.plan.size);
  }

  #reportViolation(message: string): void {
    this.sim.fail(new Violation('history', message));
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  isPending(id: number): boolean {
    return this.#pending.has(id);
  }

  start(): void {
    const { clients, size, seed } = this.sim.plan;
    for (let i = 1; i <= clients.connections; i += 1) {
      for (let j = 1; j <= clients.perConnection; j += 1) {
        const prng = derivePrng(seed, 'client', i, j);
        this.lastClient += 1;
        const client = { number: this.lastClient, connection: size + i, prng, isOnce: false };
        this.#scheduleNext({ ...client, node: prng.integer(1, size) });
      }
    }
  }

  stop(): void {
    this.isStopped = true;
  }

  #scheduleNext(client: Client, factor = 1): void {
    const { eventQueue, plan } = this.sim;
    const { prng, number } = client;
    eventQueue.after(prng.between(0, 2) * plan.clients.thinkMs * factor, () => {
      if (this.isStopped) return;
      if (prng.happens(0.1)) client.node = this.#pickNode(client);
      const request = this.#sessionWorkload.draw(prng, this.lastId + 1, number);
      this.startRequest(client, request, plan.clients.timeoutMs);
    });
  }

  /**
   * Sends one request from a new client, and returns its ID. If `request` is null, the workload
   * generates the request.
   */
  sendOnce(node: NodeId, request: unknown, timeoutMs: Millis, onReply?: Client['onReply']): number {
    const { size, seed } = this.sim.plan;
    const id = this.lastId + 1;
    const prng = derivePrng(seed, 'client', id);
    this.lastClient += 1;
    const client = { number: this.lastClient, connection: size + 1, prng, isOnce: true };
    const generated = request ?? this.workload.draw(prng, id, this.lastClient);
    return this.startRequest({ ...client, onReply, node }, generated, timeoutMs);
  }

  protected startRequest(client: Client, request: unknown, ms: Millis): number {
    this.lastId += 1;
    this.logicalTime += 1;
    const id = this.lastId;
    const timeoutMs = Math.max(1, Math.round(ms));
    const sent = { attempts: 1, node: client.node, servedBy: '', sentMs: 0 };
    const pending = { id, client, request, calledAt: this.logicalTime, timeoutMs, ...sent };
    this.#pending.set(id, pending);
    this.firstSentMs.set(id, this.sim.eventQueue.now);
    this.send(pending);
    return id;
  }

  /**
   * Sends a request that is not recorded in the history. Returns false if there is no connection.
   */
  sendAndForget(node: NodeId, op: string, args: object, principal?: Principal): boolean {
    const { network, plan } = this.sim;
    this.lastId += 1;
    const timeoutMs = Math.max(1, Math.round(plan.clients.timeoutMs));
    const frame = encodeRequest(this.lastId, op, { ...args }, timeoutMs);
    return network.sendRequest(plan.size + 1, node, [frame], false, principal);
  }

  protected send(pending: PendingRequest): void {
    const { id, client, request, attempts } = pending;
    const { node } = client;
    const { eventQueue } = this.sim;
    pending.node = node;
    pending.servedBy = `n${node} (generation ${this.sim.node(node).host.generation})`;
    pending.sentMs = eventQueue.now;
    eventQueue.after(clientTimeoutMs(pending), () => this.#onTimeout(id, attempts));
    const isFresh = attempts === 1 && this.workload.isFresh?.(request) === true;
    const isQuorumRead =
      isFresh && (client.usesFullQuorum || client.prng.happens(QUORUM_READ_PROBABILITY));
    const extra = isQuorumRead ? { quorum: this.#queryQuorum(pending) } : {};
    this.#enqueue(client, encodeFrame(pending, extra));
  }

  #queryQuorum(pending: PendingRequest): readonly number[] {
    const { network } = this.sim;
    return this.#quorumReads.start(pending, (peer) => {
      this.lastId += 1;
      const frame = encodeRequest(this.lastId, 'status', {});
      network.sendRequest(pending.client.connection, peer, [frame], false);
      return this.lastId;
    });
  }

  /** Occasionally delivers a delayed duplicate of a completed write to a random node. */
  #maybeSendLateDuplicate(pending: PendingRequest): void {
    const { id, client, request } = pending;
    const { eventQueue, plan, network } = this.sim;
    if (client.isOnce || this.workload.sessions?.hasPlace(request) !== true) return;
    const { prng } = client;
    if (!prng.happens(LATE_DUPLICATE_PROBABILITY)) return;
    this.#retried.add(id);
    const node = this.#pickNode(client);
    eventQueue.after(prng.between(0, LATE_ELECTION_TIMEOUTS) * plan.settings.electionMsMax, () => {
      if (!this.isStopped)
        network.sendRequest(client.connection, node, [encodeFrame(pending)], false);
    });
  }

  /** Retries a request at a random node after a short delay. */
  #retry(pending: PendingRequest): void {
    const { id, client } = pending;
    const { eventQueue, plan } = this.sim;
    pending.attempts += 1;
    const { attempts } = pending;
    this.#retried.add(id);
    client.node = this.#pickNode(client);
    eventQueue.after(client.prng.between(0, 2) * plan.clients.thinkMs, () => {
      if (this.#pending.get(id)?.attempts === attempts) this.send(pending);
    });
  }

  /**
   * Handles an attempt that ended without success. A rejection of a retry says nothing about the
   * earlier attempts, unless it is the cached reply to the first one.
   */
  #onAttemptFailed(pending: PendingRequest, error: ErrorReply | null): void {
    const { client, request, attempts } = pending;
    const code = error?.outcome === 'rejected' ? error.code : null;
    if (code !== null && (attempts === 1 || code === 'LEASE_EXPIRED'))
      return this.complete(pending, { kind: 'rejected', code }, error);
    const canRetry = this.workload.sessions?.hasPlace(request) && !client.isOnce && !this.isStopped;
    if (canRetry && code !== 'SESSION_EXPIRED' && attempts < ATTEMPTS_MAX) this.#retry(pending);
    else this.complete(pending, UNKNOWN, error);
  }

  /**
   * Batches the requests that a connection sends at the same time into one message. Some
   * connections also pack them into a single frame.
   */
  #enqueue({ connection, node, number }: Client, frame: Buffer): void {
    const name = `${connection}>${node}`;
    const frames = this.#outbox.getOrInsert(name, []);
    if (frames.push(frame) > 1) return;
    const { eventQueue, network } = this.sim;
    eventQueue.after(0, () => {
      this.#outbox.delete(name);
      const message = connection % 3 === 0 ? [Buffer.concat(frames)] : frames;
      const needsAdmin = frames.some((it) => it.includes(ADMIN_OPERATION));
      const principal = connection % 2 === 0 && !needsAdmin ? WRITER : undefined;
      if (!network.sendRequest(connection, node, message, number % 5 === 0, principal))
        this.onDisconnect(connection, node, eventQueue.now);
    });
  }

  onReplies(frames: readonly Uint8Array[]): void {
    for (const frame of frames) {
      const decoded = decodeReply(frame);
      if (typeof decoded === 'string' || decoded.id === null) continue;
      const { id, reply } = decoded;
      if (this.#replied.has(id) && !this.#retried.has(id))
        this.#reportViolation(`request ${id} received two replies`);
      this.#replied.add(id);
      const [requestId = 0, received = null] = this.#quorumReads.onReply(id, reply) ?? [];
      const pending = this.#pending.get(requestId);
      if (pending) this.onReply(pending, received);
    }
  }

  protected onReply(pending: PendingRequest, reply: ReceivedReply): void {
    if (reply === null) return this.#retry(pending);
    if (reply.ok) return this.complete(pending, { kind: 'ok', reply }, reply);
    if (reply.code === 'UNAUTHORIZED')
      this.#reportViolation(
        `request ${pending.id} was rejected as unauthorized, but its client has permission`,
      );
    this.#onAttemptFailed(pending, reply);
  }

  /** Fails the attempts sent over a connection before it broke. Their outcome is unknown. */
  onDisconnect(connection: SimAddress, node: NodeId, disconnectedAt: Millis): void {
    for (const pending of [...this.#pending.values()]) {
      const { client, sentMs } = pending;
      if (client.connection !== connection || pending.node !== node || sentMs > disconnectedAt)
        continue;
      client.node = this.#pickNode(client);
      this.#onAttemptFailed(pending, null);
    }
  }

  #onTimeout(id: number, attempts: number): void {
    const pending = this.#pending.get(id);
    const { eventQueue } = this.sim;
    if (pending?.attempts !== attempts) return eventQueue.markCancelled();
    const { node, client } = pending;
    const { isServing, host } = this.sim.node(node);
    const wasAvailable = host.unavailableUntil < eventQueue.now - clientTimeoutMs(pending);
    if (isServing && wasAvailable && !this.#quorumReads.hasReply(id))
      this.#reportViolation(`n${node} never replied to request ${id}`);
    client.node = this.#pickNode(client);
    this.#onAttemptFailed(pending, null);
  }

  protected complete(
    pending: PendingRequest,
    result: OperationResult,
    received: ReceivedReply,
  ): void {
    const { id, request, calledAt, client, servedBy } = pending;
    const { number, isOnce, onReply } = client;
    this.#pending.delete(id);
    this.logicalTime += 1;
    const operation = {
      id,
      client: number,
      ask: request,
      calledAt,
      returnedAt: this.logicalTime,
      answer: result,
    };
    const isLocal = this.workload.isLocal(request);
    this.operations.push(isLocal ? { ...operation, servedBy } : operation);
    // A result with its own callback is hidden from the workload, so that other clients do not
    // touch the keys and leases of that request.
    if (onReply) onReply(received);
    else this.#sessionWorkload.learn(number, request, result);
    if (result.kind === 'ok') this.#maybeSendLateDuplicate(pending);
    if (isOnce) return;
    const isRejected = result.kind === 'rejected';
    const leader = received?.ok === false ? received.leader?.id : undefined;
    if (isRejected) client.node = leader ?? this.#pickNode(client);
    this.#scheduleNext(client, isRejected ? BACKOFF_FACTOR : 1);
  }
}

export const UNKNOWN: OperationResult = { kind: 'unknown' };

function encodeFrame({ id, request, timeoutMs }: PendingRequest, extra: object = {}): Buffer {
  const { op, ...args } = request as { op: string };
  return encodeRequest(id, op, { ...args, ...extra }, timeoutMs);
}

/** The timeout of a take starts after its wait. */
function clientTimeoutMs({ request, timeoutMs }: PendingRequest): Millis {
  const { op, wait = 0 } = request as { op: string; wait?: Millis };
  return (op === 'queue.take' ? wait : 0) + timeoutMs * (1 + GRACE_FRACTION) + GRACE_MS;
}
