/**
 * A restore has moved the revision directly from `from` to `to`. A revision between the two can only
 * come from the original cluster, whose changes after `from` are lost.
 */
export type RevisionGap = readonly [from: number, to: number];

/** Returns the gap that contains `rev`, or null if no restore has skipped that revision. */
export function findGap(gaps: readonly RevisionGap[] | undefined, rev: number): RevisionGap | null {
  return gaps?.find(([from, to]) => from < rev && rev < to) ?? null;
}

export function describeGap([from]: RevisionGap, rev: number): string {
  return (
    `cannot resume after revision ${rev}: the cluster was restored to revision ${from}, so the ` +
    'changes between them were undone. Read the current keys and watch from that revision'
  );
}
