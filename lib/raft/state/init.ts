import { nextRandom } from '../../util/random.ts';
import { Log, type LogState } from '../log/log.ts';
import { votersOf } from '../membership/quorum.ts';
import { type Index, type Millis, ORIGIN } from '../types.ts';
import { buildStatus } from './build-status.ts';
import { latestConfiguration } from './configurations.ts';
import { type RaftState, restartElectionTimer } from './state.ts';

/** What a server starts from: `configurations` are that of the base of its log, and those in its entries. */
export type InitialState = Readonly<
  Pick<RaftState, 'id' | 'configurations' | 'settings'> &
    Partial<Pick<RaftState, 'wasMember' | 'hard' | 'snapshot' | 'retentionIndex' | 'now'>>
> & {
  readonly seed: number;
  readonly log?: LogState;
  /** Known to be committed, because it is already applied. */
  readonly applied?: Index;
  /**
   * When this server may last have heard a leader (never, if left out). Whoever restarts and was a
   * server before cannot know, so it says that it was just now: a lease may count on it.
   */
  readonly lastContactAt?: Millis;
};

/** A server that has just started: a follower without a leader. */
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
    log: new Log(initial.log),
    role: { name: 'follower', leader: null, lastContactAt },
    electionDeadline: Number.POSITIVE_INFINITY,
    unpersistedSince: null,
    clockAt: now,
    transfer: null,
  });
  restartElectionTimer(state);
  if (isSoleVoter(state)) state.electionDeadline = now + 1;
  return state;
}

/** Adds what follows from the rest. */
function withDerivedFields(fields: Omit<RaftState, 'status' | 'configuration'>): RaftState {
  const partial = { ...fields, configuration: latestConfiguration(fields).configuration };
  return { ...partial, status: buildStatus(partial) };
}

/**
 * All that makes up a state between two turns. Every state is one; `step` edits states in place, so whoever
 * wants to keep one restores it from its image first.
 */
export type SavedState = Readonly<Omit<RaftState, 'log' | 'status' | 'configuration'>> & {
  readonly log: Required<LogState>;
};

/** A state that decides as that of the image would, which stays as it is. */
export function restoreState(saved: SavedState): RaftState {
  const { role, transfer } = structuredClone({ role: saved.role, transfer: saved.transfer });
  return withDerivedFields({ ...saved, role, transfer, log: new Log(saved.log) });
}

/**
 * The only voter has nobody to wait for, if it has voted for itself since it last heard a leader: by then no
 * lease counted on it.
 */
function isSoleVoter({ id, configuration, hard }: RaftState): boolean {
  return hard.vote === id && votersOf(configuration).every((voter) => voter === id);
}
