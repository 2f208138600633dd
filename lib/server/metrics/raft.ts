import { enabledVersion } from '../../raft/membership/cluster-version.ts';
import { peersOf } from '../../raft/membership/quorum.ts';
import type { Output } from '../../raft/output.ts';
import { trustedMatch } from '../../raft/state/progress.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { LinkEvent } from '../../transport/network.ts';
import { majority } from '../../util/majority.ts';
import { by, Durations, type Numbers } from '../../util/metrics.ts';
import type { SnapshotNews } from '../snapshots/events.ts';

type Event = SnapshotNews['kind'];

/** What the loop of a node has done since it started, counted once a turn or less. */
export class RaftCounts {
  /** Leaders that this node has learned of, itself too. */
  leaderChanges = 0;
  elections = 0;
  /** Syncs of the log, each of all that waited for the one before. */
  readonly syncs = new Durations();
  /** Of a leader: how long it took from an entry in its log to one that is committed. */
  readonly commits = new Durations();
  readonly snapshots: Record<Event, number> = {
    taken: 0,
    failed: 0,
    received: 0,
    damaged: 0,
    sent: 0,
    lost: 0,
  };
  /** Whether there is a link to each of the other nodes, and how often it went down. */
  readonly links = new Map<NodeId, { up: boolean; breaks: number }>();
  /** As the last turn left it. For a look between two turns: the next one changes it. */
  state: RaftState | null = null;
  /** Since when it has known of no leader; null while it does. */
  leaderlessSince: Millis | null = null;
  /** All that was known to be committed then is in the database; -Infinity before it has what the log held at the start. */
  freshAt: Millis = Number.NEGATIVE_INFINITY;
  /** What the database is to have next to be called fresh, and as of when. */
  #goal: Index | null = null;
  #goalAt: Millis = Number.NEGATIVE_INFINITY;
  #view: RaftStatus | null = null;
  #leader: NodeId | null = null;
  /** Ends of runs that are not committed yet, oldest first. */
  readonly #runs: { readonly last: Index; readonly at: Millis }[] = [];

  turned({ state, status }: Pick<Output, 'state' | 'status'>): void {
    this.state = state;
    const past = this.#view;
    if (status === past) return;
    this.#view = status;
    if (status.leader !== null) this.leaderlessSince = null;
    else this.leaderlessSince ??= state.now;
    if (status.leader !== null && status.leader !== this.#leader) {
      this.leaderChanges += 1;
      this.#leader = status.leader;
    }
    if (status.role === 'candidate' && status.term !== past?.term) this.elections += 1;
    if (status.role === 'leader') this.#timeCommits(status, past, state.now);
    else this.#runs.length = 0;
  }

  link({ peer, up }: LinkEvent): void {
    const breaks = this.links.get(peer)?.breaks ?? 0;
    this.links.set(peer, { up, breaks: up ? breaks : breaks + 1 });
  }

  /** To be called now and then. @param applied the last entry that is in the database. */
  look(now: Millis, applied: Index): void {
    if (this.state === null) return;
    const { log, commit, leaderCommit } = this.state;
    this.#goal ??= log.last.index;
    // what the log held at the start may have been replaced by less
    const isFirst = this.freshAt === Number.NEGATIVE_INFINITY;
    if (applied < (isFirst ? Math.min(this.#goal, log.last.index) : this.#goal)) return;
    this.freshAt = isFirst ? now : this.#goalAt;
    this.#goal = Math.max(commit, leaderCommit.index);
    this.#goalAt = now;
  }

  #timeCommits({ last, commit }: RaftStatus, past: RaftStatus | null, now: Millis): void {
    let from = past?.commit ?? commit;
    if (last > (past?.last ?? last)) this.#runs.push({ last, at: now });
    for (let run = this.#runs[0]; run && run.last <= commit; run = this.#runs[0]) {
      this.commits.add(now - run.at, Math.max(0, run.last - from));
      from = run.last;
      this.#runs.shift();
    }
  }
}

export function raftNumbers(counts: RaftCounts, now: Millis): Numbers {
  const { links, state } = counts;
  // a node that was removed is none that anybody misses
  const peers = state ? peersOf(state.configuration, state.id) : [];
  return {
    raftmq_leader_changes_total: counts.leaderChanges,
    raftmq_elections_total: counts.elections,
    raftmq_log_sync_duration_seconds: counts.syncs,
    raftmq_commit_duration_seconds: counts.commits,
    raftmq_snapshots_total: by('event', Object.entries(counts.snapshots)),
    raftmq_link_up: peers.map((peer) => [{ peer }, links.get(peer)?.up ? 1 : 0]),
    raftmq_link_breaks_total: peers.map((peer) => [{ peer }, links.get(peer)?.breaks ?? 0]),
    ...(state && stateNumbers(state, now)),
  };
}

function stateNumbers(state: RaftState, now: Millis): Numbers {
  const { configuration, role, log, settings } = state;
  const followers = role.name === 'leader' ? [...role.progress] : [];
  const silences = new Map(
    followers.map(([id, { lastContactAt }]) => [id, (now - lastContactAt) / 1000]),
  );
  const isReached = (id: NodeId): boolean =>
    (silences.get(id) ?? 0) * 1000 < settings.electionMsMax;
  return {
    raftmq_cluster_version: enabledVersion(configuration),
    raftmq_voters: configuration.voters.length,
    raftmq_follower_lag_entries: followers.map(([follower, progress]) => {
      return [{ follower }, log.last.index - trustedMatch(progress)];
    }),
    raftmq_follower_silence_seconds: by('follower', silences),
    raftmq_failures_tolerated: role.name === 'leader' ? spareVoters(state, isReached) : [],
  };
}

/** Voters beyond a majority, among those that are reached. */
function spareVoters(
  { configuration: { voters, outgoing } }: RaftState,
  isReached: (id: NodeId) => boolean,
): number {
  const spare = [voters, outgoing]
    .filter((all) => all.length > 0)
    .map((all) => all.filter(isReached).length - majority(all.length));
  return Math.max(0, Math.min(...spare));
}
