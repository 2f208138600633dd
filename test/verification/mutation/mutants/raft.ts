import { isMember } from '../../../../lib/raft/membership/quorum.ts';
import type { RaftState } from '../../../../lib/raft/state/state.ts';
import type { EntryId } from '../../../../lib/raft/types.ts';
import { withOverrides } from '../../../../lib/sim/env/instrumented.ts';
import { patch, replace } from '../inject.ts';

/** Who may lead, by whose votes, and for how long. */
export const ELECTIONS = {
  'vote-granted-before-it-is-durable': replace(() => import('../../../../lib/raft/message.ts'), {
    REQUIRES_SYNC: (real) => patch(real, { RequestVoteReply: false as true }),
  }),
  'votes-of-half-are-enough': replace(() => import('../../../../lib/raft/membership/quorum.ts'), {
    tally: (real, configuration, votes) => {
      const agreeing = configuration.voters.filter((id) => votes.get(id) === true);
      return agreeing.length * 2 >= configuration.voters.length
        ? 'won'
        : real(configuration, votes);
    },
  }),
  'logs-compared-by-index': replace(() => import('../../../../lib/raft/types.ts'), {
    isUpToDate: (_, a, b) => a.index >= b.index,
  }),
  'timeouts-all-alike': replace(() => import('../../../../lib/raft/state/state.ts'), {
    restartElectionTimer: (_, state) => {
      state.electionDeadline = state.now + state.settings.electionMsMin;
    },
  }),
  'chance-from-outside': replace(() => import('../../../../lib/raft/state/state.ts'), {
    restartElectionTimer: (real, state) => {
      state.random = Math.floor(Math.random() * 2 ** 32);
      real(state);
    },
  }),
  'silent-to-a-leader-of-a-lower-term': replace(() => import('../../../../lib/raft/step.ts'), {
    step: (real, state, turn) => {
      const outcome = real(state, turn);
      const isWord = ({ message: m }: (typeof outcome.messages)[number]): boolean =>
        m.kind === 'HeartbeatReply' && m.round === 0;
      return patch(outcome, { messages: outcome.messages.filter((mail) => !isWord(mail)) });
    },
  }),
  'leader-whose-disk-is-stuck-stays': replace(() => import('../../../../lib/raft/timeouts.ts'), {
    checkTimeouts: (real, state, out) => withoutStall(state, () => real(state, out)),
    nextDeadline: (real, state) => withoutStall(state, () => real(state)),
  }),
};

/** A leader takes no notice of what its disk owes it. */
function withoutStall<T>(state: RaftState, look: () => T): T {
  const since = state.unpersistedSince;
  if (state.role.name === 'leader') state.unpersistedSince = null;
  const seen = look();
  state.unpersistedSince ??= since;
  return seen;
}

/** The log in memory, and what a turn hands out of it. */
export const LOG = {
  'news-of-an-older-write-believed': replace(() => import('../../../../lib/raft/log/log.ts'), {
    Log: (Log) =>
      class extends Log {
        override markPersisted(last: number): void {
          super.markPersisted(Math.min(last, this.last.index), this.epoch);
        }
      },
  }),
  'entries-not-written-when-the-term-moves': replace(() => import('../../../../lib/raft/step.ts'), {
    step: (real, state, turn) => {
      const outcome = real(state, turn);
      const { write } = outcome;
      return write?.hard ? patch(outcome, { write: { ...write, entries: [] } }) : outcome;
    },
  }),
};

/** What followers hold, and what a leader believes that they hold. */
export const REPLICATION = {
  'acknowledges-before-the-disk-has-it': replace(() => import('../../../../lib/raft/message.ts'), {
    REQUIRES_SYNC: (real) => patch(real, { AppendEntriesReply: false as true }),
  }),
  'term-of-the-entry-before-not-compared': replace(
    () => import('../../../../lib/raft/follower.ts'),
    {
      onAppendEntries: (real, state, from, m, out) => {
        const term = state.log.termAt(m.prev.index) ?? m.prev.term;
        real(state, from, { ...m, prev: { ...m.prev, term } }, out);
      },
    },
  ),
  'beat-commits-whatever-is-in-its-place': replace(
    () => import('../../../../lib/raft/follower.ts'),
    {
      onHeartbeat: (real, state, from, m, out) => {
        const index = Math.min(m.commit.index, state.log.last.index);
        real(state, from, { ...m, commit: { index, term: state.log.termAt(index) ?? 0 } }, out);
      },
    },
  ),
  'conflict-not-gone-back-for': replace(() => import('../../../../lib/raft/state/progress.ts'), {
    recordConflict: () => {},
  }),
  'one-message-too-many-in-flight': replace(
    () => import('../../../../lib/raft/state/progress.ts'),
    {
      canSend: (real, progress, settings) => {
        const inflightMessagesMax = settings.inflightMessagesMax + 1;
        return real(progress, { ...settings, inflightMessagesMax });
      },
    },
  ),
  'lost-acknowledgement-not-asked-for': replace(
    () => import('../../../../lib/raft/replication.ts'),
    {
      sendEmptyAppend: () => {},
    },
  ),
  'entry-of-an-old-term-committed-by-counting': replace(
    () => import('../../../../lib/raft/commit.ts'),
    {
      advanceCommit: (real, state, leader) => {
        const { hard } = state;
        for (let { term } = hard; term > 0; term -= 1) {
          state.hard = { ...hard, term };
          real(state, leader);
        }
        state.hard = hard;
      },
    },
  ),
  'leader-counts-what-it-has-not-stored': replace(() => import('../../../../lib/raft/commit.ts'), {
    advanceCommit: (real, state, leader) => {
      const { log } = state;
      const copy = patch(state, { log: withOverrides(log, { persisted: log.last.index }) });
      real(copy, leader);
      state.commit = copy.commit;
    },
  }),
};

/** Reads without the log, and an office that is handed over. */
export const READS = {
  'read-without-a-round': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    confirmedRound: (_, _state, leader) => leader.round,
  }),
  'read-before-an-entry-of-the-term-is-committed': replace(
    () => import('../../../../lib/raft/state/state.ts'),
    { hasCommitted: () => true },
  ),
  'lease-outlives-a-nomination': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    holdsLease: (real, state, leader) =>
      real({ ...state, transfer: null }, { ...leader, sentTimeoutNow: false }),
  }),
  'restarted-voter-is-loyal-to-nobody': replace(
    () => import('../../../../lib/raft/state/init.ts'),
    {
      createState: (real, boot) => real({ ...boot, lastContactAt: Number.NEGATIVE_INFINITY }),
    },
  ),
  'lease-counts-from-the-answer': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    renewLease: (real, state, leader) => {
      const { lease } = leader;
      const before = lease.confirmedAt;
      real(state, leader);
      if (lease.confirmedAt !== before) lease.confirmedAt = state.now;
    },
  }),
};

/** Who takes part, while that changes. */
export const MEMBERSHIP = {
  'one-half-of-a-joint-configuration-elects': replace(
    () => import('../../../../lib/raft/membership/quorum.ts'),
    {
      tally: (real, configuration, votes) => real({ ...configuration, outgoing: [] }, votes),
    },
  ),
  'other-voters-at-once': replace(() => import('../../../../lib/raft/membership/change.ts'), {
    applyChanges: (real, now, changes) => {
      const next = real(now, changes);
      return 'reason' in next ? next : patch(next, { outgoing: [] });
    },
  }),
  'two-changes-at-once': replace(() => import('../../../../lib/raft/state/configurations.ts'), {
    latestConfiguration: (real, known) => patch(real(known), { index: 0 }),
  }),
  'configuration-stays-when-its-entry-is-replaced': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      spliceConfigurations: (real, state, found) => real(state, found, Number.POSITIVE_INFINITY),
    },
  ),
  'learner-stands-for-election': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      mayCampaign: (real, state) => real(state) || isMember(state.configuration, state.id),
    },
  ),
  'learner-is-never-promoted': replace(
    () => import('../../../../lib/raft/membership/catch-up.ts'),
    {
      isCaughtUp: () => false,
    },
  ),
  'used-before-it-is-committed': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      committedVersion: (_, { configurations }) =>
        Math.max(...configurations.map(({ configuration: { version = 1 } }) => version)),
    },
  ),
  'learners-count-like-voters': replace(() => import('../../../../lib/raft/membership/quorum.ts'), {
    quorumValue: (real, configuration, reached) => {
      const { voters, learners } = configuration;
      return real({ ...configuration, voters: [...voters, ...learners] }, reached);
    },
  }),
  'every-history-the-same': replace(() => import('../../../../lib/raft/membership/cluster-id.ts'), {
    generateClusterId: () => 1,
  }),
};

/** The state machine as it was, in place of the log. */
export const SNAPSHOTS = {
  'snapshot-not-sent-again-after-it-was-given-up': replace(
    () => import('../../../../lib/raft/state/progress.ts'),
    { finishSnapshot: () => {} },
  ),
  'own-part-forgotten-with-the-log': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      compactConfigurations: (real, state, base) => {
        const { wasMember } = state;
        real(state, base);
        state.wasMember = wasMember;
      },
    },
  ),
  'whoever-lets-go-of-a-configuration-has-taken-part': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      compactConfigurations: (real, state, base) => {
        const { configurations } = state;
        real(state, base);
        if (state.configurations !== configurations) state.wasMember = true;
      },
    },
  ),
  'log-that-parts-from-a-snapshot-is-kept': replace(
    () => import('../../../../lib/raft/snapshot.ts'),
    {
      onSnapshotReceived: (real, state, input, out) => {
        const { log } = state;
        const has = ({ index }: EntryId): boolean => index <= log.last.index;
        real(withOverrides(state, { log: withOverrides(log, { has }) }), input, out);
      },
    },
  ),
  'snapshot-holds-what-older-programs-do-not-read': replace(
    () => import('../../../../lib/raft/log/snapshot.ts'),
    {
      toSnapshotMembership: (real, at) => patch(real(at), { configuration: at.configuration }),
    },
  ),
};
