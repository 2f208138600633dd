import type { Configuration, Millis } from '../../../lib/raft/types.ts';
import { HealedCluster } from '../../../lib/sim/checkers/healed-cluster.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { FullNode } from '../env/node.ts';
import type { FullSimulation } from '../simulation.ts';
import { isQuorum } from './members.ts';

/** The healed nodes of a `FullSimulation`, with helpers for checking Raft itself. */
export class FullCluster extends HealedCluster<FullSimulation> {
  without(node: FullNode): readonly FullNode[] {
    return this.healthy.filter((other) => other !== node);
  }

  /** Returns true if `nodes` form a quorum in the leader's configuration. */
  isQuorum(nodes: readonly FullNode[]): boolean {
    const configuration = this.leader.state?.configuration as Configuration;
    return isQuorum(configuration, (id) => nodes.some((node) => node.id === id));
  }

  /** Sends `count` random requests to a node at once. Returns the ID of the first. */
  sendRequests({ id }: FullNode, count: number, timeoutMs: Millis): number {
    const ids = Array.from({ length: count }, () => this.sim.clients.sendOnce(id, null, timeoutMs));
    return ids[0] ?? 0;
  }

  /** Checks that the term of `nodes` does not change for `ms`, so there is no needless election. */
  async checkTermsStable(nodes: readonly FullNode[], ms: Millis, when: string): Promise<void> {
    const terms = nodes.map(({ state }) => state?.hard.term);
    await this.run(ms);
    nodes.forEach(({ id, state }, i) => {
      if (state?.hard.term === terms[i]) return;
      const change = `from term ${terms[i]} to ${state?.hard.term}`;
      throw new Violation('service', `n${id} moved ${change} ${when}`);
    });
  }

  override async checkDatabasesEqual(replayMs: Millis = 0): Promise<void> {
    await super.checkDatabasesEqual(replayMs);
    for (const { id } of this.healthy) this.sim.checker.checkHasCommitted(id);
  }
}
