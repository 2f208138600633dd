/**
 * Decides whether a node that has started may serve. It applies the entries that it has missed with its
 * current code, whereas other nodes may have applied them with older code under the same version.
 *
 * The node therefore logs a *barrier*, a `machine.enable` of the version that is already in effect. Every
 * node digests its state at that entry, and the new node compares its digest with theirs.
 */
import type { Index, NodeId } from '../raft/types.ts';
import { IdentityError } from '../util/errors.ts';
import { type StateReport, TRUST } from './reports.ts';

export type Verdict = {
  /** The nodes that show this node to be wrong. It is empty if none does. */
  readonly contradicting: readonly NodeId[];
  /** False while a further report could change the verdict. */
  readonly isFinal: boolean;
};

/**
 * @param peers The latest report of each other member, or null if it has sent none.
 * @param differedBefore The nodes whose state already differed before this node restarted.
 */
export function judgeState(
  barrier: Index,
  own: StateReport,
  peers: ReadonlyMap<NodeId, StateReport | null>,
  differedBefore: readonly NodeId[] = [],
): Verdict {
  const sumOf = (report: StateReport | null) =>
    report?.barriers.find(({ index }) => index === barrier)?.sum;
  const ownSum = sumOf(own);
  if (ownSum === undefined) return { contradicting: [], isFinal: own.digested >= barrier };
  const majority = Math.floor((peers.size + 1) / 2) + 1;
  const diverged = differedBefore.filter((id) => peers.has(id));
  // A node that differed from most others is itself the one that has diverged.
  const ignored = peers.size + 1 - diverged.length >= majority ? diverged : [];
  const compared = [...peers].flatMap(([id, report]) => {
    const sum = sumOf(report);
    if (sum !== ownSum && ignored.includes(id)) return [];
    return report && sum !== undefined ? [{ id, trust: report.trust, isSame: sum === ownSum }] : [];
  });
  const best = Math.max(own.trust, ...compared.map(({ trust }) => trust));
  const witnesses = compared.filter(({ trust }) => trust === best);
  // One node that has diverged must not keep the others from restarting.
  if (best === TRUST.serving && witnesses.some(({ isSame }) => isSame))
    return { contradicting: [], isFinal: true };
  const isVouchedFor =
    best > TRUST.recomputed && (best === own.trust || witnesses.some(({ isSame }) => isSame));
  // A majority that has only recomputed its state may run changed code, so it yields to a stored one.
  const agreeing = [own, ...compared.filter(({ isSame }) => isSame)];
  const hasMajority =
    agreeing.length >= majority &&
    agreeing.some(({ trust }) => trust >= Math.min(best, TRUST.stored));
  return {
    contradicting:
      isVouchedFor || hasMajority
        ? []
        : witnesses.filter(({ isSame }) => !isSame).map(({ id }) => id),
    isFinal: [...peers.values()].every((report) => report !== null && report.digested >= barrier),
  };
}

export function stateDiffersError(
  machine: string,
  barrier: Index,
  nodes: readonly NodeId[],
  directory: string,
): IdentityError {
  return new IdentityError(
    `the state of the machine ${machine} after entry ${barrier} differs from that of node ${nodes.join(', ')}, so this ` +
      'node has stopped without storing it. If a handler has changed, run the previous code on every node, and ' +
      'make the change under a new `version`. If this error then remains, the states had already diverged: delete ' +
      `${directory} to start the node anyway, and restore a backup of the node that you trust ` +
      '(docs/state-machines.md#states-that-differ)',
  );
}
