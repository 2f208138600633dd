import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import type { Configuration, NodeId } from '../../raft/types.ts';
import type { SimServer } from '../env/node.ts';
import { isSpare, memberOf } from '../identity.ts';
import type { Simulation } from '../simulation.ts';

/** Who changes who takes part: they wait for no answer, and ask again until it is as they want it. */
export class Operators {
  readonly #sim: Simulation;
  readonly #isToGo = new Set<NodeId>();
  /** Nodes that an operator has asked to promote or demote. */
  readonly #votesInDoubt = new Set<NodeId>();
  #areGone = false;

  constructor(sim: Simulation) {
    this.#sim = sim;
  }

  leave(): void {
    this.#areGone = true;
  }

  /** A configuration as it is once all are gone that are to go. */
  withoutLeaving(configuration: Configuration): Configuration {
    const stays = (id: NodeId): boolean => !this.#isToGo.has(id);
    const { voters, outgoing } = configuration;
    return { ...configuration, voters: voters.filter(stays), outgoing: outgoing.filter(stays) };
  }

  /**
   * Returns the configurations that requested promotions and demotions can still produce. Operators do not wait
   * for replies, so a request can take effect after the faults have ended.
   */
  withVoteChanges(configuration: Configuration): readonly Configuration[] {
    let sets = [configuration.voters];
    for (const id of this.#votesInDoubt) {
      const others = sets.map((voters) => voters.filter((voter) => voter !== id));
      sets = others.flatMap((voters) => [voters, [...voters, id]]);
    }
    return sets.map((voters) => ({ ...configuration, voters }));
  }

  /** Requests promotions and demotions. Returns false if there is no connection to the server. */
  changeVotes(server: SimServer, changes: readonly { readonly id: NodeId }[]): boolean {
    for (const { id } of changes) this.#votesInDoubt.add(id);
    return this.change(server, changes);
  }

  /** What they have wanted of one of `servers` and the cluster has not come to, or null. */
  unmet(servers: readonly SimServer[]): string | null {
    for (const server of servers.filter(({ id }) => isSpare(id))) {
      const { id } = server;
      if (!this.#isToGo.has(id)) {
        if (!this.#votes(id)) return `n${id} does not vote yet`;
      } else if (this.#isMember(id)) return `n${id} is not removed`;
      else if (this.#hasToHear(server)) return `n${id} does not know that it is out`;
    }
    return null;
  }

  /** Only who leads can tell, and a server introduces itself to nobody but those that it knows. */
  #hasToHear(server: SimServer): boolean {
    if (!server.isServing || !this.#sim.judge.hasComeIn(server.id)) return false;
    return this.#sim.leaders.some(({ id }) => isIn(server, id));
  }

  /**
   * A server asks to be added (streams/join.ts). If it was too slow to catch up an operator has it vote.
   *
   * @returns false if it has come before.
   */
  join(server: SimServer): boolean {
    const { id } = server;
    const { gone } = this.#sim;
    if (server.host.life > 0 || this.#isToGo.has(id)) return false;
    gone.delete(id);
    server.start();
    this.#askUntil(
      (leader) => {
        if (!isIn(leader, id)) return addition(server, leader);
        const isToVote = leader.state?.configuration.promoting.includes(id);
        return isToVote ? null : { op: 'promote', id };
      },
      () => gone.has(id) || this.#isToGo.has(id) || this.#votes(id),
    );
    return true;
  }

  /**
   * That is asked for until the server has heard of it, or, if it never comes back, until it is no member.
   *
   * @returns false if it is none.
   */
  remove({ id }: SimServer): boolean {
    const { gone } = this.#sim;
    const isOver = (): boolean =>
      gone.has(id) && this.#sim.leaders.length > 0 && !this.#isMember(id);
    if (isOver()) return false;
    this.#isToGo.add(id);
    this.#askUntil(() => ({ op: 'remove', id }), isOver);
    return true;
  }

  /** @param change what is to be asked of who leads now; null if that is under way. */
  #askUntil(change: (leader: SimServer) => object | null, isOver: () => boolean): void {
    const { agenda, plan, leaders } = this.#sim;
    if (this.#areGone || isOver()) return;
    const [leader] = leaders;
    const wanted = leader && change(leader);
    if (leader && wanted) this.change(leader, [wanted]);
    agenda.after(plan.settings.electionMsMax, () => this.#askUntil(change, isOver));
  }

  /** By the word of whoever leads, committed or not. */
  #isMember(id: NodeId): boolean {
    return this.#sim.leaders.some((leader) => isIn(leader, id));
  }

  #votes(id: NodeId): boolean {
    return this.#sim.leaders.some(({ state }) => state?.configuration.voters.includes(id));
  }

  /** @returns false if there is no connection to the server. */
  change({ id }: SimServer, changes: readonly object[]): boolean {
    return this.#sim.clients.wish(id, 'member.change', { changes });
  }
}

function addition({ id, incarnation, version }: SimServer, leader: SimServer): object {
  const { peer, client, events } = memberOf(id);
  const known = leader.state?.configuration;
  const takesVersion = known !== undefined && enabledVersion(known) > OLDEST_VERSION;
  const node = { id, peer, client, events, incarnation, ...(takesVersion && { version }) };
  return { op: 'add', node };
}

function isIn({ state }: SimServer, id: NodeId): boolean {
  return state !== null && isMember(state.configuration, id);
}
