import type { Input } from './input.ts';
import { isQuorum, votersOf } from './membership/quorum.ts';
import type { Message } from './message.ts';
import { isElectable, type RaftState } from './state/state.ts';
import { isUpToDate, type Millis, type NodeId } from './types.ts';

/**
 * Fast failover. When a leader's process dies, its connections close at once, so its followers
 * need not wait for an election timeout:
 *
 *     link to the leader closes ─► leader is suspected ─► pre-votes in rank order ─► election
 *
 * A follower that suspects its leader drops leader stickiness (thesis §4.2.3). A pre-vote still
 * needs a quorum, so one broken link deposes nobody.
 *
 * A closed connection does not prove that the leader is dead, and a live leader may be serving
 * lease reads. A follower that has granted a lease therefore waits until it has expired (see
 * leader-lease.ts). All other safety properties of Raft are independent of timing.
 */

/** The first candidate waits this fraction of a heartbeat interval for the others to notice. */
const FIRST_DELAY_FRACTION = 1 / 25;
/** Each further candidate waits this fraction of a heartbeat interval for the one before it. */
const RANK_DELAY_FRACTION = 1 / 5;
/** A pre-vote that arrives this fraction of a heartbeat interval after the loss has come from afar. */
const FAR_FRACTION = 2 / 5;
/**
 * A link that returns within this fraction of the minimum election timeout was only reset, because
 * a process takes longer to restart.
 */
const RESET_FRACTION = 2 / 3;
/**
 * After such a reset, a node ignores closed connections for this many maximum election timeouts.
 * A network that keeps resetting connections then causes one election instead of one per reset.
 */
const SUSPENSION_TIMEOUTS = 10;

/** Starts to suspect the leader when the link to it closes, and stops when the link returns. */
export function onLinkChanged(state: RaftState, { peer, up }: Input<'LinkChanged'>): void {
  const { failover, role, hard, now, settings } = state;
  const others = failover.connected.filter((id) => id !== peer);
  failover.connected = up ? [...others, peer] : others;
  if (up) {
    if (failover.lostLink?.leader !== peer) return;
    if (now - failover.lostLink.at < RESET_FRACTION * settings.electionMsMin)
      failover.suspendedUntil = now + SUSPENSION_TIMEOUTS * settings.electionMsMax;
    failover.lostLink = null;
    endFailover(state);
  } else if (role.name === 'follower' && role.leader === peer) {
    failover.lostLink = { leader: peer, term: hard.term, at: now };
    failover.isLeaderSuspected = true;
    failover.campaignAt = now + campaignDelayMs(state);
  }
}

/**
 * Ranks the voters that this node is connected to by ID, as the tie-break between precandidates
 * does. Followers do not know each other's logs, so `onFailoverPreVote` corrects the order.
 */
function campaignDelayMs({ configuration, failover, id, settings }: RaftState): Millis {
  const ahead = votersOf(configuration).filter(
    (voter) => voter < id && failover.connected.includes(voter),
  );
  return (FIRST_DELAY_FRACTION + ahead.length * RANK_DELAY_FRACTION) * settings.heartbeatMs;
}

/** Stops suspecting the leader. */
export function endFailover({ failover }: RaftState): void {
  failover.isLeaderSuspected = false;
  failover.campaignAt = Number.POSITIVE_INFINITY;
}

/**
 * Handles a message from the current leader. The last messages of a dead leader use other
 * connections and may be read after its link has closed, so they only postpone the pre-vote.
 */
export function recordLeaderMessage(state: RaftState): void {
  const { failover, hard, now, settings } = state;
  const { lostLink, isLeaderSuspected, campaignAt } = failover;
  if (!isLeaderSuspected) return;
  if (lostLink?.term !== hard.term || now - lostLink.at >= settings.heartbeatMs) endFailover(state);
  else failover.campaignAt = Math.max(campaignAt, now + campaignDelayMs(state));
}

/** Records the lease that this node grants by replying to a heartbeat that does not waive it. */
export function recordLeaseGrant({ failover, now }: RaftState, m: Message<'Heartbeat'>): void {
  if (!m.withoutLease) failover.leaseGrantedAt = now;
}

/** Returns true if this node may replace its leader without waiting for an election timeout. */
export function canFailOver({ failover, now, settings }: RaftState): boolean {
  return (
    failover.isLeaderSuspected &&
    now >= failover.suspendedUntil &&
    now - failover.leaseGrantedAt >= settings.electionMsMin
  );
}

/**
 * Returns true if an early pre-vote is due, and schedules the next attempt. A voter may not have
 * noticed the closed connection yet, so attempts repeat until the election timeout takes over.
 */
export function takeFailoverAttempt(state: RaftState): boolean {
  const { failover, hard, now, settings } = state;
  const { lostLink, campaignAt } = failover;
  if (now < campaignAt) return false;
  const isCurrent = lostLink?.term === hard.term && now < lostLink.at + settings.electionMsMin;
  failover.campaignAt = isCurrent ? now + settings.heartbeatMs : Number.POSITIVE_INFINITY;
  return isCurrent && canFailOver(state);
}

/**
 * Returns true if this node should win the tie-break against a rival with a lower ID. A rival whose
 * pre-vote arrives late is far from the former leader, and so probably from the clients. Rejecting it
 * costs no round trip, because it is about to grant the pre-vote that completes this node's quorum.
 */
export function hasHeadStart(state: RaftState, rival: NodeId, m: Message<'PreVote'>): boolean {
  const { role, failover, configuration, hard, id, log, now, settings } = state;
  if (role.name !== 'precandidate' || role.votes.has(rival) || rival > id) return false;
  if (!canFailOver(state) || !failover.connected.includes(rival)) return false;
  const elapsedMs = now - (failover.lostLink?.at ?? now);
  const isLate =
    elapsedMs >= FAR_FRACTION * settings.heartbeatMs && elapsedMs < settings.electionMsMin;
  const canWin = m.term === hard.term + 1 && isUpToDate(log.last, m.last);
  return isLate && canWin && isQuorum(configuration, (voter) => voter === id || voter === rival);
}

/**
 * Reschedules this node's early pre-vote after it has answered that of `candidate`. It gives a
 * candidate that it supports time to win, and goes next if its own log blocks the candidate.
 */
export function onFailoverPreVote(
  state: RaftState,
  candidate: NodeId,
  m: Message<'PreVote'>,
): void {
  const { configuration, failover, hard, now, settings } = state;
  const isConnected = (id: NodeId): boolean => failover.connected.includes(id);
  if (failover.campaignAt === Number.POSITIVE_INFINITY || m.term <= hard.term) return;
  if (!isElectable(state, m.last)) {
    if (!isQuorum(configuration, isConnected)) failover.campaignAt = now;
  } else if (isConnected(candidate)) {
    failover.campaignAt = Math.max(failover.campaignAt, now + settings.heartbeatMs);
  }
}
