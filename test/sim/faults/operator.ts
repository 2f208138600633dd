import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import type { SimNode } from '../../../lib/sim/env/node.ts';
import { hasMember, MembershipOperator } from '../../../lib/sim/faults/membership-changes.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import type { FullSimulation } from '../simulation.ts';

/** An operator that knows which configurations its requests can produce, and awaits the notice of a removal. */
export class FullOperator extends MembershipOperator {
  declare protected readonly sim: FullSimulation;
  /** Nodes that an operator has asked to promote or demote. */
  readonly #pendingVoteChanges = new Set<NodeId>();

  /** Returns the configuration that results once all requested removals are complete. */
  withoutRemoved(configuration: Configuration): Configuration {
    const stays = (id: NodeId): boolean => !this.toRemove.has(id);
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

  override findPendingChange(nodes: readonly SimNode[]): string | null {
    const uninformed = nodes.find((node) => this.#awaitsRemovalNotice(node));
    const notice = uninformed ? `n${uninformed.id} has not learned of its removal` : null;
    return super.findPendingChange(nodes) ?? notice;
  }

  /**
   * Returns true if a removed node can still learn of its removal. Only the leader can notify it,
   * and the node connects only to the peers in its own configuration.
   */
  #awaitsRemovalNotice(node: SimNode): boolean {
    if (!isSpare(node.id) || !this.toRemove.has(node.id) || !node.isServing) return false;
    if (!this.sim.checker.forNode(node.id)?.hasJoined()) return false;
    return this.sim.leaders.some(({ id }) => hasMember(node, id));
  }
}
