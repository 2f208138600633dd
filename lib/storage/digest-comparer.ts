import type { NodeId } from '../raft/types.ts';
import type { DigestComparison, DigestTracker, StateDigest } from './state-machine-hooks.ts';

/** Compares a state machine's digests with those of other nodes. Subclasses compute the digests. */
export abstract class DigestComparer implements DigestTracker {
  /** The retained digests, oldest first. */
  abstract readonly recent: readonly StateDigest[];
  /** True while a voter has another state, and no majority shows which one is right. */
  isDisputed = false;
  protected readonly differingNodes = new Set<NodeId>();

  /** The nodes whose most recently compared digest did not match the local one. */
  get differing(): readonly NodeId[] {
    return [...this.differingNodes];
  }

  /**
   * Compares the digests that `node` reported with the local ones.
   * @returns The result for the newest index that both nodes have, or null if one node lags so far
   * that they have none in common.
   */
  compare(node: NodeId, theirs: readonly StateDigest[]): DigestComparison | null {
    const byIndex = new Map(theirs.map((digest) => [digest.index, digest]));
    const common = this.recent.findLast(({ index }) => byIndex.has(index));
    if (!common) return null;
    const isSame = this.isSame(common, byIndex.get(common.index) as StateDigest);
    if (isSame) this.differingNodes.delete(node);
    else this.differingNodes.add(node);
    return { index: common.index, isSame };
  }

  /** Forgets the nodes that have left the cluster, which can never be compared again. */
  retainMembers(members: readonly NodeId[]): void {
    for (const node of this.differingNodes)
      if (!members.includes(node)) this.differingNodes.delete(node);
  }

  protected isSame(ours: StateDigest, theirs: StateDigest): boolean {
    return ours.sum === theirs.sum;
  }
}
