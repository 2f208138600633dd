import { nextRandom } from '../../util/random.ts';
import { Log, type LogImage } from '../log/log.ts';
import { votersOf } from '../membership/quorum.ts';
import { type Index, type Millis, ORIGIN } from '../types.ts';
import { show } from './build-status.ts';
import { latestConfiguration } from './configurations.ts';
import { type RaftState, restartElectionTimer } from './state.ts';

/** What a server starts from: `configurations` are that of the base of its log, and those in its entries. */
export type Boot = Readonly<
  Pick<RaftState, 'id' | 'configurations' | 'settings'> &
    Partial<Pick<RaftState, 'hasTakenPart' | 'hard' | 'snapshot' | 'outgrown' | 'now'>>
> & {
  readonly seed: number;
  readonly log?: LogImage;
  /** Known to be committed, because it is already applied. */
  readonly applied?: Index;
  /**
   * When this server may last have heard a leader (never, if left out). Whoever restarts and was a
   * server before cannot know, so it says that it was just now: a lease may count on it.
   */
  readonly heardAt?: Millis;
};

/** A server that has just started: a follower without a leader. */
export function begin(boot: Boot): RaftState {
  const { id, configurations, settings, hasTakenPart = false, snapshot = null } = boot;
  const { hard = { term: 0, vote: null }, applied = 0, outgrown = 0, now = 0 } = boot;
  const { heardAt = Number.NEGATIVE_INFINITY } = boot;
  const state = whole({
    id,
    settings,
    configurations,
    hasTakenPart,
    now,
    random: nextRandom(boot.seed),
    hard,
    commit: applied,
    heardCommit: ORIGIN,
    released: applied,
    snapshot,
    outgrown,
    log: new Log(boot.log),
    role: { name: 'follower', leader: null, heardAt },
    electionDeadline: Number.POSITIVE_INFINITY,
    unstoredSince: null,
    clockAt: now,
    transfer: null,
  });
  restartElectionTimer(state);
  if (isAlone(state)) state.electionDeadline = now + 1;
  return state;
}

/** Adds what follows from the rest. */
function whole(facts: Omit<RaftState, 'view' | 'configuration'>): RaftState {
  const bare = { ...facts, configuration: latestConfiguration(facts).configuration };
  return { ...bare, view: show(bare) };
}

/**
 * All that makes up a state between two turns. Every state is one; `step` edits states in place, so whoever
 * wants to keep one restores it from its image first.
 */
export type StateImage = Readonly<Omit<RaftState, 'log' | 'view' | 'configuration'>> & {
  readonly log: Required<LogImage>;
};

/** A state that decides as that of the image would, which stays as it is. */
export function restore(image: StateImage): RaftState {
  const { role, transfer } = structuredClone({ role: image.role, transfer: image.transfer });
  return whole({ ...image, role, transfer, log: new Log(image.log) });
}

/**
 * The only voter has nobody to wait for, if it has voted for itself since it last heard a leader: by then no
 * lease counted on it.
 */
function isAlone({ id, configuration, hard }: RaftState): boolean {
  return hard.vote === id && votersOf(configuration).every((voter) => voter === id);
}
