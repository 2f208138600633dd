import type { ErrorReply, Reply } from '../../protocol/client/request.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Chance } from '../prng.ts';
import type { Simulation } from '../simulation.ts';

/** A read, and who asks it. */
type Reader = {
  readonly id: number;
  readonly server: NodeId;
  readonly client: {
    readonly chance: Chance;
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
const FEWER_PART = 0.3;

/** Reads whose clients ask a quorum themselves, as the client library does (lib/client/quorum-read.ts). */
export class QuorumReads {
  readonly #sim: Simulation;
  /** How servers are named, as they have said the last time. */
  readonly #names = new Map<NodeId, number>();
  readonly #reads = new Map<number, Read>();
  /** By the question of its status: whom it was sent to, by which name, and for which read. */
  readonly #asked = new Map<number, readonly [NodeId, number | undefined, Read]>();

  constructor(sim: Simulation) {
    this.#sim = sim;
  }

  /**
   * Asks others besides the `server` that a read goes to.
   * @param ask sends the question of its status to a server. @returns the `quorum` of the read.
   */
  begin(
    { id, server, client: { chance, isOnce, usesFullQuorum } }: Reader,
    ask: (server: NodeId) => number,
  ): readonly number[] {
    const read: Read = { id, awaited: 0, terms: new Set(), reply: null };
    const { size } = this.#sim.plan;
    const first = chance.whole(1, size);
    const others = Array.from({ length: size }, (_, i) => ((first + i) % size) + 1).filter(
      (one) => one !== server,
    );
    // A node that is still in an older term makes the client discard the read, which would then check nothing.
    const termOf = (id: NodeId): number => this.#sim.server(id).state?.hard.term ?? 0;
    if (usesFullQuorum) others.sort((a, b) => termOf(b) - termOf(a));
    const asked = others.slice(0, Math.ceil(others.length / 2));
    const hasTooFew = !usesFullQuorum && (isOnce || chance.happens(FEWER_PART));
    if (asked.length > 0 && hasTooFew) asked.splice(0, isOnce ? asked.length : 1, server);
    const names = asked.map((server) => this.#names.get(server));
    for (const [i, server] of asked.entries())
      this.#asked.set(ask(server), [server, names[i], read]);
    read.awaited = asked.length;
    this.#reads.set(id, read);
    return names.filter((name) => name !== undefined);
  }

  /** Whether the read itself has its reply, and the client waits for others. */
  isAnswered(id: number): boolean {
    return (this.#reads.get(id)?.reply ?? null) !== null;
  }

  /**
   * A reply has come. @returns the request that is answered by now, and how: null if its client cannot tell who led then.
   * None while others must answer.
   */
  heard(
    id: number,
    reply: Reply | ErrorReply,
  ): [id: number, reply: Reply | ErrorReply | null] | null {
    const asked = this.#asked.get(id);
    const read = asked?.[2] ?? this.#reads.get(id);
    if (!read) return [id, reply];
    if (asked) this.#learn(asked, reply);
    else if (reply.ok && 'term' in reply) read.reply = reply;
    else return [id, reply];
    if (read.reply === null || read.awaited > 0) return null;
    const { term, ...rest } = read.reply;
    this.#reads.delete(read.id);
    const isSo = [...read.terms].every((one) => one === term);
    this.#sim.judge.places[isSo ? 'quorumRead' : 'quorumRefuted'] += 1;
    return [read.id, isSo ? { ...rest, ok: true } : null];
  }

  #learn(
    [server, name, read]: readonly [NodeId, number | undefined, Read],
    reply: Reply | ErrorReply,
  ) {
    const status: Reply | null = reply.ok ? reply : null;
    const quorumId = status?.['quorumId'];
    if (typeof quorumId === 'number') this.#names.set(server, quorumId);
    read.awaited -= 1;
    // one without a name is not needed for the quorum: the client gets to know it
    if (name !== undefined) read.terms.add(quorumId === name ? status?.['term'] : null);
  }
}
