import { isMember } from '../../raft/membership/quorum.ts';
import type { Configuration, NodeId } from '../../raft/types.ts';
import type { SimNode } from '../env/node.ts';
import { createMember, isSpare } from '../identity.ts';
import type { Simulation } from '../simulation.ts';

/**
 * A simulated operator that changes the membership. It does not wait for replies, and retries until
 * the configuration is as requested.
 */
export class MembershipOperator {
  readonly #sim: Simulation;
  readonly #toRemove = new Set<NodeId>();
  /** Nodes that an operator has asked to promote or demote. */
  readonly #pendingVoteChanges = new Set<NodeId>();
  #isStopped = false;

  constructor(sim: Simulation) {
    this.#sim = sim;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the configuration that results once all requested removals are complete. */
  withoutRemoved(configuration: Configuration): Configuration {
    const stays = (id: NodeId): boolean => !this.#toRemove.has(id);
    const { voters, outgoing } = configuration;
    return { ...configuration, voters: voters.filter(stays), outgoing: outgoing.filter(stays) };
  }

  /**
   * Returns the configurations that requested promotions and demotions can still produce. Operators do not wait
   * for replies, so a request can take effect after the faults have ended.
   */
  withVoteChanges(configuration: Configuration): readonly Configuration[] {
    let voterSets = [configuration.voters];
    for (const id of this.#pendingVoteChanges) {
      const others = voterSets.map((voters) => voters.filter((voter) => voter !== id));
      voterSets = others.flatMap((voters) => [voters, [...voters, id]]);
    }
    return voterSets.map((voters) => ({ ...configuration, voters }));
  }

  /** Requests promotions and demotions. Returns false if there is no connection to the node. */
  changeVotes(node: SimNode, changes: readonly { readonly id: NodeId }[]): boolean {
    for (const { id } of changes) this.#pendingVoteChanges.add(id);
    return this.change(node, changes);
  }

  /** Describes a requested change to one of `nodes` that is not complete yet, or returns null. */
  findPendingChange(nodes: readonly SimNode[]): string | null {
    for (const node of nodes.filter(({ id }) => isSpare(id))) {
      const { id } = node;
      if (!this.#toRemove.has(id)) {
        if (!this.#isVoter(id)) return `n${id} is not a voter yet`;
      } else if (this.#isMember(id)) return `n${id} has not been removed yet`;
      else if (this.#awaitsRemovalNotice(node)) return `n${id} has not learned of its removal`;
    }
    return null;
  }

  /**
   * Returns true if a removed node can still learn of its removal. Only the leader can notify it,
   * and the node connects only to the peers in its own configuration.
   */
  #awaitsRemovalNotice(node: SimNode): boolean {
    if (!node.isServing || !this.#sim.extension?.forNode(node.id)?.hasJoined()) return false;
    return this.#sim.leaders.some(({ id }) => hasMember(node, id));
  }

  /**
   * Starts a spare node and adds it to the cluster, as lib/server/startup/join.ts does. If the node is too
   * slow to be promoted automatically, the operator promotes it.
   *
   * @returns false if the node has been started or removed before.
   */
  join(node: SimNode): boolean {
    const { id } = node;
    const { offline } = this.#sim;
    if (node.host.generation > 0 || this.#toRemove.has(id)) return false;
    offline.delete(id);
    node.start();
    this.#retryUntil(
      (leader) => {
        if (!hasMember(leader, id)) {
          finishUpgrade(node);
          return createAddChange(node);
        }
        const isPromoting = leader.state?.configuration.promoting.includes(id);
        return isPromoting ? null : { op: 'promote', id };
      },
      () => offline.has(id) || this.#toRemove.has(id) || this.#isVoter(id),
    );
    return true;
  }

  /**
   * Requests a node's removal until the node has stopped and is no longer a member.
   *
   * @returns false if that is already the case.
   */
  remove({ id }: SimNode): boolean {
    const { offline } = this.#sim;
    const isDone = (): boolean =>
      offline.has(id) && this.#sim.leaders.length > 0 && !this.#isMember(id);
    if (isDone()) return false;
    this.#toRemove.add(id);
    this.#retryUntil(() => ({ op: 'remove', id }), isDone);
    return true;
  }

  /**
   * Requests a change from the leader once per maximum election timeout, until `isDone` returns
   * true.
   * @param change returns the change to request, or null if it is already in progress.
   */
  #retryUntil(change: (leader: SimNode) => object | null, isDone: () => boolean): void {
    const { eventQueue, plan, leaders } = this.#sim;
    if (this.#isStopped || isDone()) return;
    const [leader] = leaders;
    const wanted = leader && change(leader);
    if (leader && wanted) this.change(leader, [wanted]);
    eventQueue.after(plan.settings.electionMsMax, () => this.#retryUntil(change, isDone));
  }

  /** Returns true if a leader's latest configuration, committed or not, includes the node. */
  #isMember(id: NodeId): boolean {
    return this.#sim.leaders.some((leader) => hasMember(leader, id));
  }

  #isVoter(id: NodeId): boolean {
    return this.#sim.leaders.some(({ state }) => state?.configuration.voters.includes(id));
  }

  /** Requests membership changes. Returns false if there is no connection to the node. */
  change({ id }: SimNode, changes: readonly object[]): boolean {
    return this.#sim.clients.sendAndForget(id, 'member.change', { changes });
  }
}

/** Restarts a node that still runs its previous version, which an upgraded cluster would reject. */
function finishUpgrade(node: SimNode): void {
  if (!node.isUp || node.isShuttingDown || node.runningVersion === node.version) return;
  node.kill();
  node.start();
}

function createAddChange(joiner: SimNode): object {
  const { id, incarnation, runningVersion: version } = joiner;
  const { peer, client, events } = createMember(id);
  return { op: 'add', node: { id, peer, client, events, incarnation, version } };
}

function hasMember({ state }: SimNode, id: NodeId): boolean {
  return state !== null && isMember(state.configuration, id);
}
