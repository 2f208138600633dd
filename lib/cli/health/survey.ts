import { type Client, RaftmqError } from '../../client/client.ts';
import type { Member, Status } from '../../client/common/operations.ts';
import { listProblems, type Problem } from '../../protocol/health.ts';
import { connectToEndpoint, type Target } from '../connection-options.ts';

/** A node that has replied. */
export type Reached = {
  readonly endpoint: string;
  readonly status: Status;
  readonly members: readonly Member[];
  /** Whether the node's latest configuration is joint or uncommitted. */
  readonly isChanging: boolean;
};

export type Unreached = { readonly endpoint: string; readonly error: string };

export type Survey = {
  /** The result for each endpoint that the user specified. */
  readonly seeds: readonly (Reached | Unreached)[];
  /** The members, as the best informed node knows them, each with the result of contacting it. */
  readonly members: readonly { readonly member: Member; readonly contact: Reached | Unreached }[];
};

export function isReached(contact: Reached | Unreached): contact is Reached {
  return 'status' in contact;
}

/** Asks nodes for their status, over one connection per endpoint that it keeps until disposed. */
export class Surveyor {
  /** True once a node has rejected the credentials, which shows that it is running. */
  wasRejected = false;
  readonly #options: Target['connection'];
  readonly #clients = new Map<string, Client>();

  constructor(options: Target['connection']) {
    this.#options = options;
  }

  /** Returns a client that uses only this endpoint, and that opens no session. */
  client(endpoint: string): Client {
    return this.#clients.getOrInsertComputed(endpoint, () =>
      connectToEndpoint(endpoint, this.#options),
    );
  }

  /**
   * Contacts the endpoints, and every member that they name. A member that replies at one of the
   * endpoints is not contacted at its advertised address, which a forwarded port may stand in for.
   *
   * @param timeoutMs the time limit for each node. The survey takes at most twice as long.
   */
  async survey(endpoints: readonly string[], timeoutMs: number): Promise<Survey> {
    const contacts = new Map<string, Promise<Reached | Unreached>>();
    const contact = (endpoint: string): Promise<Reached | Unreached> =>
      contacts.getOrInsertComputed(endpoint, () => this.#contact(endpoint, timeoutMs));
    const seeds = await Promise.all([...new Set(endpoints)].map(contact));
    const reached = seeds.filter(isReached);
    const [reference] = reached.toSorted(compareKnowledge);
    if (reference === undefined) return { seeds, members: [] };
    const members = reference.members.toSorted((a, b) => a.id - b.id);
    const results = members.map(async (member) => {
      const isMember = ({ status }: Reached): boolean =>
        status.node === member.id && !isOtherCluster(status, reference.status);
      const found = reached.find(isMember) ?? (await contact(member.client));
      if (!isReached(found) || isMember(found)) return { member, contact: found };
      const error = `a different node replies at ${member.client}`;
      return { member, contact: { endpoint: member.client, error } };
    });
    return { seeds, members: await Promise.all(results) };
  }

  async #contact(endpoint: string, timeoutMs: number): Promise<Reached | Unreached> {
    const client = this.client(endpoint);
    try {
      const [status, { members, joint, committed }] = await Promise.all([
        client.status({ timeoutMs }),
        client.members({ timeoutMs }),
      ]);
      return { endpoint, status, members, isChanging: joint || !committed };
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      this.wasRejected ||= reason.code === 'UNAUTHORIZED';
      return { endpoint, error: reason.reply.message };
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.close()));
  }
}

/** Orders nodes from the best informed to the worst: leaders first, then nodes that know one. */
export function compareKnowledge({ status: a }: Reached, { status: b }: Reached): number {
  const rank = ({ role, leader }: Status): number =>
    Number(role === 'leader') + Number(leader !== null);
  const byLeader = Number(b.leader !== null) - Number(a.leader !== null);
  return byLeader || b.term - a.term || rank(b) - rank(a) || b.last - a.last;
}

/** Returns true if two nodes are certainly not in the same cluster. */
export function isOtherCluster(a: Status, b: Status): boolean {
  if (a.cluster !== b.cluster) return true;
  if (a.history !== undefined && b.history !== undefined) return a.history !== b.history;
  // If a leader's cluster has an ID, the leader knows it once it has committed its whole log.
  const lacksId = ({ role, history, commit, last }: Status): boolean =>
    role === 'leader' && history === undefined && commit === last;
  const hasId = (status: Status, other: Status): boolean =>
    status.history !== undefined && status.leader !== null && status.leader !== other.node;
  return (lacksId(a) && hasId(b, a)) || (lacksId(b) && hasId(a, b));
}

/**
 * Returns the problems of the member with this status.
 *
 * @param statuses the known statuses of the cluster. The leader's has its view of the member.
 */
export function readCondition(status: Status, statuses: readonly Status[]): readonly Problem[] {
  const leader = statuses.find(({ role, term }) => role === 'leader' && term === status.term);
  const problems = listProblems(status.node, status.health, leader?.health);
  // Only the quota of the leader rejects writes.
  const hasOtherQuota = leader?.space && leader.space.quota !== status.space?.quota;
  return hasOtherQuota ? problems.filter(({ check }) => check !== 'quota') : problems;
}
