import test from 'ava';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Clock } from '../../../lib/server/context.ts';
import { NodeHealth } from '../../../lib/server/observability/metrics/health.ts';
import { RaftMetrics } from '../../../lib/server/observability/metrics/raft.ts';
import { PeerStatus } from '../../../lib/server/peers/peer-status.ts';
import { ShutdownSignal } from '../../../lib/server/shutdown-signal.ts';
import { isSameLeadership } from '../../../lib/server/status-change.ts';
import { idleOutput } from '../../support/idle-output.ts';

const MEMBERS = [{ id: 1, peer: '', client: '', events: '', incarnation: null }];

/** Creates the health checks of a follower of node 2, with the clock fixed at 10 s. */
function createFixture() {
  const clock = { now: () => 10_000 } as Clock;
  const raftMetrics = new RaftMetrics();
  const shutdown = new ShutdownSignal();
  const stateMachine = { applied: 0, rev: 0 };
  const health = new NodeHealth(clock);
  const { state: idle, status } = idleOutput({ leader: 2, term: 1, hasCommitted: true });
  const state = { ...idle, leaderCommit: { index: 0, term: 1 } };
  const configuration = { ...state.configuration, members: MEMBERS };
  const turn = (
    change: Partial<RaftState>,
    leader: number | null = 2,
    more: Partial<RaftStatus> = {},
  ): void => {
    const changed = { ...state, configuration, ...change, status: { ...status, leader, ...more } };
    const { status: previous = null } = raftMetrics.state ?? {};
    if (previous && isSameLeadership(previous, changed.status)) raftMetrics.state = changed;
    else raftMetrics.onLeadershipChange({ previous, status: changed.status }, changed);
    raftMetrics.timeCommits(changed.status, changed.now);
    for (const now of [changed.now - 200, changed.now]) {
      raftMetrics.freshness.sample(now, changed, stateMachine.applied);
    }
  };
  raftMetrics.onLink({ peer: 2, up: true });
  const peerStatus = new PeerStatus();
  const service = { stalledSeconds: 0 };
  const serviceMetrics = { loops: { service } };
  const attach = () =>
    health.attach({
      clock,
      serviceMetrics,
      raftMetrics,
      shutdown,
      peerStatus,
      stateMachine,
      identity: { node: 1 },
    } as never);
  const failures = () =>
    health
      .ready()
      .flatMap(({ name, failure }) => (failure === null ? [] : [`${name}: ${failure}`]));
  return {
    health,
    stateMachine,
    peerStatus,
    service,
    raftMetrics,
    shutdown,
    turn,
    attach,
    failures,
  };
}

const COMMITTED = { leaderCommit: { index: 9, term: 1 } };

test('each readiness check fails with a reason while its condition is not met', (t) => {
  const { service, raftMetrics, shutdown, turn, attach, failures } = createFixture();
  t.regex(failures().join(), /^start: still loading the log/);
  attach();
  t.regex(failures().join(), /^start: /);
  turn({ now: 9900 });
  t.deepEqual(failures(), []);
  raftMetrics.onLink({ peer: 2, up: false });
  t.deepEqual(failures(), ['leader: not connected to the leader (node 2)']);
  raftMetrics.onLink({ peer: 2, up: true });
  service.stalledSeconds = 5;
  t.deepEqual(failures(), ['thread: the client service thread has been blocked for 5.0 s']);
  service.stalledSeconds = 0;
  turn({ now: 9000 }, null);
  t.regex(failures().join(), /^leader: no leader for 1\.0 s/);
  turn({ now: 9950, configuration: idleOutput().state.configuration });
  t.regex(failures().join(), /^member: /);
  turn({ now: 9950, unpersistedSince: 4000 });
  t.deepEqual(failures(), ['disk: a log write has been waiting for the disk for 6.0 s']);
  shutdown.request();
  turn({ now: 9950 });
  t.deepEqual(failures(), ['stop: this node is shutting down']);
});

test('a node is not ready when its database lags behind the commit index for too long', (t) => {
  const { turn, attach, failures } = createFixture();
  attach();
  for (const now of [4000, 5000, 5050, 9950]) turn({ now, ...(now > 4000 && COMMITTED) });
  t.deepEqual(failures(), ['database: 6.0 s behind: applied 0 of 9 committed entries']);
});

test('a restarted node is ready only when it has what the leader committed lately', (t) => {
  const { stateMachine, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 1000, leaderCommit: { index: 0, term: 0 } });
  t.regex(failures().join(), /^database: waiting to compare/, 'no heartbeat has arrived yet');
  turn({ now: 2000, ...COMMITTED });
  t.deepEqual(failures(), ['database: catching up: applied 0 of 9 committed entries']);
  stateMachine.applied = 9;
  turn({ now: 9000, leaderCommit: { index: 50, term: 1 } });
  t.deepEqual(failures(), ['database: 8.0 s behind: applied 9 of 50 committed entries']);
  stateMachine.applied = 50;
  turn({ now: 9900, leaderCommit: { index: 55, term: 1 } });
  t.deepEqual(failures(), []);
});

test('a node that returns from an outage is not ready before it has caught up', (t) => {
  const { turn, attach, failures } = createFixture();
  attach();
  turn({ now: 1000 });
  turn({ now: 9000 }, null);
  t.regex(failures().join(), /^leader: no leader[^,]*, or [^,]*$/, 'the database is not to blame');
  turn({ now: 9900, ...COMMITTED });
  t.deepEqual(failures(), ['database: 9.0 s behind: applied 0 of 9 committed entries']);
});

test('a leader is unhealthy while its entries do not reach a quorum or stay uncommitted', (t) => {
  const { health, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, 1, { role: 'leader', isReplicationStalled: true });
  t.regex(failures().join(), /^leader: .* entries do not reach a majority/);
  t.false(health.isHealthy);
  turn({ now: 5000 }, 1, { role: 'leader', commit: 4, last: 5 });
  turn({ now: 9900 }, 1, { role: 'leader', commit: 4, last: 6 });
  t.regex(failures().join(), /leader: .* committed none of its pending entries for 5\.0 s/);
  turn({ now: 9950 }, 1, { role: 'leader', commit: 5, last: 7 });
  t.true(health.isHealthy, 'a leader under load always has pending entries');
});

test('a follower is unhealthy unless its connections to and from the leader both work', (t) => {
  const { health, peerStatus, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, 3);
  t.deepEqual(failures(), ['leader: not connected to the leader (node 3)']);
  t.false(health.isHealthy);
  turn({ now: 9900 });
  t.true(health.isHealthy);
  peerStatus.update({ ...peerStatus.current, silent: [2] });
  t.regex(failures().join(), /^leader: only heartbeats arrive from the leader \(node 2\)/);
  t.false(health.isHealthy);
});

test('a second cluster makes a node unhealthy, but a single stray node does not', (t) => {
  const { health, peerStatus, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 });
  const strays = [
    { node: 3, reason: 'data' },
    { node: 4, reason: 'machine' },
  ] as const;
  peerStatus.update({ ...peerStatus.current, conflicts: strays });
  t.deepEqual(failures(), []);
  peerStatus.update({ ...peerStatus.current, conflicts: [{ node: 5, reason: 'cluster' }] });
  t.deepEqual(failures(), [
    'cluster: node 5 belongs to another running cluster with the same name',
  ]);
  t.false(health.isHealthy);
});

test('a node that waits to bootstrap names the missing nodes', (t) => {
  const { peerStatus, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, null);
  peerStatus.update({ ...peerStatus.current, awaited: [2, 3] });
  t.regex(failures().join(), /^leader: waiting for node 2, 3 before creating the cluster/);
});
