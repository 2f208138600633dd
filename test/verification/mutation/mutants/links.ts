import { restartElectionTimer } from '../../../../lib/raft/state/state.ts';
import { patch, replace } from '../inject.ts';

const NEVER = Number.POSITIVE_INFINITY;
const LONG_AGO = Number.NEGATIVE_INFINITY;

/** Bugs in the leader's checks that its direct messages arrive. */
export const LINKS = {
  'leader-that-cannot-replicate-stays': replace(
    () => import('../../../../lib/raft/link-check.ts'),
    { replicationDeadline: () => NEVER },
  ),
  'published-heartbeat-counts-as-link-check': replace(
    () => import('../../../../lib/raft/link-check.ts'),
    {
      recordLinkCheckReply: (real, state, leader, progress, round) =>
        real(state, patch(leader, { linkCheck: { round, sentAt: 0 } }), progress, round),
    },
  ),
  'busy-leader-is-replaced': replace(() => import('../../../../lib/raft/busy-peers.ts'), {
    leaderGraceMs: () => 0,
  }),
  'busy-quorum-deposes-its-leader': replace(() => import('../../../../lib/raft/busy-peers.ts'), {
    quorumGraceMs: () => 0,
  }),
  'stuck-leader-is-awaited-too-long': replace(() => import('../../../../lib/raft/busy-peers.ts'), {
    leaderGraceMs: (real, state) => 10 * real(state),
  }),
  'frozen-leader-counts-as-busy': replace(() => import('../../../../lib/raft/busy-peers.ts'), {
    onPingChanged: (real, state, input, out) => real(state, patch(input, { up: true }), out),
  }),
  'former-leader-counts-as-busy': replace(() => import('../../../../lib/raft/busy-peers.ts'), {
    onPeerSteppedDown: () => {},
  }),
  'no-link-checks': replace(() => import('../../../../lib/raft/link-check.ts'), {
    findLinksToCheck: () => [],
  }),
  'link-check-overtakes-postponed-probe': replace(
    () => import('../../../../lib/raft/link-check.ts'),
    {
      findLinksToCheck: (real, state, leader) => {
        const entries = [...leader.progress].map(
          ([id, progress]) => [id, patch(progress, { sentAtRound: 1 })] as const,
        );
        return real(state, patch(leader, { progress: new Map(entries) }));
      },
    },
  ),
  'entries-in-transit-get-no-time': replace(
    () => import('../../../../lib/raft/state/progress.ts'),
    {
      recordSent: (real, progress, ...args) => {
        real(progress, ...args);
        progress.bytesInTransit = 0;
      },
    },
  ),
  'failed-send-keeps-its-time-in-transit': replace(() => import('../../../../lib/raft/leader.ts'), {
    onUnreachable: (real, state, peer) => {
      real(state, peer);
      const progress = state.role.name === 'leader' && state.role.progress.get(peer);
      if (progress) progress.hasSendFailed = false;
    },
  }),
  'direct-heartbeats-start-late-after-idling': replace(
    () => import('../../../../lib/raft/heartbeat.ts'),
    {
      sendHeartbeatIfDue: (real, state, leader, out) => {
        for (const progress of leader.progress.values()) progress.lastContactAt = state.now;
        real(state, leader, out);
      },
    },
  ),
  'stalled-leader-campaigns-at-once': replace(() => import('../../../../lib/raft/timeouts.ts'), {
    checkTimeouts: (real, state, out) => {
      const wasLeader = state.role.name === 'leader';
      real(state, out);
      if (wasLeader && state.role.name !== 'leader')
        state.electionDeadline = state.now + state.settings.electionMsMin;
    },
  }),
};

/** Bugs in fast failover and in the explicit leases that it depends on. */
export const FAST_FAILOVER = {
  'closed-link-ignored': replace(() => import('../../../../lib/raft/failover.ts'), {
    onLinkChanged: () => {},
  }),
  'early-vote-without-a-closed-link': replace(() => import('../../../../lib/raft/failover.ts'), {
    canFailOver: (real, state) =>
      real(patch(state, { failover: patch(state.failover, { isLeaderSuspected: true }) })),
  }),
  'last-message-of-dead-leader-ends-failover': replace(
    () => import('../../../../lib/raft/failover.ts'),
    {
      recordLeaderMessage: (_, { failover }) => {
        failover.isLeaderSuspected = false;
        failover.campaignAt = NEVER;
      },
    },
  ),
  'live-leader-stays-suspected': replace(() => import('../../../../lib/raft/failover.ts'), {
    recordLeaderMessage: () => {},
  }),
  'only-the-first-candidate-campaigns-early': replace(
    () => import('../../../../lib/raft/failover.ts'),
    {
      takeFailoverAttempt: (real, state) =>
        real(state) && state.failover.connected.every((id) => id > state.id),
    },
  ),
  'longer-log-waits-for-its-rank': replace(() => import('../../../../lib/raft/failover.ts'), {
    onFailoverPreVote: () => {},
  }),
  'early-pre-vote-not-repeated': replace(() => import('../../../../lib/raft/failover.ts'), {
    takeFailoverAttempt: (real, state) => {
      const isDue = real(state);
      if (isDue) state.failover.campaignAt = NEVER;
      return isDue;
    },
  }),
  'every-reset-causes-an-election': replace(() => import('../../../../lib/raft/failover.ts'), {
    onLinkChanged: (real, state, input) => {
      real(state, input);
      state.failover.suspendedUntil = LONG_AGO;
    },
  }),
  'granted-lease-ignored': replace(() => import('../../../../lib/raft/failover.ts'), {
    recordLeaseGrant: () => {},
  }),
  'granted-lease-forgotten-at-restart': replace(
    () => import('../../../../lib/raft/state/init.ts'),
    {
      createState: (real, initial) => {
        const state = real(initial);
        state.failover.leaseGrantedAt = LONG_AGO;
        return state;
      },
    },
  ),
  'lease-used-before-it-is-granted': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    updateLeaseRequest: (real, state, leader) => {
      real(state, leader);
      if (leader.lease.firstRound !== NEVER) leader.lease.firstRound = 0;
    },
  }),
  'lease-never-requested': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    updateLeaseRequest: (real, state, leader) => {
      leader.lease.lastReadAt = LONG_AGO;
      real(state, leader);
    },
  }),
  'lease-requested-forever': replace(() => import('../../../../lib/raft/leader-lease.ts'), {
    updateLeaseRequest: (real, state, leader) => {
      if (leader.lease.lastReadAt !== LONG_AGO) leader.lease.lastReadAt = state.now;
      real(state, leader);
    },
  }),
  'answering-a-pre-vote-resets-the-election-timer': replace(
    () => import('../../../../lib/raft/election.ts'),
    {
      onPreVote: (real, state, ...args) => {
        real(state, ...args);
        restartElectionTimer(state);
      },
    },
  ),
};

/** Bugs in the treatment of slow nodes. */
export const SLOW_LEADER = {
  'slow-leader-stays': replace(() => import('../../../../lib/raft/transfer.ts'), {
    startHandOver: () => {},
  }),
  'leadership-circles': replace(() => import('../../../../lib/raft/state/pace.ts'), {
    countHandOvers: () => 0,
  }),
  'other-disks-count-as-fast': replace(() => import('../../../../lib/raft/slow-leader.ts'), {
    checkPace: (real, state, leader, out) => {
      Object.assign(leader.pace, { othersMs: 0, othersWrite: null });
      real(state, leader, out);
    },
  }),
  'election-ignores-slow-syncs': replace(() => import('../../../../lib/raft/election.ts'), {
    allowForSyncs: (_real, state) => {
      state.hardStateSince = null;
    },
  }),
};
