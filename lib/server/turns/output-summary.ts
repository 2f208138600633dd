import type { ApplyBatch, Output } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import { isSameLeadership } from './status-change.ts';

/** The part of a turn's output that the client service needs. */
export type OutputSummary = Pick<
  Output,
  'status' | 'accepted' | 'rejected' | 'reconfigured' | 'transferred' | 'readable' | 'applyBatch'
>;

export function summarizeOutput(output: OutputSummary): OutputSummary {
  const { status, accepted, rejected, reconfigured, transferred, readable, applyBatch } = output;
  return { status, accepted, rejected, reconfigured, transferred, readable, applyBatch };
}

/**
 * Returns a stateful predicate that is false for outputs that hold nothing for the client service.
 * An idle node produces about twenty of these a second, for its heartbeats.
 */
export function createActivityFilter(): (output: OutputSummary) => boolean {
  let previous: RaftStatus | null = null;
  return ({ status, applyBatch, accepted, rejected, reconfigured, transferred, readable }) => {
    const hasChanged = status !== previous;
    previous = status;
    return (
      hasChanged ||
      applyBatch !== null ||
      accepted.length + rejected.length + readable.length > 0 ||
      reconfigured.length + transferred.length > 0
    );
  };
}

/** Returns true if an output holds anything besides the work of ordinary writes and reads. */
export function hasNotices(output: Output): boolean {
  const { applyBatch, compact, rejected, loads, snapshotActions } = output;
  const { protocolErrors, logRegressions, warnings } = output;
  return (
    (applyBatch !== null && applyBatch.install !== null) ||
    compact !== null ||
    rejected.length + loads.length + snapshotActions.length > 0 ||
    protocolErrors.length + logRegressions.length + warnings.length > 0
  );
}

/**
 * Returns true if a client may be waiting for this output. No client waits for a turn that only
 * appended entries or advanced the commit index.
 */
export function isUrgent(summary: OutputSummary, previous: OutputSummary | null): boolean {
  const { status, rejected, reconfigured, transferred, readable, applyBatch } = summary;
  const replyCount = rejected.length + reconfigured.length + transferred.length + readable.length;
  return (
    previous === null ||
    !isSameLeadership(status, previous.status) ||
    applyBatch !== null ||
    replyCount > 0
  );
}

/**
 * Merges two consecutive outputs for a consumer that has fallen behind. Lists are concatenated; for
 * other fields the newer value wins. Entries are dropped, so the consumer must read them from the
 * log. Returns null if the role, term or leader changed, because the consumer must see every such
 * change.
 */
export function mergeSummaries(older: OutputSummary, newer: OutputSummary): OutputSummary | null {
  if (!isSameLeadership(older.status, newer.status)) return null;
  const merged = Object.entries(newer).map(([name, value]) => {
    const previous = older[name as keyof OutputSummary];
    if (Array.isArray(value) && Array.isArray(previous)) return [name, [...previous, ...value]];
    return [name, value ?? previous];
  });
  const { applyBatch, ...summary } = Object.fromEntries(merged) as OutputSummary;
  if (!applyBatch) return { ...summary, applyBatch };
  const install = applyBatch.install ?? older.applyBatch?.install ?? null;
  return { ...summary, applyBatch: { ...withoutEntries(applyBatch), install } };
}

/** Drops the entries of a batch, so that the consumer reads them from the log instead. */
export function withoutEntries(batch: ApplyBatch): ApplyBatch {
  return { ...batch, entries: [] };
}
