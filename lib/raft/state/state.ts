import { fraction, nextRandom } from '../../util/random.ts';
import type { Log } from '../log/log.ts';
import type { Snapshot } from '../log/snapshot.ts';
import type { RaftSettings } from '../settings.ts';
import type {
  Configuration,
  ConfigurationAt,
  EntryId,
  HardState,
  Index,
  Millis,
  NodeId,
  Term,
} from '../types.ts';
import { isUpToDate } from '../types.ts';
import type { Capacity } from './capacity.ts';
import { countHandOvers, HAND_OVER_MEMORY_TIMEOUTS, type HandOvers, type Pace } from './pace.ts';
import type { CatchUp, Progress } from './progress.ts';
import type { RaftStatus } from './status.ts';

/**
 * The complete Raft state of a node (thesis figure 3.1). `step` mutates it and returns it as
 * `Output.state`, which other code may read, but not change, until the next turn.
 *
 * Small values such as `hard` and `configuration` are immutable and compared by identity. The log
 * and the leader's progress table are mutated in place.
 */
export type RaftState = {
  readonly id: NodeId;
  readonly settings: RaftSettings;
  /** The configurations in the log, in index order, starting with the one at the log's base. */
  configurations: readonly ConfigurationAt[];
  /** The configuration in effect, which is the last of `configurations`. */
  configuration: Configuration;
  /** True if this node was in a committed configuration, which may since have been compacted. */
  wasMember: boolean;
  /** The time of the current turn. It never decreases. */
  now: Millis;
  /** The state of the seeded PRNG. It is kept here so that random timeouts can be replayed. */
  random: number;

  /** The current term and vote. */
  hard: HardState;
  readonly log: Log;
  /** The highest index known to be committed (`commitIndex` in the thesis). */
  commit: Index;
  /**
   * The newest entry that a heartbeat has announced as committed, even if it is not in this node's
   * log. It is not persisted.
   */
  leaderCommit: EntryId;
  /** The last index that has been passed to the runtime for applying. */
  applyingIndex: Index;
  /** The newest durable snapshot. It covers all compacted entries. */
  snapshot: Snapshot | null;
  /**
   * Entries up to this index exceed the size limit for the retained log, so they are compacted
   * regardless of `keepEntries`.
   */
  retentionIndex: Index;
  /** A leader does not keep the entries up to this index for a follower, which bounds their size. */
  limitIndex: Index;
  role: RaftRole;
  /** The time at which the election timeout expires. */
  electionDeadline: Millis;
  /**
   * The start of the current wait for the disk, or null if no write is pending. Each completed
   * write restarts the wait.
   */
  unpersistedSince: Millis | null;
  /** The start of the wait for a new term or vote to become durable, or null if there is none. */
  hardStateSince: Millis | null;
  /** The local time from which the next clock entry counts elapsed time (see log-clock.ts). */
  clockAt: Millis;
  /** The leadership transfer that this node started, kept until its result is known. */
  transfer: LeadershipTransfer | null;
  handOvers: HandOvers;
  readonly failover: FailoverState;
  /** The peers whose process answers pings (see busy-peers.ts). */
  runningPeers: readonly NodeId[];
  /** False if the leader has stepped down or missed a ping since its last message. */
  mayLeaderBeBusy: boolean;
  /** The last ping between this node and its leader or a follower that timed out, until one succeeds. */
  missedPing: MissedPing | null;
  /** Until this time, the leader's links count as congested (see busy-peers.ts). */
  congestedUntil: Millis;
  /** The wall clock at the start of this process if the node was restored, or null (see restore.ts). */
  readonly restoredAt: number | null;
  /**
   * The peers that are known to be present with an empty log, or null if the first election does not
   * wait for them (see bootstrap.ts).
   */
  emptyPeers: readonly NodeId[] | null;
  readonly capacity: Capacity;
  /** The status at the end of the last turn. */
  status: RaftStatus;
};

/** `congestedAt` is set if a message after this ping was the first sign of congestion. */
type MissedPing = Readonly<{ peer: NodeId; at: Millis; congestedAt: Millis | null }>;

/** What a node needs to replace a leader before its election timeout (see failover.ts). */
export type FailoverState = {
  /** The peers to which this node's link is up. */
  connected: readonly NodeId[];
  /** The last time at which this node may have granted a lease, to any leader. */
  leaseGrantedAt: Millis;
  /** The last link to a leader that closed, until it is up again. */
  lostLink: { readonly leader: NodeId; readonly term: Term; readonly at: Millis } | null;
  /** True from the loss of that link until it returns or a leader proves to be alive. */
  isLeaderSuspected: boolean;
  /** The time of this node's next early pre-vote, or Infinity if there is none. */
  campaignAt: Millis;
  /** Until this time, the node does not act on a closed link, because one was merely reset. */
  suspendedUntil: Millis;
};

export type RaftRole = Follower | Campaigning<'precandidate'> | Campaigning<'candidate'> | Leader;

export type Follower = {
  readonly name: 'follower';
  readonly leader: NodeId | null;
  /**
   * The time of the last message from any leader, including a leader of an earlier term. The node
   * rejects candidates for `electionMsMin` after it, unless it can fail over early.
   */
  lastContactAt: Millis;
};

/**
 * A node that is collecting pre-votes (thesis §9.6) or votes (thesis §3.4). A candidate's own vote
 * is added only once it is durable, like any other vote.
 */
type Campaigning<Name extends string> = {
  readonly name: Name;
  readonly votes: Map<NodeId, boolean>;
};

export type Leader = {
  readonly name: 'leader';
  /** The replication state of each follower, including learners and `departing` nodes. */
  readonly progress: Map<NodeId, Progress>;
  /** The current heartbeat round. Rounds start at 1 in each term. */
  round: number;
  /** The time of the next regular heartbeat. Commits and reads can trigger an earlier one. */
  nextHeartbeatAt: Millis;
  lastHeartbeatAt: Millis;
  /** The highest commit index that a heartbeat has announced. */
  announcedCommit: Index;
  /** The total size of the cached entries after the commit index. */
  uncommittedBytes: number;
  readonly reads: ReadIndexState;
  /** The membership change in progress, if a client is waiting for it. */
  change: { readonly requestId: number; readonly index: Index } | null;
  /** The learners that are still catching up. */
  catchUps: readonly CatchUp[];
  /**
   * Removed nodes that the leader still replicates to, with the time at which it will stop. The
   * time is null until the removal is committed.
   */
  readonly departing: Map<NodeId, Millis | null>;
  readonly lease: LeaderLease;
  /** True if TimeoutNow was sent in this term, so another node may be elected at any moment. */
  sentTimeoutNow: boolean;
  /** The heartbeat round and the send time of the latest link check (see link-check.ts). */
  linkCheck: { readonly round: number; readonly sentAt: Millis };
  readonly pace: Pace;
};

/**
 * Tracks the leader's last contact with a quorum, for check-quorum (thesis §6.2) and lease reads
 * (thesis §6.4.1).
 *
 * Contact is dated from when a heartbeat was sent, not from when its replies were handled, because
 * replies may have been queued while this process was paused.
 */
export type LeaderLease = {
  /**
   * The time of the election. It starts no lease, because voters reject other candidates only after
   * they have heard from the leader.
   */
  readonly electedAt: Millis;
  /**
   * The send time of the newest heartbeat that a quorum acknowledged, or -Infinity if none. The
   * quorum may be one of an earlier configuration.
   */
  confirmedAt: Millis;
  /** The round of that heartbeat. */
  confirmedRound: number;
  /** Heartbeats request a lease from this round on. It is Infinity while they waive the lease. */
  firstRound: number;
  /** The time of the last lease read. */
  lastReadAt: Millis;
  /** A sample of the heartbeats that a quorum has not acknowledged yet, oldest first. */
  readonly unconfirmed: { readonly round: number; readonly sentAt: Millis }[];
};

/** The linearizable reads that are waiting for a read index (see read-index.ts). */
export type ReadIndexState = {
  /** The IDs of the reads that are waiting for the next round. */
  waiting: number[];
  /** The reads that will be confirmed when a quorum acknowledges `round` or a later round. */
  inflight: { readonly round: number; readonly index: Index; readonly requestIds: number[] } | null;
  /** The time at which the leader broadcasts a heartbeat if `fastQuorum` has not replied. */
  broadcastAt: Millis;
  /** The followers that confirmed the previous round. The next round goes to them first. */
  fastQuorum: readonly NodeId[];
};

/**
 * A leadership transfer in progress (thesis §3.10). During a transfer, the leader accepts no
 * proposals and serves no lease reads.
 *
 *     requested ─► target is ready ─► TimeoutNow sent ─► target is leader: success
 *         │                                  │
 *         └► deadline: no effect             └► deadline: result unknown
 *
 * The target is ready when it has replied to a new heartbeat, it has the whole log, and the whole
 * log is committed. The heartbeat costs a round trip, but lets a transfer to a dead node fail with
 * a definite result. Waiting for the commit means that no client write is left in doubt.
 *
 * This record outlives the leadership, because only a message from the next leader shows whether
 * the transfer succeeded.
 */
export type LeadershipTransfer = {
  /** The target. If the request named none, this is null until a voter is ready. */
  to: NodeId | null;
  /** The requests that are waiting for the result. */
  readonly requestIds: number[];
  /** The term in which the transfer started. */
  readonly term: Term;
  /** The time at which the transfer is aborted. */
  readonly deadline: Millis;
  /** The first heartbeat round after the request. The target must acknowledge it. */
  readonly round: number;
  /** For a slow leader's hand-over, its number among consecutive ones. It is 0 for other transfers. */
  readonly handOvers: number;
  /** True once TimeoutNow has been sent. The transfer can no longer be cancelled. */
  sentTimeoutNow: boolean;
};

/**
 * Returns the highest index that is both committed and durable on this node.
 *
 * A node applies entries only up to this index, and a leader announces no higher commit index to
 * followers. No client can therefore have seen a later entry, so a read at this index is
 * linearizable and never waits for the leader's disk.
 */
export function durableCommitIndex({ commit, log }: Pick<RaftState, 'commit' | 'log'>): Index {
  return Math.min(commit, log.persisted);
}

/** Returns how long the disk has completed no write although one is pending. */
export function diskWaitMs({ now, unpersistedSince }: RaftState): Millis {
  return now - (unpersistedSince ?? now);
}

/** Records that slow leaders have handed over at least `count` times in a row (see slow-leader.ts). */
export function rememberHandOvers(state: RaftState, count: number): void {
  const { handOvers, now, settings } = state;
  state.handOvers = {
    count: Math.max(count, countHandOvers(handOvers, now)),
    forgetAt: now + HAND_OVER_MEMORY_TIMEOUTS * settings.electionMsMax,
  };
}

/** The maximum factor by which repeated failed elections extend the election timeout. */
const ELECTION_BACKOFF_MAX = 4;

/**
 * Sets a new election deadline. The timeout is randomized so that split votes are rare (thesis
 * §3.4).
 *
 * Each term since the last log entry represents a failed election, and the timeout grows with their
 * number. Without this backoff, candidates on overloaded hosts or slow disks could interrupt each
 * other's elections forever.
 */
export function restartElectionTimer(state: RaftState): void {
  const { hard, log, settings } = state;
  const { electionMsMin, electionMsMax } = settings;
  const backoff = Math.min(Math.max(1, hard.term - log.last.term), ELECTION_BACKOFF_MAX);
  state.random = nextRandom(state.random);
  const timeoutMs = electionMsMin + fraction(state.random) * (electionMsMax - electionMsMin);
  state.electionDeadline = state.now + timeoutMs * backoff;
}

/** Returns the leader of the current term, or null if this node does not know one. */
export function leaderOf(state: Pick<RaftState, 'id' | 'role'>): NodeId | null {
  const { role } = state;
  if (role.name === 'leader') return state.id;
  return role.name === 'follower' ? role.leader : null;
}

/**
 * Returns true if a log that ends with `last` is up to date enough for a leader: at least as up to
 * date as this node's log (the election restriction, thesis §3.6.1), and as the newest entry that
 * this node knows to be committed.
 *
 * The second condition goes beyond the thesis. With reliable disks, a candidate that lacks a
 * committed entry cannot win anyway (thesis §3.6.3). But if a node loses an entry that it
 * acknowledged, that node and the lagging voters could otherwise elect such a candidate.
 */
export function isElectable({ log, leaderCommit }: RaftState, last: EntryId): boolean {
  return isUpToDate(last, log.last) && isUpToDate(last, leaderCommit);
}

/**
 * Returns true if an entry of the current term is committed. Only then does a new leader's commit
 * index cover everything that earlier leaders committed (thesis §6.4).
 */
export function hasCommitted({
  log,
  commit,
  hard,
}: Pick<RaftState, 'log' | 'commit' | 'hard'>): boolean {
  return log.termAt(commit) === hard.term;
}
