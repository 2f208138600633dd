import { nextRandom } from '../../util/random.ts';
import { Log, type LogState } from '../log/log.ts';
import { votersOf } from '../membership/quorum.ts';
import { type Index, type Millis, ORIGIN } from '../types.ts';
import { buildStatus } from './build-status.ts';
import { createCapacity } from './capacity.ts';
import { latestConfiguration } from './configurations.ts';
import { NO_HAND_OVERS } from './pace.ts';
import { type FailoverState, type RaftState, restartElectionTimer } from './state.ts';

/**
 * The recovered state that a node starts from. `configurations` holds the configuration at the base
 * of the log, followed by those in its entries.
 */
export type InitialState = Readonly<
  Pick<RaftState, 'id' | 'configurations' | 'settings'> &
    Partial<Pick<RaftState, 'wasMember' | 'hard' | 'snapshot' | 'retentionIndex' | 'now'>>
> & {
  /** The seed of the PRNG that randomizes election timeouts. */
  readonly seed: number;
  readonly log?: LogState;
  /** The last index that the state machine has applied, which is therefore committed. */
  readonly applied?: Index;
  /**
   * The latest time at which this node may have heard from a leader; by default, never. A
   * restarting node must pass the current time, because a leader may still hold a lease that this
   * node acknowledged before the restart.
   */
  readonly lastContactAt?: Millis;
  /** True if the node is new, and no other node can know its address. */
  readonly isUnknown?: boolean;
  /** True if every voter must be present to create a cluster, instead of a majority. */
  readonly needsAllVoters?: boolean;
  readonly restoredAt?: RaftState['restoredAt'];
};

/** Creates the state of a node that has just started: a follower without a known leader. */
export function createState(initial: InitialState): RaftState {
  const { id, configurations, settings, wasMember = false, snapshot = null } = initial;
  const { hard = { term: 0, vote: null }, applied = 0, retentionIndex = 0, now = 0 } = initial;
  const { lastContactAt = Number.NEGATIVE_INFINITY } = initial;
  const state = withDerivedFields({
    id,
    settings,
    configurations,
    wasMember,
    now,
    random: nextRandom(initial.seed),
    hard,
    commit: applied,
    leaderCommit: ORIGIN,
    applyingIndex: applied,
    snapshot,
    retentionIndex,
    limitIndex: 0,
    log: new Log(initial.log),
    role: { name: 'follower', leader: null, lastContactAt },
    electionDeadline: Number.POSITIVE_INFINITY,
    unpersistedSince: null,
    hardStateSince: null,
    clockAt: now,
    transfer: null,
    handOvers: NO_HAND_OVERS,
    failover: createFailoverState(lastContactAt),
    runningPeers: [],
    mayLeaderBeBusy: false,
    missedPing: null,
    congestedUntil: Number.NEGATIVE_INFINITY,
    emptyPeers: initial.needsAllVoters ? [] : null,
    capacity: createCapacity(),
    restoredAt: initial.restoredAt ?? null,
  });
  restartElectionTimer(state);
  if (canCampaignImmediately(state, initial.isUnknown)) state.electionDeadline = now + 1;
  return state;
}

/** Creates the failover state of a node whose links are all down. */
export function createFailoverState(leaseGrantedAt: Millis): FailoverState {
  return {
    connected: [],
    leaseGrantedAt,
    lostLink: null,
    isLeaderSuspected: false,
    campaignAt: Number.POSITIVE_INFINITY,
    suspendedUntil: Number.NEGATIVE_INFINITY,
  };
}

/** Completes a state by computing `configuration` and `status` from the other fields. */
function withDerivedFields(fields: Omit<RaftState, 'status' | 'configuration'>): RaftState {
  const partial = { ...fields, configuration: latestConfiguration(fields).configuration };
  return { ...partial, status: buildStatus(partial) };
}

/**
 * The state between two turns, without derived fields. Every `RaftState` is a valid `SavedState`.
 * Because `step` mutates its argument, use `restoreState` to get a copy that is safe to step.
 */
export type SavedState = Readonly<Omit<RaftState, 'log' | 'status' | 'configuration'>> & {
  readonly log: Required<LogState>;
};

/** Creates a state that behaves exactly like `saved`. Stepping it does not modify `saved`. */
export function restoreState(saved: SavedState): RaftState {
  const { role, transfer } = structuredClone({ role: saved.role, transfer: saved.transfer });
  const [failover, capacity] = [{ ...saved.failover }, { ...saved.capacity }];
  return withDerivedFields({
    ...saved,
    role,
    transfer,
    failover,
    capacity,
    log: new Log(saved.log),
  });
}

/**
 * Returns true if this node is the only voter and has voted for itself in the current term, so it
 * can campaign without waiting for a timeout. Another node may still lead that term while its own
 * removal is in progress, but such a leader has no lease (see `holdsLease`).
 *
 * A node that has never voted may have lost its data. Its timeout lets its former cluster contact it
 * before it accepts a write, so it skips the wait only if nobody can know its address.
 */
function canCampaignImmediately(
  { id, configuration, hard }: RaftState,
  isUnknown = false,
): boolean {
  return (hard.vote === id || isUnknown) && votersOf(configuration).every((voter) => voter === id);
}
