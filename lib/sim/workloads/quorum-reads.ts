import type { ErrorReply, Reply } from '../../protocol/client/request.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import type { SimNode } from '../env/node.ts';
import type { Prng } from '../prng.ts';

export type QuorumReadContext = SimContext & { node(id: NodeId): SimNode };

/** A read request and the client that sends it. */
type Reader = {
  readonly id: number;
  readonly node: NodeId;
  readonly client: {
    readonly prng: Prng;
    readonly isOnce: boolean;
    readonly usesFullQuorum?: boolean;
  };
};

type Read = {
  readonly id: number;
  /** The number of status replies that have not arrived yet. */
  awaited: number;
  /** The terms that the queried nodes reported. All must equal the term of the reply. */
  readonly terms: Set<unknown>;
  reply: Reply | null;
};

type StatusQuery = readonly [node: NodeId, expectedQuorumId: number | undefined, read: Read];

/**
 * The probability that a client queries too few nodes, which the leader must detect. Such a client
 * queries the read's own node in place of one of the others. One-off clients query only that node,
 * so they never wait for another.
 */
const TOO_FEW_PROBABILITY = 0.3;

/** Simulates the client side of quorum reads, as in lib/client/requests/quorum-read.ts. */
export class QuorumReads {
  readonly #sim: QuorumReadContext;
  /** The quorum ID that each node last reported. */
  readonly #quorumIds = new Map<NodeId, number>();
  readonly #reads = new Map<number, Read>();
  /** The status requests, by their ID. */
  readonly #queries = new Map<number, StatusQuery>();

  constructor(sim: QuorumReadContext) {
    this.#sim = sim;
  }

  /**
   * Sends status requests to nodes other than the one that serves the read.
   *
   * @param sendStatusQuery sends a status request to a node and returns the request ID.
   * @returns the `quorum` field for the read request.
   */
  start(
    { id, node, client: { prng, isOnce, usesFullQuorum } }: Reader,
    sendStatusQuery: (node: NodeId) => number,
  ): readonly number[] {
    const read: Read = { id, awaited: 0, terms: new Set(), reply: null };
    const { size } = this.#sim.plan;
    const first = prng.integer(1, size);
    const initialMembers = Array.from({ length: size }, (_, i) => ((first + i) % size) + 1);
    // The other clients never learn of membership changes, and no client knows the outgoing voters.
    const voters = usesFullQuorum ? this.#sim.node(node).state?.configuration.voters : undefined;
    const others = (voters ?? initialMembers).filter((other) => other !== node);
    // Prefer the nodes with the newest term. A reply from an older term makes the client discard
    // the read, and a discarded read tests nothing.
    const getTerm = (id: NodeId): number => this.#sim.node(id).state?.hard.term ?? 0;
    if (usesFullQuorum) others.sort((a, b) => getTerm(b) - getTerm(a));
    const targets = others.slice(0, Math.ceil(others.length / 2));
    const hasTooFew = !usesFullQuorum && (isOnce || prng.happens(TOO_FEW_PROBABILITY));
    if (targets.length > 0 && hasTooFew) targets.splice(0, isOnce ? targets.length : 1, node);
    const quorumIds = targets.map((node) => this.#quorumIds.get(node));
    for (const [i, node] of targets.entries())
      this.#queries.set(sendStatusQuery(node), [node, quorumIds[i], read]);
    read.awaited = targets.length;
    this.#reads.set(id, read);
    return quorumIds.filter((expectedId) => expectedId !== undefined);
  }

  /** Returns true if the read has its reply and is only waiting for status replies. */
  hasReply(id: number): boolean {
    return (this.#reads.get(id)?.reply ?? null) !== null;
  }

  /**
   * Handles a reply to any request.
   *
   * @returns the ID and reply of the request that is now complete, or null while status replies are
   * outstanding. The reply is null if the client could not confirm the leader.
   */
  onReply(
    id: number,
    reply: Reply | ErrorReply,
  ): [id: number, reply: Reply | ErrorReply | null] | null {
    const query = this.#queries.get(id);
    const read = query?.[2] ?? this.#reads.get(id);
    if (!read) return [id, reply];
    if (query) this.#onStatus(query, reply);
    else if (reply.ok && 'term' in reply) read.reply = reply;
    else return [id, reply];
    if (read.reply === null || read.awaited > 0) return null;
    const { term, ...rest } = read.reply;
    this.#reads.delete(read.id);
    const isConfirmed = [...read.terms].every((other) => other === term);
    return [read.id, isConfirmed ? { ...rest, ok: true } : null];
  }

  #onStatus([node, expectedId, read]: StatusQuery, reply: Reply | ErrorReply): void {
    const status: Reply | null = reply.ok ? reply : null;
    const quorumId = status?.['quorumId'];
    if (typeof quorumId === 'number') this.#quorumIds.set(node, quorumId);
    read.awaited -= 1;
    // A node with an unknown quorum ID was not counted in the quorum. The query only learns its ID.
    if (expectedId !== undefined) read.terms.add(quorumId === expectedId ? status?.['term'] : null);
  }
}
