import type { ApplyBatch, Output } from '../raft/output.ts';
import type { RaftStatus } from '../raft/state/status.ts';

/** What of an outcome concerns those who apply entries and serve clients. */
export type Decided = Pick<
  Output,
  'status' | 'accepted' | 'rejected' | 'reconfigured' | 'transferred' | 'readable' | 'applyBatch'
>;

export function decidedOf(outcome: Decided): Decided {
  const { status, accepted, rejected, reconfigured, transferred, readable, applyBatch } = outcome;
  return { status, accepted, rejected, reconfigured, transferred, readable, applyBatch };
}

/**
 * Passes on the outcomes that say more than what to send and when to wake up. The others are turns in which a beat
 * was published or answered, twenty a second.
 */
export function eventful(): (outcome: Output) => boolean {
  let past: RaftStatus | null = null;
  return (outcome) => {
    if (outcome.status !== past) {
      past = outcome.status;
      return true;
    }
    return saysMore(outcome);
  };
}

/** By name, and not by a loop over all parts: it is asked in every turn. */
function saysMore(outcome: Output): boolean {
  const { accepted, rejected, reconfigured, transferred, readable, applyBatch, compact } = outcome;
  const { loads, snapshotActions, protocolErrors, logRegressions, warnings } = outcome;
  return (
    applyBatch !== null ||
    compact !== null ||
    accepted.length + rejected.length + reconfigured.length + transferred.length > 0 ||
    readable.length + loads.length + snapshotActions.length > 0 ||
    protocolErrors.length + logRegressions.length + warnings.length > 0
  );
}

/** True if somebody may wait for it: not if entries were only appended, or the commit moved on. */
export function isUrgent(decided: Decided, before: Decided | null): boolean {
  const { status, rejected, reconfigured, transferred, readable, applyBatch } = decided;
  const told = rejected.length + reconfigured.length + transferred.length + readable.length;
  return before === null || !isSameLead(status, before.status) || applyBatch !== null || told > 0;
}

function isSameLead(a: RaftStatus, b: RaftStatus): boolean {
  return a.role === b.role && a.term === b.term && a.leader === b.leader;
}

/**
 * Two in one, for whoever is far behind: lists one after the other, of everything else the newer. The
 * entries are left to be read from the log. Null if a lead was won or lost between the two, which
 * nobody may miss.
 */
export function mergeDecided(older: Decided, newer: Decided): Decided | null {
  if (!isSameLead(older.status, newer.status)) return null;
  const merged = Object.entries(newer).map(([name, part]) => {
    const past = older[name as keyof Decided];
    if (Array.isArray(part) && Array.isArray(past)) return [name, [...past, ...part]];
    return [name, part ?? past];
  });
  const { applyBatch, ...decided } = Object.fromEntries(merged) as Decided;
  if (!applyBatch) return { ...decided, applyBatch };
  const install = applyBatch.install ?? older.applyBatch?.install ?? null;
  return { ...decided, applyBatch: { ...withoutEntries(applyBatch), install } };
}

/** The same to whoever reads the entries from the log. */
export function withoutEntries(release: ApplyBatch): ApplyBatch {
  return { ...release, entries: [] };
}
