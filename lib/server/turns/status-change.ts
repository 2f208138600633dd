import type { EventFields } from '../../protocol/events.ts';
import {
  committedConfiguration,
  committedVersion,
  hasSameCommittedConfiguration,
} from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';

/** The status after a turn, and after the turn before it. `previous` is null for the first turn. */
export type StatusChange = { readonly previous: RaftStatus | null; readonly status: RaftStatus };

export type VersionChange = EventFields['cluster.version'];

/**
 * Returns false if a turn has at most appended, committed or compacted ordinary entries. That is
 * true of nearly all turns, so this check is cheap rather than exact.
 */
export function mayHaveChanged(previous: RaftStatus | null, status: RaftStatus): boolean {
  return (
    previous === null ||
    !isSameLeadership(previous, status) ||
    previous.hasCommitted !== status.hasCommitted ||
    previous.configurations !== status.configurations ||
    (previous.commit < previous.configurationIndex && previous.commit !== status.commit)
  );
}

export function isSameLeadership(a: RaftStatus, b: RaftStatus): boolean {
  return a.role === b.role && a.term === b.term && a.leader === b.leader;
}

/** Returns true if the role, the term or the leader has changed. */
export function isLeadershipChange({ previous, status }: StatusChange): boolean {
  return previous === null || !isSameLeadership(previous, status);
}

/** Returns true if the latest or the committed configuration has changed. */
export function isMembershipChange({ previous, status }: StatusChange): boolean {
  return (
    previous?.configuration !== status.configuration ||
    !hasSameCommittedConfiguration(previous, status)
  );
}

/**
 * Returns the change of the committed cluster version, or null. A restarted node commits old entries
 * again, so changes up to `lastAtStart`, the end of its log at startup, are ignored.
 */
export function findVersionChange(
  { previous, status }: StatusChange,
  lastAtStart: Index,
): VersionChange | null {
  if (previous === null || committedConfiguration(status).index <= lastAtStart) return null;
  const [from, to] = [committedVersion(previous), committedVersion(status)];
  return from === to ? null : { from, to };
}
