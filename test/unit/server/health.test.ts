import test from 'ava';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Clock } from '../../../lib/server/common/clock.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { HealthMonitor } from '../../../lib/server/health/monitor.ts';
import { NodeHealth } from '../../../lib/server/http/admin-server.ts';
import { PeerStatus } from '../../../lib/server/observability/peer-status.ts';
import { SnapshotTransfers } from '../../../lib/server/observability/snapshot-transfers.ts';
import { idleOutput } from '../../support/idle-output.ts';

const MEMBERS = [{ id: 1, peer: '', client: '', events: '', incarnation: null }];

/** Creates the health checks of a follower of node 2. They are read at the time of 10 s. */
function createFixture() {
  let now = 10_000;
  const clock = { now: () => now } as Clock;
  const stateMachine = { applied: 0, rev: 0 };
  const peerStatus = new PeerStatus();
  const service = { stalledSeconds: 0 };
  const [gauges, transfers] = [new SpaceGauges(), new SnapshotTransfers()];
  const context = {
    clock,
    serviceMetrics: { loops: { service } },
    peerStatus,
    stateMachine,
    space: { gauges },
    snapshots: { transfers },
    identity: { node: 1, cluster: 'test', incarnation: 1 },
    network: { toPeer: () => {} },
  } as never;
  const monitor = new HealthMonitor(context, peerStatus);
  const health = new NodeHealth(clock);
  const { state: idle, status } = idleOutput({ leader: 2, term: 1, hasCommitted: true });
  const failover = { ...idle.failover, connected: [2] };
  const state = { ...idle, failover, leaderCommit: { index: 0, term: 1 } };
  const configuration = { ...state.configuration, members: MEMBERS };
  const turn = (
    change: Partial<RaftState>,
    leader: number | null = 2,
    more: Partial<RaftStatus> = {},
  ): void => {
    const changed = { ...state, configuration, ...change, status: { ...status, leader, ...more } };
    // A follower trusts the leader's commit index from the second sample on.
    for (now of leader === 2 ? [changed.now - 200, changed.now] : [changed.now]) {
      monitor.onChange(changed);
    }
  };
  const read = (): NodeHealth => {
    now = 10_000;
    monitor.sample();
    return health;
  };
  const failures = () =>
    read()
      .ready()
      .flatMap(({ name, failure }) => (failure === null ? [] : [`${name}: ${failure}`]));
  const attach = () => health.attach(context);
  const isHealthy = () => read().isHealthy;
  const parts = { stateMachine, peerStatus, service, monitor, failover, gauges, transfers };
  return { ...parts, turn, attach, failures, isHealthy };
}

const COMMITTED = { leaderCommit: { index: 9, term: 1 } };

test('each readiness check fails with a reason while its condition is not met', (t) => {
  const { service, failover, monitor, turn, attach, failures } = createFixture();
  t.regex(failures().join(), /^start: still loading the log/);
  attach();
  t.regex(failures().join(), /^start: /);
  turn({ now: 9900 });
  t.deepEqual(failures(), []);
  failover.connected = [];
  t.deepEqual(failures(), ['leader: not connected to the leader (node 2)']);
  failover.connected = [2];
  service.stalledSeconds = 5;
  t.deepEqual(failures(), ['thread: the client service thread has been blocked for 5.0 s']);
  service.stalledSeconds = 0;
  turn({ now: 9000 }, null);
  t.regex(failures().join(), /^leader: no leader for 1\.0 s/);
  turn({ now: 9950, configuration: idleOutput().state.configuration });
  t.regex(failures().join(), /^member: /);
  turn({ now: 9950, unpersistedSince: 4000 });
  t.deepEqual(failures(), ['disk: a log write has been waiting for the disk for 6.0 s']);
  monitor.onShutdown();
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
  t.deepEqual(failures(), ['database: catching up: applied 50 of 55 committed entries']);
  stateMachine.applied = 55;
  turn({ now: 9950, leaderCommit: { index: 55, term: 1 } });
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
  const { isHealthy, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, 1, { role: 'leader', isReplicationStalled: true });
  t.regex(failures().join(), /^leader: .* entries do not reach a majority/);
  t.false(isHealthy());
  turn({ now: 5000 }, 1, { role: 'leader', commit: 4, last: 5 });
  turn({ now: 9900 }, 1, { role: 'leader', commit: 4, last: 6 });
  t.regex(failures().join(), /leader: .* committed none of its pending entries for 5\.0 s/);
  turn({ now: 9950 }, 1, { role: 'leader', commit: 5, last: 7 });
  t.true(isHealthy(), 'a leader under load always has pending entries');
});

test('a follower is unhealthy unless its connections to and from the leader both work', (t) => {
  const { isHealthy, peerStatus, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, 3);
  t.deepEqual(failures(), ['leader: not connected to the leader (node 3)']);
  t.false(isHealthy());
  turn({ now: 9900 });
  t.true(isHealthy());
  peerStatus.update({ ...peerStatus.current, silent: [2] });
  t.regex(failures().join(), /^leader: only heartbeats arrive from the leader \(node 2\)/);
  t.false(isHealthy());
});

test('a second cluster makes a node unhealthy, but a single stray node does not', (t) => {
  const { isHealthy, peerStatus, turn, attach, failures } = createFixture();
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
  t.false(isHealthy());
});

test('a node that waits to bootstrap names the missing nodes', (t) => {
  const { peerStatus, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 }, null);
  peerStatus.update({ ...peerStatus.current, awaited: [2, 3] });
  t.regex(failures().join(), /^leader: waiting for node 2, 3 before creating the cluster/);
});

test('a node with a full disk is ready and healthy only while it stores entries', (t) => {
  const { gauges, isHealthy, turn, attach, failures } = createFixture();
  attach();
  gauges.limits.set({ fullNode: 1 });
  turn({ now: 9900 });
  t.deepEqual(failures(), []);
  for (const now of [4000, 5000, 9950]) turn({ now, ...(now > 4000 && COMMITTED) });
  t.is(failures().at(-1), 'disk: the disk is full, and has stored only 0 of 9 committed entries');
  t.false(isHealthy());
  gauges.limits.set({ fullNode: 3 });
  t.regex(failures().join(), /^database: [^,]*$/, 'the disk of another node is not to blame');
  t.true(isHealthy());
});

test('a node is not ready from the first chunk of a snapshot until it has installed it', (t) => {
  const { stateMachine, transfers, turn, attach, failures } = createFixture();
  attach();
  turn({ now: 9900 });
  transfers.incoming = { from: 2, index: 70, bytes: 100, done: 1 };
  t.deepEqual(failures(), ['database: behind: installing the snapshot at entry 70']);
  transfers.incoming = null;
  turn({ now: 9950 }, 2, { snapshot: 70 });
  t.deepEqual(failures(), ['database: behind: installing the snapshot at entry 70']);
  stateMachine.applied = 70;
  t.deepEqual(failures(), []);
});
