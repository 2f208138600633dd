import {
  decodeReply,
  type ErrorReply,
  encodeRequest,
  type Reply,
} from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import { COVERAGE_POINT_BY_ERROR } from '../coverage.ts';
import type { SimAddress } from '../env/connections.ts';
import { formatRequest, type Operation, type OperationResult } from '../history/operation.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { type Workload, withSessions } from '../system-under-test.ts';
import { Violation } from '../violation.ts';
import { QuorumReads } from './quorum-reads.ts';

/** A client gives up so much later than the server should have answered, by its own clock. */
const GRACE_MS = 400;
const GRACE_FRACTION = 0.25;
/** After a refusal a client thinks so many times longer. */
const BACKOFF_FACTOR = 8;
/** So many of the writes that may be repeated come once more, later than anybody waits for them. */
const LATE_DUPLICATE_PROBABILITY = 0.1;
/** By up to so many longest election timeouts: some server may have begun anew by then. */
const LATE_ELECTIONS = 3;
const ATTEMPTS_MAX = 8;
/** For so many of the reads that may ask for it clients ask a quorum themselves. */
const QUORUM_READ_PROBABILITY = 0.5;
/** Number of requests to draw in search of a linearizable read. A workload may have few, or none. */
const READ_ATTEMPTS_MAX = 32;

/** Half of the connections are made with a key. */
const WRITER: Principal = { name: 'writer', role: 'write' };

/** What a server has said; null if nobody knows what became of the request. */
export type ReceivedReply = Reply | ErrorReply | null;

/** A logical client: it asks again and again, one thing at a time, or once. */
type Client = {
  readonly number: number;
  readonly connection: SimAddress;
  readonly prng: Prng;
  readonly isOnce: boolean;
  /** Always sends its read as a quorum read, and contacts enough nodes for the leader to accept it. */
  readonly usesFullQuorum?: boolean;
  /** Waits for the answer. */
  readonly onReply?: ((received: ReceivedReply) => void) | undefined;
  node: NodeId;
};

/** A request that has not been answered yet, and where it was sent last. */
type PendingRequest = {
  readonly id: number;
  readonly client: Client;
  readonly ask: unknown;
  readonly calledAt: number;
  readonly timeoutMs: Millis;
  attempts: number;
  node: NodeId;
  /** The server in one of its lives, as far as clients can know. */
  life: string;
  askedMs: Millis;
};

export class SimClients {
  readonly operations: Operation<unknown>[] = [];
  /** When each request was made, by its id. */
  readonly firstSentMs = new Map<number | null, Millis>();
  /** Highest log index of a write whose acknowledgement has reached a client. */
  acknowledgedIndex: Index = 0;
  readonly #sim: Simulation;
  readonly #workload: Workload<unknown>;
  readonly #sessionWorkload: Pick<Workload<unknown>, 'draw' | 'learn'>;
  readonly #pending = new Map<number, PendingRequest>();
  /** Requests that a server has answered, whether anybody still waited for it or not. */
  readonly #replied = new Set<number>();
  readonly #retried = new Set<number>();
  readonly #outbox = new Map<string, Buffer[]>();
  readonly #quorumReads: QuorumReads;
  #lastId = 0;
  #lastClient = 0;
  /** In the order of calls and returns. */
  #logicalTime = 0;
  #isStarted = false;
  #isStopped = false;

  constructor(sim: Simulation, workload: Workload<unknown>) {
    this.#sim = sim;
    this.#workload = workload;
    this.#sessionWorkload = withSessions(workload);
    this.#quorumReads = new QuorumReads(sim);
  }

  #pickNode({ prng }: Client): NodeId {
    return prng.whole(1, this.#sim.plan.size);
  }

  #reportViolation(message: string): void {
    this.#sim.fail(new Violation('history', message));
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  isPending(id: number): boolean {
    return this.#pending.has(id);
  }

  start(): void {
    const { clients, size, seed } = this.#sim.plan;
    this.#isStarted = true;
    for (let i = 1; i <= clients.connections; i += 1) {
      for (let j = 1; j <= clients.perConnection; j += 1) {
        const prng = derivePrng(seed, 'client', i, j);
        this.#lastClient += 1;
        const client = { number: this.#lastClient, connection: size + i, prng, isOnce: false };
        this.#scheduleNext({ ...client, node: prng.whole(1, size) });
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  #scheduleNext(client: Client, factor = 1): void {
    const { eventQueue, plan } = this.#sim;
    const { prng, number } = client;
    eventQueue.after(prng.between(0, 2) * plan.clients.thinkMs * factor, () => {
      if (this.#isStopped) return;
      if (prng.happens(0.1)) client.node = this.#pickNode(client);
      const ask = this.#sessionWorkload.draw(prng, this.#lastId + 1, number);
      this.#startRequest(client, ask, plan.clients.timeoutMs);
    });
  }

  /** A client of its own asks one server once; anything, if `ask` is null. @returns the id of the request. */
  sendOnce(node: NodeId, ask: unknown, timeoutMs: Millis, onReply?: Client['onReply']): number {
    const { size, seed } = this.#sim.plan;
    const id = this.#lastId + 1;
    const prng = derivePrng(seed, 'client', id);
    this.#lastClient += 1;
    const client = { number: this.#lastClient, connection: size + 1, prng, isOnce: true };
    const generated = ask ?? this.#workload.draw(prng, id, this.#lastClient);
    return this.#startRequest({ ...client, onReply, node }, generated, timeoutMs);
  }

  /** Sends one quorum read to `server` from a new client. Does nothing unless the workload is running. */
  sendQuorumRead(node: NodeId): void {
    if (!this.#isStarted || this.#isStopped || !this.#workload.isFresh) return;
    const { clients, size, seed } = this.#sim.plan;
    const id = this.#lastId + 1;
    const number = this.#lastClient + 1;
    const prng = derivePrng(seed, 'client', id);
    for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt += 1) {
      const request = this.#workload.draw(prng, id, number);
      if (!this.#workload.isFresh(request)) continue;
      this.#lastClient = number;
      const client = { number, connection: size + 1, prng, node, isOnce: true };
      this.#startRequest({ ...client, usesFullQuorum: true }, request, clients.timeoutMs);
      return;
    }
  }

  #startRequest(client: Client, ask: unknown, ms: Millis): number {
    this.#lastId += 1;
    this.#logicalTime += 1;
    const id = this.#lastId;
    const timeoutMs = Math.max(1, Math.round(ms));
    const sent = { attempts: 1, node: client.node, life: '', askedMs: 0 };
    const pending = { id, client, ask, calledAt: this.#logicalTime, timeoutMs, ...sent };
    this.#pending.set(id, pending);
    this.firstSentMs.set(id, this.#sim.eventQueue.now);
    this.#send(pending);
    return id;
  }

  /** Somebody wants `op` to be done, and waits for no answer. @returns false if there is no connection to the server. */
  sendAndForget(node: NodeId, op: string, args: object, visitor?: Principal): boolean {
    const { network, plan } = this.#sim;
    this.#lastId += 1;
    const timeoutMs = Math.max(1, Math.round(plan.clients.timeoutMs));
    const frame = encodeRequest(this.#lastId, op, { ...args }, timeoutMs);
    return network.sendRequest(plan.size + 1, node, [frame], false, visitor);
  }

  #send(pending: PendingRequest): void {
    const { id, client, ask, timeoutMs, attempts } = pending;
    const { number, node } = client;
    const { eventQueue } = this.#sim;
    this.#sim.trace('onClient', number, node, () => `sends ${id}: ${formatRequest(ask)}`);
    pending.node = node;
    pending.life = `n${node} (generation ${this.#sim.node(node).host.generation})`;
    pending.askedMs = eventQueue.now;
    eventQueue.after(clientTimeoutMs(timeoutMs), () => this.#onTimeout(id, attempts));
    const isFresh = attempts === 1 && this.#workload.isFresh?.(ask) === true;
    const isQuorumRead =
      isFresh && (client.usesFullQuorum || client.prng.happens(QUORUM_READ_PROBABILITY));
    this.#enqueue(
      client,
      encodeFrame(pending, isQuorumRead ? { quorum: this.#queryQuorum(pending) } : {}),
    );
  }

  #queryQuorum(pending: PendingRequest): readonly number[] {
    const { network } = this.#sim;
    return this.#quorumReads.start(pending, (peer) => {
      this.#lastId += 1;
      network.sendRequest(
        pending.client.connection,
        peer,
        [encodeRequest(this.#lastId, 'status', {})],
        false,
      );
      return this.#lastId;
    });
  }

  /** A copy that was on its way for long reaches some server, which does not know that it is late. */
  #maybeSendLateDuplicate(pending: PendingRequest): void {
    const { id, client, ask } = pending;
    const { eventQueue, plan, network } = this.#sim;
    if (client.isOnce || this.#workload.sessions?.hasPlace(ask) !== true) return;
    const { prng } = client;
    if (!prng.happens(LATE_DUPLICATE_PROBABILITY)) return;
    this.#retried.add(id);
    const node = this.#pickNode(client);
    eventQueue.after(prng.between(0, LATE_ELECTIONS) * plan.settings.electionMsMax, () => {
      if (!this.#isStopped)
        network.sendRequest(client.connection, node, [encodeFrame(pending)], false);
    });
  }

  /** A copy ended without a result: the next one goes to any server, after a while. */
  #retry(pending: PendingRequest): void {
    const { id, client } = pending;
    const { eventQueue, plan } = this.#sim;
    pending.attempts += 1;
    const { attempts } = pending;
    this.#retried.add(id);
    client.node = this.#pickNode(client);
    eventQueue.after(client.prng.between(0, 2) * plan.clients.thinkMs, () => {
      if (this.#pending.get(id)?.attempts === attempts) this.#send(pending);
    });
  }

  /**
   * A copy of a request ended without a result. What its refusal says of the copies before it is nothing, unless
   * it is the first reply once more.
   */
  #onAttemptFailed(pending: PendingRequest, error: ErrorReply | null): void {
    const { client, ask, attempts } = pending;
    const code = error?.outcome === 'rejected' ? error.code : null;
    if (code !== null && (attempts === 1 || code === 'LEASE_EXPIRED'))
      return this.#complete(pending, { kind: 'rejected', code }, error);
    const canRetry = this.#workload.sessions?.hasPlace(ask) && !client.isOnce && !this.#isStopped;
    if (canRetry && code !== 'SESSION_EXPIRED' && attempts < ATTEMPTS_MAX) this.#retry(pending);
    else this.#complete(pending, { kind: 'unknown' }, error);
  }

  /** What clients of one connection ask at the same moment goes out as one message, and some pack it into one frame. */
  #enqueue({ connection, node, number }: Client, frame: Buffer): void {
    const name = `${connection}>${node}`;
    const waiting = this.#outbox.get(name);
    if (waiting) {
      waiting.push(frame);
      return;
    }
    const frames = [frame];
    this.#outbox.set(name, frames);
    const { eventQueue, network } = this.#sim;
    eventQueue.after(0, () => {
      this.#outbox.delete(name);
      const message = connection % 3 === 0 ? [Buffer.concat(frames)] : frames;
      const visitor = connection % 2 === 0 ? WRITER : undefined;
      const isAccepted = network.sendRequest(connection, node, message, number % 5 === 0, visitor);
      if (!isAccepted) this.onDisconnect(connection, node, eventQueue.now);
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
      if (pending) this.#onReply(pending, received);
    }
  }

  #onReply(pending: PendingRequest, reply: ReceivedReply): void {
    if (reply === null) return this.#retry(pending);
    if (reply.ok) return this.#complete(pending, { kind: 'ok', reply }, reply);
    const place = COVERAGE_POINT_BY_ERROR[reply.code];
    if (place) this.#sim.checker.coverage[place] += 1;
    if (reply.code === 'UNAUTHORIZED')
      this.#reportViolation(
        `request ${pending.id} was rejected as unauthorized, but its client has permission`,
      );
    this.#onAttemptFailed(pending, reply);
  }

  /** Whatever was asked over this connection up to `then` may have been done, or may yet be. */
  onDisconnect(connection: SimAddress, node: NodeId, disconnectedAt: Millis): void {
    for (const pending of [...this.#pending.values()]) {
      const { client, askedMs: firstSentMs } = pending;
      if (client.connection !== connection || pending.node !== node || firstSentMs > disconnectedAt)
        continue;
      client.node = this.#pickNode(client);
      this.#onAttemptFailed(pending, null);
    }
  }

  #onTimeout(id: number, attempts: number): void {
    const pending = this.#pending.get(id);
    const { eventQueue } = this.#sim;
    if (pending?.attempts !== attempts) return eventQueue.markCancelled();
    const { node, client, timeoutMs } = pending;
    const { isServing, host } = this.#sim.node(node);
    const wasAvailable = host.unavailableUntil < eventQueue.now - clientTimeoutMs(timeoutMs);
    if (isServing && wasAvailable && !this.#quorumReads.hasReply(id))
      this.#reportViolation(`n${node} never replied to request ${id}`);
    client.node = this.#pickNode(client);
    this.#onAttemptFailed(pending, null);
  }

  #complete(pending: PendingRequest, answer: OperationResult, received: ReceivedReply): void {
    const { id, ask, calledAt, client, life, node } = pending;
    const { number, isOnce, onReply } = client;
    this.#pending.delete(id);
    this.#logicalTime += 1;
    const operation = { id, client: number, ask, calledAt, returnedAt: this.#logicalTime, answer };
    const isLocal = this.#workload.isLocal(ask);
    this.operations.push(isLocal ? { ...operation, servedBy: life } : operation);
    this.#sim.trace(
      'onClient',
      number,
      node,
      () => `receives reply ${id}: ${JSON.stringify(answer)}`,
    );
    // nobody else meddles with the keys and leases of who waits for this answer
    if (onReply) onReply(received);
    else this.#sessionWorkload.learn(number, ask, answer);
    if (answer.kind === 'ok') this.#maybeSendLateDuplicate(pending);
    const index = answer.kind === 'ok' ? answer.reply['index'] : undefined;
    if (typeof index === 'number') this.acknowledgedIndex = Math.max(this.acknowledgedIndex, index);
    if (isOnce) return;
    const isRejected = answer.kind === 'rejected';
    const leader = received?.ok === false ? received.leader?.id : undefined;
    if (isRejected) client.node = leader ?? this.#pickNode(client);
    this.#scheduleNext(client, isRejected ? BACKOFF_FACTOR : 1);
  }
}

function encodeFrame({ id, ask, timeoutMs }: PendingRequest, extra: object = {}): Buffer {
  const { op, ...args } = ask as { op: string };
  return encodeRequest(id, op, { ...args, ...extra }, timeoutMs);
}

function clientTimeoutMs(timeoutMs: Millis): Millis {
  return timeoutMs * (1 + GRACE_FRACTION) + GRACE_MS;
}
