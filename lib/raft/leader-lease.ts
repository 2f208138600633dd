import { quorumValue } from './membership/quorum.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/** Beats are noted at most so often in an interval: reads make many. */
const SAMPLES_PER_INTERVAL = 2;

/** The beat of `round` is published in this turn. */
export function recordHeartbeatSent(state: RaftState, { lease, round }: Leader): void {
  const { heartbeatMs, electionMsMax } = state.settings;
  const { unconfirmed } = lease;
  const elapsedMs = state.now - (unconfirmed.at(-1)?.sentAt ?? Number.NEGATIVE_INFINITY);
  if (elapsedMs < heartbeatMs / SAMPLES_PER_INTERVAL) return;
  while (state.now - (unconfirmed[0]?.sentAt ?? state.now) > electionMsMax) unconfirmed.shift();
  unconfirmed.push({ round, sentAt: state.now });
}

/** Answers have come: perhaps those of a quorum. */
export function renewLease(state: RaftState, leader: Leader): void {
  const confirmed = confirmedRound(state, leader);
  const { lease } = leader;
  const { unconfirmed } = lease;
  while ((unconfirmed[0]?.round ?? Number.POSITIVE_INFINITY) <= confirmed) {
    lease.confirmedAt = unconfirmed.shift()?.sentAt ?? lease.confirmedAt;
  }
}

/** The newest beat that a quorum has answered; our own answer is that we published it. */
export function confirmedRound(state: RaftState, leader: Leader): number {
  return quorumValue(state.configuration, (id) =>
    id === state.id ? leader.round : (leader.progress.get(id)?.round ?? 0),
  );
}

/** Since when nobody has answered this leader: its last contact, or its election. */
export function lastQuorumContactAt(state: RaftState, leader: Leader): Millis {
  return Math.max(leader.lease.electedAt, leaseStartAt(state, leader));
}

/** Now, for a leader that is a quorum by itself. */
function leaseStartAt(state: RaftState, { lease }: Leader): Millis {
  return quorumValue(state.configuration, (id) =>
    id === state.id ? state.now : lease.confirmedAt,
  );
}

/**
 * True if nobody else can lead yet: a quorum has followed this leader so recently that by their
 * clocks, too, they must be loyal to it (thesis §6.4.1). Voters are not loyal when the leader itself
 * asked somebody to stand for election, so from the first thought of it there is no lease, and once
 * TimeoutNow has left never again in the term: it may be under way still.
 */
export function holdsLease(state: RaftState, leader: Leader): boolean {
  const { now, settings, transfer } = state;
  if (transfer !== null || leader.sentTimeoutNow) return false;
  return now < leaseStartAt(state, leader) + settings.leaseMs;
}
