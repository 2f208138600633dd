import { CHANNEL_SEND } from '../../../lib/protocol/channels.ts';
import { findOperation } from '../../../lib/protocol/client/operations.ts';
import type { ErrorReply, Reply } from '../../../lib/protocol/client/request.ts';
import type { Index, NodeId } from '../../../lib/raft/types.ts';
import { formatRequest, type OperationResult } from '../../../lib/sim/history/operation.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import type { Workload } from '../../../lib/sim/system-under-test.ts';
import {
  type ClientsContext,
  type PendingRequest,
  type ReceivedReply,
  SimClients,
  UNKNOWN,
} from '../../../lib/sim/workloads/clients.ts';
import { QuorumReads } from '../../../lib/sim/workloads/quorum-reads.ts';
import type { CheckedContext } from '../context.ts';
import { COVERAGE_POINT_BY_ERROR } from '../coverage.ts';

type FullClientsContext = ClientsContext & CheckedContext;

/**
 * The number of requests to generate in search of a linearizable read. A workload may have none.
 */
const READ_ATTEMPTS_MAX = 32;

/** One transmission of a request by a client library. `id` replaces the library's own request ID. */
export type ExternalAttempt = { readonly id: number; onReply(reply: Reply | ErrorReply): void };

/** Clients that count rare replies, and whose history includes the requests of client libraries. */
export class FullClients extends SimClients {
  declare protected readonly sim: FullClientsContext;
  /** Highest log index of a write whose acknowledgement has reached a client. */
  acknowledgedIndex: Index = 0;
  #isStarted = false;

  constructor(sim: FullClientsContext, workload: Workload<unknown>) {
    super(sim, workload, new CountedQuorumReads(sim));
  }

  override start(): void {
    this.#isStarted = true;
    super.start();
  }

  /**
   * Sends one quorum read to `node` from a new client. Does nothing unless the workload is running.
   */
  sendQuorumRead(node: NodeId): void {
    if (!this.#isStarted || this.isStopped || !this.workload.isFresh) return;
    const { clients, size, seed } = this.sim.plan;
    const id = this.lastId + 1;
    const number = this.lastClient + 1;
    const prng = derivePrng(seed, 'client', id);
    for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt += 1) {
      const request = this.workload.draw(prng, id, number);
      if (!this.workload.isFresh(request)) continue;
      this.lastClient = number;
      const client = { number, connection: size + 1, prng, node, isOnce: true };
      this.startRequest({ ...client, usesFullQuorum: true }, request, clients.timeoutMs);
      return;
    }
  }

  /** Adds an attempt of a client library to the history. Its outcome is unknown until the reply. */
  recordAttempt(client: number, node: NodeId, request: { readonly op: string }): ExternalAttempt {
    this.lastId += 1;
    const id = this.lastId;
    const isLocal = findOperation(request.op)?.kind === 'local' || request.op === CHANNEL_SEND;
    if (isLocal) return { id, onReply: () => {} };
    this.logicalTime += 1;
    const call = { id, client, ask: request, calledAt: this.logicalTime };
    const position = this.operations.push({ ...call, returnedAt: null, answer: UNKNOWN }) - 1;
    this.#traceRequest(client, node, id, request);
    const onReply = (reply: Reply | ErrorReply): void => {
      const answer = toResult(reply);
      this.logicalTime += 1;
      this.operations[position] = { ...call, returnedAt: this.logicalTime, answer };
      this.#traceReply(client, node, id, reply);
    };
    return { id, onReply };
  }

  #traceRequest(client: number, node: NodeId, id: number, request: unknown): void {
    this.sim.trace('onClient', client, node, () => `sends ${id}: ${formatRequest(request)}`);
  }

  #traceReply(client: number, node: NodeId, id: number, reply: object): void {
    const describe = (): string => `receives reply ${id}: ${JSON.stringify(reply)}`;
    this.sim.trace('onClient', client, node, describe);
  }

  protected override send(pending: PendingRequest): void {
    const { id, client, request } = pending;
    this.#traceRequest(client.number, client.node, id, request);
    super.send(pending);
  }

  protected override onReply(pending: PendingRequest, reply: ReceivedReply): void {
    const point = reply?.ok === false && COVERAGE_POINT_BY_ERROR[reply.code];
    if (point) this.sim.checker.coverage[point] += 1;
    super.onReply(pending, reply);
  }

  protected override complete(
    pending: PendingRequest,
    result: OperationResult,
    received: ReceivedReply,
  ): void {
    this.#traceReply(pending.client.number, pending.node, pending.id, result);
    super.complete(pending, result, received);
    const index = result.kind === 'ok' ? result.reply['index'] : undefined;
    if (typeof index === 'number') this.acknowledgedIndex = Math.max(this.acknowledgedIndex, index);
  }
}

class CountedQuorumReads extends QuorumReads {
  readonly #sim: FullClientsContext;

  constructor(sim: FullClientsContext) {
    super(sim);
    this.#sim = sim;
  }

  override onReply(id: number, reply: Reply | ErrorReply): ReturnType<QuorumReads['onReply']> {
    const completed = super.onReply(id, reply);
    // Any other reply passes through unchanged.
    if (completed && completed[1] !== reply)
      this.#sim.checker.coverage[completed[1] ? 'quorumRead' : 'quorumRefuted'] += 1;
    return completed;
  }
}

/** The reply to a quorum read has a `term`, and is valid only once the client has confirmed that. */
function toResult(reply: Reply | ErrorReply): OperationResult {
  if (reply.ok) return 'term' in reply ? UNKNOWN : { kind: 'ok', reply };
  return reply.outcome === 'rejected' ? { kind: 'rejected', code: reply.code } : UNKNOWN;
}
