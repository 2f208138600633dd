import type { Outcome, Release } from '../raft/output.ts';
import type { View } from '../raft/state/status.ts';

/** What of an outcome concerns those who apply entries and serve clients. */
export type Decided = Pick<
  Outcome,
  'view' | 'accepted' | 'refused' | 'reconfigured' | 'transferred' | 'readable' | 'release'
>;

export function decidedOf(outcome: Decided): Decided {
  const { view, accepted, refused, reconfigured, transferred, readable, release } = outcome;
  return { view, accepted, refused, reconfigured, transferred, readable, release };
}

/**
 * Passes on the outcomes that say more than what to send and when to wake up. The others are turns in which a beat
 * was published or answered, twenty a second.
 */
export function eventful(): (outcome: Outcome) => boolean {
  let past: View | null = null;
  return (outcome) => {
    if (outcome.view !== past) {
      past = outcome.view;
      return true;
    }
    return saysMore(outcome);
  };
}

/** By name, and not by a loop over all parts: it is asked in every turn. */
function saysMore(outcome: Outcome): boolean {
  const { accepted, refused, reconfigured, transferred, readable, release, compact } = outcome;
  const { loads, shipments, alarms, forgetful, notices } = outcome;
  return (
    release !== null ||
    compact !== null ||
    accepted.length + refused.length + reconfigured.length + transferred.length > 0 ||
    readable.length + loads.length + shipments.length > 0 ||
    alarms.length + forgetful.length + notices.length > 0
  );
}

/** True if somebody may wait for it: not if entries were only appended, or the commit moved on. */
export function isUrgent(decided: Decided, before: Decided | null): boolean {
  const { view, refused, reconfigured, transferred, readable, release } = decided;
  const told = refused.length + reconfigured.length + transferred.length + readable.length;
  return before === null || !isSameLead(view, before.view) || release !== null || told > 0;
}

function isSameLead(a: View, b: View): boolean {
  return a.role === b.role && a.term === b.term && a.leader === b.leader;
}

/**
 * Two in one, for whoever is far behind: lists one after the other, of everything else the newer. The
 * entries are left to be read from the log. Null if a lead was won or lost between the two, which
 * nobody may miss.
 */
export function mergeDecided(older: Decided, newer: Decided): Decided | null {
  if (!isSameLead(older.view, newer.view)) return null;
  const merged = Object.entries(newer).map(([name, part]) => {
    const past = older[name as keyof Decided];
    if (Array.isArray(part) && Array.isArray(past)) return [name, [...past, ...part]];
    return [name, part ?? past];
  });
  const { release, ...decided } = Object.fromEntries(merged) as Decided;
  if (!release) return { ...decided, release };
  const install = release.install ?? older.release?.install ?? null;
  return { ...decided, release: { ...withoutEntries(release), install } };
}

/** The same to whoever reads the entries from the log. */
export function withoutEntries(release: Release): Release {
  return { ...release, entries: [] };
}
