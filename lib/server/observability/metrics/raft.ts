import { enabledVersion } from '../../../raft/membership/cluster-version.ts';
import { peersOf } from '../../../raft/membership/quorum.ts';
import { trustedMatch } from '../../../raft/state/progress.ts';
import type { RaftState } from '../../../raft/state/state.ts';
import type { RaftStatus } from '../../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../../raft/types.ts';
import type { LinkEvent } from '../../../transport/network.ts';
import { Histogram, labelBy, type MetricValues } from '../../../util/metrics.ts';
import type { StatusChange } from '../../turns/status-change.ts';
import type { SnapshotEvent } from '../snapshot-events.ts';

/** Raft metrics since the node started. They are updated at most once per turn. */
export class RaftMetrics {
  /** The number of times that this node has seen a different leader, including itself. */
  leaderChanges = 0;
  elections = 0;
  /** The duration of each log sync. One sync covers a whole group commit. */
  readonly syncs = new Histogram();
  /** On the leader, the time from appending an entry to committing it. */
  readonly commits = new Histogram();
  readonly snapshots: Record<SnapshotEvent['kind'], number> = {
    taken: 0,
    failed: 0,
    received: 0,
    damaged: 0,
    sent: 0,
    lost: 0,
  };
  /** The wall-clock time at which this node last sent the end of a backup, or 0. */
  backupAt = 0;
  /** For each peer, whether it is connected and how often the connection has broken. */
  readonly links = new Map<NodeId, { up: boolean; breaks: number }>();
  /** The live state, or null before the first turn. Each turn mutates it, so read it only between turns. */
  state: RaftState | null = null;
  /** The last index and the commit index when commits were last timed. */
  #timed = { last: 0, commit: 0 };
  #lastKnownLeader: NodeId | null = null;
  /** The last index and the append time of each uncommitted batch, oldest first. */
  readonly #uncommitted: { readonly last: Index; readonly at: Millis }[] = [];

  onLeadershipChange({ previous, status }: StatusChange, state: RaftState): void {
    this.state = state;
    if (status.leader !== null && status.leader !== this.#lastKnownLeader) {
      this.leaderChanges += 1;
      this.#lastKnownLeader = status.leader;
    }
    if (status.role === 'candidate' && status.term !== previous?.term) this.elections += 1;
    const { last, commit } = previous ?? status;
    this.#timed = { last, commit };
    this.#uncommitted.length = 0;
  }

  onSnapshot({ kind }: SnapshotEvent): void {
    this.snapshots[kind] += 1;
  }

  onLink({ peer, up }: LinkEvent): void {
    const breaks = this.links.get(peer)?.breaks ?? 0;
    this.links.set(peer, { up, breaks: up ? breaks : breaks + 1 });
  }

  /** Call this after each turn. */
  timeCommits({ role, last, commit }: RaftStatus, now: Millis): void {
    if (role !== 'leader') return;
    let from = this.#timed.commit;
    if (last > this.#timed.last) this.#uncommitted.push({ last, at: now });
    this.#timed = { last, commit };
    while (this.#uncommitted[0] && this.#uncommitted[0].last <= commit) {
      const batch = this.#uncommitted[0];
      this.commits.add(now - batch.at, Math.max(0, batch.last - from));
      from = batch.last;
      this.#uncommitted.shift();
    }
  }
}

export function collectRaftMetrics(metrics: RaftMetrics, now: Millis): MetricValues {
  const { links, state } = metrics;
  // Report only current members, so that a removed node does not trigger alerts.
  const peers = state ? peersOf(state.configuration, state.id) : [];
  return {
    raftmq_leader_changes_total: metrics.leaderChanges,
    raftmq_elections_total: metrics.elections,
    raftmq_log_sync_duration_seconds: metrics.syncs,
    raftmq_commit_duration_seconds: metrics.commits,
    raftmq_snapshots_total: labelBy('event', Object.entries(metrics.snapshots)),
    raftmq_last_backup_timestamp_seconds: metrics.backupAt / 1000,
    raftmq_link_up: peers.map((peer) => [{ peer }, links.get(peer)?.up ? 1 : 0]),
    raftmq_link_breaks_total: peers.map((peer) => [{ peer }, links.get(peer)?.breaks ?? 0]),
    ...(state && stateMetrics(state, now)),
  };
}

function stateMetrics(state: RaftState, now: Millis): MetricValues {
  const { configuration, role, log } = state;
  const followers = role.name === 'leader' ? [...role.progress] : [];
  const lags = followers.map(([id, it]) => [id, log.last.index - trustedMatch(it)] as const);
  const sinceContact = followers.map(([id, it]) => [id, (now - it.lastContactAt) / 1000] as const);
  return {
    raftmq_cluster_version: enabledVersion(configuration),
    raftmq_voters: configuration.voters.length,
    raftmq_follower_lag_entries: labelBy('follower', lags),
    raftmq_follower_silence_seconds: labelBy('follower', sinceContact),
  };
}
