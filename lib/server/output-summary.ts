import type { ApplyBatch, Output } from '../raft/output.ts';
import type { RaftStatus } from '../raft/state/status.ts';

/** What of an outcome concerns those who apply entries and serve clients. */
export type OutputSummary = Pick<
  Output,
  'status' | 'accepted' | 'rejected' | 'reconfigured' | 'transferred' | 'readable' | 'applyBatch'
>;

export function summarizeOutput(output: OutputSummary): OutputSummary {
  const { status, accepted, rejected, reconfigured, transferred, readable, applyBatch } = output;
  return { status, accepted, rejected, reconfigured, transferred, readable, applyBatch };
}

/**
 * Passes on the outcomes that say more than what to send and when to wake up. The others are turns in which a beat
 * was published or answered, twenty a second.
 */
export function createActivityFilter(): (output: Output) => boolean {
  let previous: RaftStatus | null = null;
  return (output) => {
    if (output.status !== previous) {
      previous = output.status;
      return true;
    }
    return hasActivity(output);
  };
}

/** By name, and not by a loop over all parts: it is asked in every turn. */
function hasActivity(output: Output): boolean {
  const { accepted, rejected, reconfigured, transferred, readable, applyBatch, compact } = output;
  const { loads, snapshotActions, protocolErrors, logRegressions, warnings } = output;
  return (
    applyBatch !== null ||
    compact !== null ||
    accepted.length + rejected.length + reconfigured.length + transferred.length > 0 ||
    readable.length + loads.length + snapshotActions.length > 0 ||
    protocolErrors.length + logRegressions.length + warnings.length > 0
  );
}

/** True if somebody may wait for it: not if entries were only appended, or the commit moved on. */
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

function isSameLeadership(a: RaftStatus, b: RaftStatus): boolean {
  return a.role === b.role && a.term === b.term && a.leader === b.leader;
}

/**
 * Two in one, for whoever is far behind: lists one after the other, of everything else the newer. The
 * entries are left to be read from the log. Null if a lead was won or lost between the two, which
 * nobody may miss.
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

/** The same to whoever reads the entries from the log. */
export function withoutEntries(release: ApplyBatch): ApplyBatch {
  return { ...release, entries: [] };
}
