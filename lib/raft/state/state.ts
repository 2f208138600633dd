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
import type { CatchUp, Progress } from './progress.ts';
import type { RaftStatus } from './status.ts';

/**
 * The complete Raft state of a node. The fold over turns owns it: `step` mutates it and returns it
 * as `Outcome.state`, which other code may read, but not change, until the next turn.
 * Small values (`hard`, `configuration`) are replaced whole and compared by identity; the log and
 * the leader's progress table are edited in place.
 */
export type RaftState = {
  readonly id: NodeId;
  readonly settings: RaftSettings;
  /** Those of the log, rising by index; the first is the one that the log starts from. */
  configurations: readonly ConfigurationAt[];
  /** The last of them, which is effective. */
  configuration: Configuration;
  /** A committed configuration had this server in it, which may be none of those any more. */
  wasMember: boolean;
  now: Millis;
  /** State of the seeded generator: chance replays too. */
  random: number;

  hard: HardState;
  readonly log: Log;
  commit: Index;
  /** The newest entry that a leader has called committed, be it here or not; forgotten by a restart. */
  leaderCommit: EntryId;
  /** Committed, stored, and handed over for applying. */
  applyingIndex: Index;
  /** The newest one that is durable here; it stands for whatever the log has let go. */
  snapshot: Snapshot | null;
  /** The entries up to here are more than the disk is to keep; the snapshot stands for them. */
  retentionIndex: Index;
  role: RaftRole;
  /** When to stop waiting for a leader. */
  electionDeadline: Millis;
  /** Since when the disk has owed us something, or null. */
  unpersistedSince: Millis | null;
  /** The moment up to which the clock entries of the log have counted, or a later one (log-clock.ts). */
  clockAt: Millis;
  /** An office that this server hands over, until it knows how that ended. */
  transfer: LeadershipTransfer | null;
  status: RaftStatus;
};

export type RaftRole = Follower | Campaigning<'precandidate'> | Campaigning<'candidate'> | Leader;

export type Follower = {
  readonly name: 'follower';
  readonly leader: NodeId | null;
  /** When a leader was last heard, known or not; voters are loyal for `electionMsMin` after it. */
  lastContactAt: Millis;
};

/**
 * Asks whether an election could be won, before touching the term (thesis §9.6); or for votes. The own one
 * of a candidate counts once it is durable, like everybody else's.
 */
type Campaigning<Name extends string> = {
  readonly name: Name;
  readonly votes: Map<NodeId, boolean>;
};

export type Leader = {
  readonly name: 'leader';
  readonly progress: Map<NodeId, Progress>;
  /** The last beat; they are numbered from 1 in each leadership. */
  round: number;
  /** When the next one is due if there is nothing to tell or to ask. */
  nextHeartbeatAt: Millis;
  lastHeartbeatAt: Millis;
  /** Highest index that a beat has told to be committed. */
  announcedCommit: Index;
  /** Bytes of entries after `commit` that are in memory. */
  uncommittedBytes: number;
  readonly reads: ReadIndexState;
  /** The change that a client waits for; it is under way. */
  change: { readonly requestId: number; readonly index: Index } | null;
  /** Learners on their way to hold the log. */
  catchUps: readonly CatchUp[];
  /** Who was removed and is still told, until when; null until the removal is committed. */
  readonly departing: Map<NodeId, Millis | null>;
  readonly lease: LeaderLease;
  /** It has sent a TimeoutNow in this term: somebody may be elected at any time. */
  sentTimeoutNow: boolean;
};

/**
 * When a quorum was last known to follow a leader. What counts is when the beat was sent that they
 * answered, not when the answers were read: those may have waited while this server was paused.
 *
 * @see Raft thesis §6.2 (check-quorum), §6.4.1 (leases)
 */
export type LeaderLease = {
  /** When this server was elected. Its voters are not loyal to it before they have heard it. */
  readonly electedAt: Millis;
  /** A quorum has followed this leader at this moment or after it; -Infinity if none has yet. */
  confirmedAt: Millis;
  /** Beats that a quorum has not answered yet, oldest first: some of each election timeout. */
  readonly unconfirmed: { readonly round: number; readonly sentAt: Millis }[];
};

/** Linearizable reads on their way to an index (lib/raft/read-index.ts). */
export type ReadIndexState = {
  /** Not attached to a round yet. */
  waiting: number[];
  /** Served once a quorum has answered `round` or a later one. */
  inflight: { readonly round: number; readonly index: Index; readonly requestIds: number[] } | null;
  /** When everybody is asked, if `quick` have not answered. */
  broadcastAt: Millis;
  /** Whose answers were enough the last time: they are asked first, and mostly alone. */
  fastQuorum: readonly NodeId[];
};

/**
 * An office that is being handed over (thesis §3.10). While there is one, its leader takes no
 * proposals and reads nothing by its lease.
 *
 *     asked ─► the target answers a beat of now, holds all, and all is committed ─► TimeoutNow
 *       │                                                                              │     │
 *       └──── after one election timeout: given up ────► nothing has happened          │   it leads
 *                                              └───────► it may happen yet ◄───────────┘
 *
 * The beat shows that the target lives: to say that nothing has happened is worth a round trip. That
 * all is committed first saves the clients of what is under way from not knowing what became of it.
 * The transfer outlives the office: only another leader's beat tells how the story ends.
 */
export type LeadershipTransfer = {
  /** Null until the first voter that could lead has shown itself. */
  to: NodeId | null;
  /** Who asked for it. */
  readonly requestIds: number[];
  /** The term that this server leads, or has led. */
  readonly term: Term;
  /** When to give up. */
  readonly deadline: Millis;
  /** The first beat that was published after somebody asked. */
  readonly round: number;
  /** TimeoutNow has left, and cannot be called back. */
  sentTimeoutNow: boolean;
};

/**
 * Up to where this server may show what is committed: as far as its own disk has it. It applies no
 * more, and a leader names no later index, neither to followers nor to a read. So nobody has seen
 * anything that a read at the leader would have to wait for its disk for.
 */
export function durableCommitIndex({ commit, log }: Pick<RaftState, 'commit' | 'log'>): Index {
  return Math.min(commit, log.persisted);
}

/** So many times as long an election may take, once shorter ones have come to nothing. */
const ELECTION_BACKOFF_MAX = 4;

/**
 * When to stop waiting for a leader: a random moment, so that two servers rarely wake together. Each term
 * without an entry was an election that nobody won, or not in time: busy machines and slow disks need more
 * of it, or one candidate would end the election of the other for ever.
 */
export function restartElectionTimer(state: RaftState): void {
  const { hard, log, settings } = state;
  const { electionMsMin, electionMsMax } = settings;
  const backoff = Math.min(Math.max(1, hard.term - log.last.term), ELECTION_BACKOFF_MAX);
  state.random = nextRandom(state.random);
  const ms = electionMsMin + fraction(state.random) * (electionMsMax - electionMsMin);
  state.electionDeadline = state.now + ms * backoff;
}

export function leaderOf(state: Pick<RaftState, 'id' | 'role'>): NodeId | null {
  const { role } = state;
  if (role.name === 'leader') return state.id;
  return role.name === 'follower' ? role.leader : null;
}

/**
 * True if a log that ends so may be that of a leader, as far as this server knows: it is as up to date
 * as its own, and as the newest entry that it has heard to be committed. Without the second, voters
 * that lag behind could elect each other when those that have acknowledged that entry are gone, or
 * have lost it. Where no disk forgets anything such a candidate never wins (thesis §3.6.3).
 */
export function isElectable({ log, leaderCommit }: RaftState, last: EntryId): boolean {
  return isUpToDate(last, log.last) && isUpToDate(last, leaderCommit);
}

/** An entry of this term is committed, and with it all that was acknowledged before (thesis §6.4). */
export function hasCommitted({
  log,
  commit,
  hard,
}: Pick<RaftState, 'log' | 'commit' | 'hard'>): boolean {
  return log.termAt(commit) === hard.term;
}
