import { isReplicationStalled } from '../link-check.ts';
import { isRemoved, latestConfiguration } from './configurations.ts';
import type { CatchUp } from './progress.ts';
import { hasCommitted, leaderOf, type RaftState } from './state.ts';
import type { RaftStatus } from './status.ts';

/** Builds a new status object from the state. */
export function buildStatus(state: Omit<RaftState, 'status'>): RaftStatus {
  const { id, role, hard, commit, log, snapshot, configurations } = state;
  const { index, configuration } = latestConfiguration(state);
  return {
    id,
    role: role.name,
    term: hard.term,
    leader: leaderOf(state),
    commit,
    hasCommitted: role.name === 'leader' && hasCommitted(state),
    isReplicationStalled: isReplicationStalled(state),
    first: log.first,
    last: log.last.index,
    snapshot: snapshot?.index ?? 0,
    configuration,
    configurationIndex: index,
    configurations,
    catchingUp: role.name === 'leader' ? role.catchUps : NO_CATCH_UPS,
    isRemoved: isRemoved(state),
  };
}

const NO_CATCH_UPS: readonly CatchUp[] = [];

/** Returns the status after a turn, reusing the previous object if nothing changed. */
export function refreshStatus(state: RaftState): RaftStatus {
  const status = buildStatus(state);
  return isSameStatus(status, state.status) ? state.status : status;
}

/**
 * Returns true if two statuses are equal. This runs on every turn, so it skips the fields that are
 * constant or derived from the compared ones.
 */
function isSameStatus(a: RaftStatus, b: RaftStatus): boolean {
  return (
    a.commit === b.commit &&
    a.last === b.last &&
    a.role === b.role &&
    a.term === b.term &&
    a.leader === b.leader &&
    a.isReplicationStalled === b.isReplicationStalled &&
    a.first === b.first &&
    a.snapshot === b.snapshot &&
    a.configurations === b.configurations &&
    a.catchingUp === b.catchingUp &&
    a.isRemoved === b.isRemoved
  );
}
