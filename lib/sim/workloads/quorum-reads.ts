import type { ErrorReply, Reply } from '../../protocol/client/request.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';

/** A read, and who asks it. */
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
  awaited: number;
  readonly terms: Set<unknown>;
  reply: Reply | null;
};

/**
 * Some ask too few, and the leader has to see to it: in place of one of the others they ask the server itself.
 * Whoever asks once only waits for nobody else.
 */
const TOO_FEW_PROBABILITY = 0.3;

/** Reads whose clients ask a quorum themselves, as the client library does (lib/client/quorum-read.ts). */
export class QuorumReads {
  readonly #sim: Simulation;
  /** How servers are named, as they have said the last time. */
  readonly #quorumIds = new Map<NodeId, number>();
  readonly #reads = new Map<number, Read>();
  /** By the question of its status: whom it was sent to, by which name, and for which read. */
  readonly #queries = new Map<number, readonly [NodeId, number | undefined, Read]>();

  constructor(sim: Simulation) {
    this.#sim = sim;
  }

  /**
   * Asks others besides the `server` that a read goes to.
   * @param ask sends the question of its status to a server. @returns the `quorum` of the read.
   */
  start(
    { id, node, client: { prng, isOnce, usesFullQuorum } }: Reader,
    sendStatusQuery: (node: NodeId) => number,
  ): readonly number[] {
    const read: Read = { id, awaited: 0, terms: new Set(), reply: null };
    const { size } = this.#sim.plan;
    const first = prng.whole(1, size);
    const others = Array.from({ length: size }, (_, i) => ((first + i) % size) + 1).filter(
      (other) => other !== node,
    );
    // A node that is still in an older term makes the client discard the read, which would then check nothing.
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

  /** Whether the read itself has its reply, and the client waits for others. */
  hasReply(id: number): boolean {
    return (this.#reads.get(id)?.reply ?? null) !== null;
  }

  /**
   * A reply has come. @returns the request that is answered by now, and how: null if its client cannot tell who led then.
   * None while others must answer.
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
    this.#sim.checker.coverage[isConfirmed ? 'quorumRead' : 'quorumRefuted'] += 1;
    return [read.id, isConfirmed ? { ...rest, ok: true } : null];
  }

  #onStatus(
    [node, expectedId, read]: readonly [NodeId, number | undefined, Read],
    reply: Reply | ErrorReply,
  ) {
    const status: Reply | null = reply.ok ? reply : null;
    const quorumId = status?.['quorumId'];
    if (typeof quorumId === 'number') this.#quorumIds.set(node, quorumId);
    read.awaited -= 1;
    // one without a name is not needed for the quorum: the client gets to know it
    if (expectedId !== undefined) read.terms.add(quorumId === expectedId ? status?.['term'] : null);
  }
}
