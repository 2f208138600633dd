import { isCongested, quorumGraceMs } from './busy-peers.ts';
import { isVoter, quorumValue } from './membership/quorum.ts';
import type { Leader, LeaderLease, RaftState } from './state/state.ts';
import type { Millis, NodeId } from './types.ts';

/**
 * The maximum number of send times recorded per heartbeat interval. Reads can start many more
 * rounds than that.
 */
const SAMPLES_PER_INTERVAL = 2;
/** The leader keeps its lease for this many maximum election timeouts after a lease read. */
const LEASE_IDLE_TIMEOUTS = 5;

/**
 * Decides whether the following heartbeats request a lease. A lease keeps the followers from failing
 * over early, so the leader requests one only while lease reads are in use.
 *
 * A reply to a later round does not show that the follower saw an earlier one. Only the latest
 * consecutive rounds that request a lease therefore count, and the first round that waives it
 * ends the lease.
 */
export function updateLeaseRequest(state: RaftState, { lease, round }: Leader): void {
  const isInUse = state.now - lease.lastReadAt < LEASE_IDLE_TIMEOUTS * state.settings.electionMsMax;
  lease.firstRound = isInUse ? Math.min(lease.firstRound, round + 1) : Number.POSITIVE_INFINITY;
}

/**
 * Records when the heartbeat of the current round was sent, so that replies can renew the lease.
 */
export function recordHeartbeatSent(state: RaftState, { lease, round }: Leader): void {
  const { heartbeatMs, electionMsMax } = state.settings;
  const { unconfirmed } = lease;
  const elapsedMs = state.now - (unconfirmed.at(-1)?.sentAt ?? Number.NEGATIVE_INFINITY);
  if (elapsedMs < heartbeatMs / SAMPLES_PER_INTERVAL) return;
  const keepMs = electionMsMax + quorumGraceMs(state);
  while (state.now - (unconfirmed[0]?.sentAt ?? state.now) > keepMs) unconfirmed.shift();
  unconfirmed.push({ round, sentAt: state.now });
}

/**
 * Moves the start of the lease to the send time of the newest recorded heartbeat that a quorum has
 * acknowledged.
 */
export function renewLease(state: RaftState, leader: Leader): void {
  const quorumRound = confirmedRound(state, leader);
  const { lease } = leader;
  const { unconfirmed } = lease;
  while ((unconfirmed[0]?.round ?? Number.POSITIVE_INFINITY) <= quorumRound) {
    const { round, sentAt } = unconfirmed.shift() as LeaderLease['unconfirmed'][number];
    lease.confirmedRound = round;
    lease.confirmedAt = sentAt;
  }
}

/**
 * Returns the newest heartbeat round that a quorum has acknowledged. The leader counts itself for
 * every round that it has sent.
 */
export function confirmedRound(state: RaftState, leader: Leader): number {
  return quorumValue(state.configuration, (id) =>
    id === state.id ? leader.round : (leader.progress.get(id)?.round ?? 0),
  );
}

/** Returns the time of the last contact with a quorum, or of the election if that is later. */
export function lastQuorumContactAt(state: RaftState, leader: Leader): Millis {
  const { electedAt, confirmedAt } = leader.lease;
  // On a congested link, every reply is old when it arrives.
  const repliedAt = (id: NodeId): Millis =>
    isCongested(state) ? (leader.progress.get(id)?.lastContactAt ?? confirmedAt) : confirmedAt;
  // A leader that is a quorum by itself is always in contact.
  const contactAt = (id: NodeId): Millis => (id === state.id ? state.now : repliedAt(id));
  return Math.max(electedAt, quorumValue(state.configuration, contactAt));
}

/**
 * Returns true if no other node can have become leader: a quorum granted this leader a lease so
 * recently that, allowing for clock drift, those voters still reject other candidates (thesis
 * §6.4.1).
 *
 * The quorum must be one of the current configuration, because only such a quorum overlaps every
 * quorum that can elect a successor. The voters may have changed since the heartbeat was confirmed,
 * so the grants are counted again for each read.
 *
 * A leader that is no longer a voter has no lease. It may have left a single voter behind, which
 * campaigns immediately after a restart (see `canCampaignImmediately`).
 *
 * A leadership transfer bypasses that protection, so there is no lease while one is in progress.
 * Once TimeoutNow has been sent, there is no lease for the rest of the term, because the message
 * may still be in flight.
 */
export function holdsLease(state: RaftState, leader: Leader): boolean {
  const { configuration, now, settings, transfer } = state;
  if (transfer !== null || leader.sentTimeoutNow) return false;
  if (!isVoter(configuration, state.id)) return false;
  const grantedAt = (id: NodeId): Millis => (id === state.id ? now : lastGrantAt(leader, id));
  return now < quorumValue(configuration, grantedAt) + settings.leaseMs;
}

/** Returns the start of the lease if `follower` has granted it, and -Infinity otherwise. */
function lastGrantAt({ lease, progress }: Leader, follower: NodeId): Millis {
  const { confirmedRound: round, firstRound, confirmedAt } = lease;
  const hasReplied = (progress.get(follower)?.round ?? 0) >= round;
  return hasReplied && round >= firstRound ? confirmedAt : Number.NEGATIVE_INFINITY;
}
