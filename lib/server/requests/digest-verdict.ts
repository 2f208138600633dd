import { isQuorum, isVoter } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, NodeId } from '../../raft/types.ts';

/** The checksums of one node's state, by log index, oldest first. */
export type StateSums = ReadonlyMap<Index, number>;

export type DigestVerdict =
  /** A majority of the voters has another state than this node, and agrees on it. */
  | { readonly kind: 'outvoted'; readonly index: Index; readonly nodes: readonly NodeId[] }
  /** A voter has another state, and no majority shows which one is right. */
  | { readonly kind: 'disputed' }
  | { readonly kind: 'undisputed' };

/**
 * Judges this node's state by the checksums that the other nodes have just reported.
 *
 * The nodes of a majority must agree on all checksums that they share. Otherwise a handler that stores
 * the time could outvote one node at one entry and another at the next, which would stop the cluster.
 */
export function judgeDigests(
  { id: self, configuration }: Pick<RaftStatus, 'id' | 'configuration'>,
  own: StateSums,
  reports: ReadonlyMap<NodeId, StateSums>,
): DigestVerdict {
  const compared = [...reports].flatMap(([node, sums]) => {
    const index = [...own.keys()].findLast((it) => sums.has(it));
    if (index === undefined || !isVoter(configuration, node)) return [];
    return { node, sums, index, isSame: sums.get(index) === own.get(index) };
  });
  const isMajority = (nodes: readonly NodeId[]): boolean =>
    isQuorum(configuration, (id) => nodes.includes(id));
  const differing = compared.filter(({ isSame }) => !isSame);
  for (const { index, sums } of differing) {
    const agreeing = differing.filter((it) => it.sums.has(index) && agree(it.sums, sums));
    const nodes = agreeing.map(({ node }) => node).sort((a, b) => a - b);
    // A sole voter is a majority, but is no more likely to be right than its learner.
    if (nodes.length > 1 && isMajority(nodes)) return { kind: 'outvoted', index, nodes };
  }
  const isRefuted = differing.every(({ index }) => {
    const confirming = compared.filter((it) => it.isSame && it.index >= index);
    return isMajority([self, ...confirming.map(({ node }) => node)]);
  });
  return { kind: isRefuted ? 'undisputed' : 'disputed' };
}

function agree(a: StateSums, b: StateSums): boolean {
  return [...a].every(([index, sum]) => (b.get(index) ?? sum) === sum);
}
