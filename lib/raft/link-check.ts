import { quorumValue } from './membership/quorum.ts';
import type { Progress } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { Millis, NodeId } from './types.ts';

/**
 * Extends check-quorum (thesis §6.2) to the connections that carry entries.
 *
 * Published heartbeats and their replies use connections that the followers opened, so they keep
 * flowing when a firewall blocks the leader's own connections. The leader therefore also needs
 * proof that its direct messages arrive. Any reply to entries or to a snapshot chunk is proof.
 *
 * An idle follower sends no such reply, and neither does one that waits for its disk. It gets a
 * *link check* instead: a heartbeat whose round is never published. The check queues behind the
 * entries on the same connection, and the follower answers it without waiting for its disk.
 */

/** After this many maximum election timeouts without proof, replication counts as stalled. */
const STALLED_AFTER_TIMEOUTS = 2;
/** After this many maximum election timeouts without proof, the leader steps down. */
const STEP_DOWN_AFTER_TIMEOUTS = 3;
/**
 * The lowest bandwidth that the leader allows for, about 130 kbit/s. The long wait that results for
 * a large message ends early if TCP gives up on the connection.
 */
const BYTES_PER_MS_MIN = 16;

/** Records proof that a direct message reached the follower. */
export function recordDelivery(
  { now }: RaftState,
  progress: Progress,
  bytesInTransit: number,
): void {
  progress.deliveredAt = now;
  progress.bytesInTransit = bytesInTransit;
  progress.hasSendFailed = false;
}

/** Records a heartbeat reply as proof of delivery if it answers the latest link check. */
export function recordLinkCheckReply(
  state: RaftState,
  { linkCheck }: Leader,
  progress: Progress,
  round: number,
): void {
  if (round === 0 || round !== linkCheck.round) return;
  const isDrained = progress.sentAtRound < round;
  recordDelivery(state, progress, isDrained ? 0 : progress.bytesInTransit);
}

/** Returns the followers that need a link check now. */
export function findLinksToCheck({ now, settings }: RaftState, leader: Leader): readonly NodeId[] {
  const ids: NodeId[] = [];
  if (now - leader.linkCheck.sentAt < settings.electionMsMin) return ids;
  for (const [id, progress] of leader.progress) {
    // After a failed send, the probe must go first. Otherwise, a link that breaks on every large
    // message would pass the check each time it reconnects.
    const isProbePostponed = progress.mode === 'probe' && progress.sentAtRound === 0;
    if (now - progress.deliveredAt >= settings.electionMsMax && !isProbePostponed) ids.push(id);
  }
  return ids;
}

/**
 * Gives followers the usual time to answer a link check that is late because the leader was blocked.
 * The write that blocked it is about to block them too, and the two waits must not add up.
 */
export function allowForLateCheck(
  { now, settings, runningPeers }: RaftState,
  leader: Leader,
): void {
  const lateMs = now - leader.nextHeartbeatAt;
  if (lateMs < settings.heartbeatMs) return;
  for (const [id, progress] of leader.progress) {
    const { deliveredAt } = progress;
    if (leader.linkCheck.sentAt > deliveredAt || !runningPeers.includes(id)) continue;
    const overdueMs = now - deliveredAt - settings.electionMsMax;
    progress.deliveredAt += Math.max(0, Math.floor(Math.min(lateMs, overdueMs)));
  }
}

/** Returns true if this node is a leader whose direct messages are overdue at a quorum. */
export function isReplicationStalled(state: Omit<RaftState, 'status'>): boolean {
  const { role, now, settings } = state;
  if (role.name !== 'leader') return false;
  return now >= quorumDeliveryAt(state, role) + STALLED_AFTER_TIMEOUTS * settings.electionMsMax;
}

/** Returns the time at which the leader steps down unless more of its messages arrive. */
export function replicationDeadline(state: RaftState, leader: Leader): Millis {
  return quorumDeliveryAt(state, leader) + STEP_DOWN_AFTER_TIMEOUTS * state.settings.electionMsMax;
}

/**
 * Returns the time of the last delivery to a quorum, plus the time for the entries in transit.
 * Snapshot chunks need no extra time, because their sender adapts them to the link.
 */
function quorumDeliveryAt(state: Omit<RaftState, 'status'>, leader: Leader): Millis {
  return quorumValue(state.configuration, (id) => {
    // The leader has no progress record for itself.
    const progress = leader.progress.get(id);
    if (!progress) return Number.POSITIVE_INFINITY;
    if (progress.hasSendFailed) return progress.deliveredAt;
    return progress.deliveredAt + progress.bytesInTransit / BYTES_PER_MS_MIN;
  });
}
