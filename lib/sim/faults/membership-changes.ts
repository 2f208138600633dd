import { isMember } from '../../raft/membership/quorum.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SimNode } from '../env/node.ts';
import { createMember, isSpare } from '../identity.ts';
import type { Simulation } from '../simulation.ts';

/**
 * A simulated operator that changes the membership. It does not wait for replies, and retries until
 * the configuration is as requested.
 */
export class MembershipOperator {
  protected readonly sim: Simulation;
  protected readonly toRemove = new Set<NodeId>();
  #isStopped = false;

  constructor(sim: Simulation) {
    this.sim = sim;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Describes a requested change to one of `nodes` that is not complete yet, or returns null. */
  findPendingChange(nodes: readonly SimNode[]): string | null {
    for (const { id } of nodes.filter(({ id }) => isSpare(id))) {
      if (!this.toRemove.has(id)) {
        if (!this.#isVoter(id)) return `n${id} is not a voter yet`;
      } else if (this.#isMember(id)) return `n${id} has not been removed yet`;
    }
    return null;
  }

  /**
   * Starts a spare node and adds it to the cluster, as lib/server/startup/join.ts does. If the node is too
   * slow to be promoted automatically, the operator promotes it.
   *
   * @returns false if the node has been started or removed before.
   */
  join(node: SimNode): boolean {
    const { id } = node;
    const { offline } = this.sim;
    if (node.host.generation > 0 || this.toRemove.has(id)) return false;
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
      () => offline.has(id) || this.toRemove.has(id) || this.#isVoter(id),
    );
    return true;
  }

  /**
   * Requests a node's removal until the node has stopped and is no longer a member.
   *
   * @returns false if that is already the case.
   */
  remove({ id }: SimNode): boolean {
    const { offline } = this.sim;
    const isDone = (): boolean =>
      offline.has(id) && this.sim.leaders.length > 0 && !this.#isMember(id);
    if (isDone()) return false;
    this.toRemove.add(id);
    this.#retryUntil(() => ({ op: 'remove', id }), isDone);
    return true;
  }

  /**
   * Requests a change from the leader once per maximum election timeout, until `isDone` returns
   * true.
   * @param change returns the change to request, or null if it is already in progress.
   */
  #retryUntil(change: (leader: SimNode) => object | null, isDone: () => boolean): void {
    const { eventQueue, plan, leaders } = this.sim;
    if (this.#isStopped || isDone()) return;
    const [leader] = leaders;
    const wanted = leader && change(leader);
    if (leader && wanted) this.change(leader, [wanted]);
    eventQueue.after(plan.settings.electionMsMax, () => this.#retryUntil(change, isDone));
  }

  /** Returns true if a leader's latest configuration, committed or not, includes the node. */
  #isMember(id: NodeId): boolean {
    return this.sim.leaders.some((leader) => hasMember(leader, id));
  }

  #isVoter(id: NodeId): boolean {
    return this.sim.leaders.some(({ state }) => state?.configuration.voters.includes(id));
  }

  /** Requests membership changes. Returns false if there is no connection to the node. */
  change({ id }: SimNode, changes: readonly object[]): boolean {
    return this.sim.clients.sendAndForget(id, 'member.change', { changes });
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

export function hasMember({ state }: SimNode, id: NodeId): boolean {
  return state !== null && isMember(state.configuration, id);
}
