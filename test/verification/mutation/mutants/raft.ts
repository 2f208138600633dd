import { isMember, isVoter } from '../../../../lib/raft/membership/quorum.ts';
import type { RaftState } from '../../../../lib/raft/state/state.ts';
import type { EntryId } from '../../../../lib/raft/types.ts';
import { withOverrides } from '../../../../lib/sim/env/instrumented.ts';
import { patch, replace } from '../inject.ts';

/** Bugs in elections and in stepping down. */
export const ELECTIONS = {
  'vote-granted-before-it-is-durable': replace(() => import('../../../../lib/raft/message.ts'), {
    REQUIRES_SYNC: (real) => patch(real, { RequestVoteReply: false as true }),
  }),
  'half-of-the-votes-wins': replace(() => import('../../../../lib/raft/membership/quorum.ts'), {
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
  'election-timeout-not-randomized': replace(() => import('../../../../lib/raft/state/state.ts'), {
    restartElectionTimer: (_, state) => {
      state.electionDeadline = state.now + state.settings.electionMsMin;
    },
  }),
  'election-timeout-uses-math-random': replace(
    () => import('../../../../lib/raft/state/state.ts'),
    {
      restartElectionTimer: (real, state) => {
        state.random = Math.floor(Math.random() * 2 ** 32);
        real(state);
      },
    },
  ),
  'no-reply-to-stale-leader': replace(() => import('../../../../lib/raft/step.ts'), {
    step: (real, state, turn) => {
      const output = real(state, turn);
      const isStaleLeaderReply = ({ message: m }: (typeof output.messages)[number]): boolean =>
        m.kind === 'HeartbeatReply' && m.round === 0;
      return patch(output, {
        messages: output.messages.filter((envelope) => !isStaleLeaderReply(envelope)),
      });
    },
  }),
  'leader-ignores-disk-stall': replace(() => import('../../../../lib/raft/timeouts.ts'), {
    checkTimeouts: (real, state, out) => withoutStall(state, () => real(state, out)),
    nextDeadline: (real, state) => withoutStall(state, () => real(state)),
  }),
};

/**
 * Runs a function while hiding a leader's pending disk writes, so that it cannot detect a stall.
 */
function withoutStall<T>(state: RaftState, run: () => T): T {
  const since = state.unpersistedSince;
  if (state.role.name === 'leader') state.unpersistedSince = null;
  const result = run();
  state.unpersistedSince ??= since;
  return result;
}

/** Bugs in the in-memory log and in the writes that a turn outputs. */
export const LOG = {
  'stale-persist-acknowledgement-accepted': replace(
    () => import('../../../../lib/raft/log/log.ts'),
    {
      Log: (Log) =>
        class extends Log {
          override markPersisted(last: number): void {
            super.markPersisted(Math.min(last, this.last.index), this.epoch);
          }
        },
    },
  ),
  'entries-not-written-on-term-change': replace(() => import('../../../../lib/raft/step.ts'), {
    step: (real, state, turn) => {
      const output = real(state, turn);
      const { write } = output;
      return write?.hard ? patch(output, { write: { ...write, entries: [] } }) : output;
    },
  }),
};

/** Bugs in log replication and in the leader's tracking of its followers. */
export const REPLICATION = {
  'full-follower-commits-its-stale-tail': replace(
    () => import('../../../../lib/raft/follower.ts'),
    {
      // Only log-room.ts imports this function. It passes no entries if none of them fits.
      appendEntries: (appendEntries, state, from, message, out) => {
        appendEntries(state, from, message, out);
        if (message.entries.length > 0) return;
        state.commit = Math.max(state.commit, Math.min(message.commit, state.log.last.index));
      },
    },
  ),
  'entries-acknowledged-before-they-are-durable': replace(
    () => import('../../../../lib/raft/message.ts'),
    {
      REQUIRES_SYNC: (real) => patch(real, { AppendEntriesReply: false as true }),
    },
  ),
  'previous-term-not-compared': replace(() => import('../../../../lib/raft/follower.ts'), {
    onAppendEntries: (real, state, from, m, out) => {
      const term = state.log.termAt(m.prev.index) ?? m.prev.term;
      real(state, from, { ...m, prev: { ...m.prev, term } }, out);
    },
  }),
  'heartbeat-commits-without-term-check': replace(
    () => import('../../../../lib/raft/follower.ts'),
    {
      onHeartbeat: (real, state, from, m, out) => {
        const index = Math.min(m.commit.index, state.log.last.index);
        real(state, from, { ...m, commit: { index, term: state.log.termAt(index) ?? 0 } }, out);
      },
    },
  ),
  'log-conflict-ignored': replace(() => import('../../../../lib/raft/state/progress.ts'), {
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
  'lost-acknowledgement-not-retried': replace(() => import('../../../../lib/raft/replication.ts'), {
    sendEmptyAppend: () => {},
  }),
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
  'leader-counts-its-unpersisted-entries': replace(() => import('../../../../lib/raft/commit.ts'), {
    advanceCommit: (real, state, leader) => {
      const { log } = state;
      const copy = patch(state, { log: withOverrides(log, { persisted: log.last.index }) });
      real(copy, leader);
      state.commit = copy.commit;
    },
  }),
};

/** Bugs in ReadIndex, leader leases and leadership transfer. */
export const READS = {
  'read-without-heartbeat-round': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    confirmedRound: (_, _state, leader) => leader.round,
  }),
  'read-before-first-commit-of-term': replace(() => import('../../../../lib/raft/state/state.ts'), {
    hasCommitted: () => true,
  }),
  'lease-outlives-timeout-now': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    holdsLease: (real, state, leader) =>
      real({ ...state, transfer: null }, { ...leader, sentTimeoutNow: false }),
  }),
  'lease-outlives-its-voters': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    holdsLease: (real, state, leader) => {
      const { round } = leader;
      const all = [...leader.progress].map(([id, it]) => [id, patch(it, { round })] as const);
      return real(state, patch(leader, { progress: new Map(all) }));
    },
  }),
  'removed-leader-keeps-its-lease': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    holdsLease: (real, state, leader) => {
      const { configuration, id } = state;
      if (isVoter(configuration, id)) return real(state, leader);
      // As the only outgoing voter, the leader passes the check without changing the quorum.
      const withLeader = patch(configuration, { outgoing: [id] });
      return real(patch(state, { configuration: withLeader }), leader);
    },
  }),
  'lease-ignores-clock-drift': replace(() => import('../../../../lib/server/startup/boot.ts'), {
    createRaftSettings: (real, config) =>
      real(patch(config, { raft: patch(config.raft, { clockDrift: 0 }) })),
  }),
  'restarted-voter-votes-immediately': replace(() => import('../../../../lib/raft/state/init.ts'), {
    createState: (real, boot) => real({ ...boot, lastContactAt: Number.NEGATIVE_INFINITY }),
  }),
  'lease-starts-at-reply-time': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    renewLease: (real, state, leader) => {
      const { lease } = leader;
      const before = lease.confirmedAt;
      real(state, leader);
      if (lease.confirmedAt !== before) lease.confirmedAt = state.now;
    },
  }),
};

/** Bugs in membership changes, cluster versions and cluster IDs. */
export const MEMBERSHIP = {
  'one-half-of-a-joint-configuration-elects': replace(
    () => import('../../../../lib/raft/membership/quorum.ts'),
    {
      tally: (real, configuration, votes) => real({ ...configuration, outgoing: [] }, votes),
    },
  ),
  'joint-consensus-skipped': replace(() => import('../../../../lib/raft/membership/change.ts'), {
    applyChanges: (real, now, changes) => {
      const next = real(now, changes);
      return 'reason' in next ? next : patch(next, { outgoing: [] });
    },
  }),
  'concurrent-membership-changes': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      latestConfiguration: (real, known) => patch(real(known), { index: 0 }),
    },
  ),
  'configuration-stays-when-its-entry-is-replaced': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      spliceConfigurations: (real, state, found) => real(state, found, Number.POSITIVE_INFINITY),
    },
  ),
  'learner-campaigns': replace(() => import('../../../../lib/raft/state/configurations.ts'), {
    mayCampaign: (real, state) => real(state) || isMember(state.configuration, state.id),
  }),
  'learner-is-never-promoted': replace(
    () => import('../../../../lib/raft/membership/catch-up.ts'),
    {
      isCaughtUp: () => false,
    },
  ),
  'version-used-before-commit': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      committedVersion: (_, { configurations }) =>
        Math.max(...configurations.map(({ configuration: { version = 1 } }) => version)),
    },
  ),
  'version-raised-past-a-member-that-is-down': replace(
    () => import('../../../../lib/raft/membership/cluster-version.ts'),
    {
      raiseClusterVersion: (real, current, leader, hasReplied) => {
        const members = current.members.filter(({ id }) => id === leader || hasReplied(id));
        const raised = real(patch(current, { members }), leader, hasReplied);
        return raised && patch(raised, { members: current.members });
      },
    },
  ),
  'learners-count-like-voters': replace(() => import('../../../../lib/raft/membership/quorum.ts'), {
    quorumValue: (real, configuration, reached) => {
      const { voters, learners } = configuration;
      return real({ ...configuration, voters: [...voters, ...learners] }, reached);
    },
  }),
  'constant-cluster-id': replace(() => import('../../../../lib/raft/membership/cluster-id.ts'), {
    generateClusterId: () => 1,
  }),
};

/** Bugs in snapshots and log compaction. */
export const SNAPSHOTS = {
  'failed-snapshot-not-resent': replace(() => import('../../../../lib/raft/state/progress.ts'), {
    finishSnapshot: () => {},
  }),
  'past-membership-lost-in-compaction': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      compactConfigurations: (real, state, base) => {
        const { wasMember } = state;
        real(state, base);
        state.wasMember = wasMember;
      },
    },
  ),
  'compaction-implies-past-membership': replace(
    () => import('../../../../lib/raft/state/configurations.ts'),
    {
      compactConfigurations: (real, state, base) => {
        const { configurations } = state;
        real(state, base);
        if (state.configurations !== configurations) state.wasMember = true;
      },
    },
  ),
  'log-conflicting-with-snapshot-is-kept': replace(
    () => import('../../../../lib/raft/snapshot.ts'),
    {
      onSnapshotReceived: (real, state, input, out) => {
        const { log } = state;
        const has = ({ index }: EntryId): boolean => index <= log.last.index;
        real(withOverrides(state, { log: withOverrides(log, { has }) }), input, out);
      },
    },
  ),
};
