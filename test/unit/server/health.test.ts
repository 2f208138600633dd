import test from 'ava';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Clock } from '../../../lib/server/context.ts';
import { NodeHealth } from '../../../lib/server/metrics/health.ts';
import { RaftMetrics } from '../../../lib/server/metrics/raft.ts';
import { ShutdownSignal } from '../../../lib/server/shutdown-signal.ts';
import { idleOutput } from '../../support/idle-output.ts';

const MEMBERS = [{ id: 1, peer: '', client: '', events: '', incarnation: null }];

/** A node of three at the time 10 s, which has followed server 2 for long. */
function patient() {
  const clock = { now: () => 10_000 } as Clock;
  const raftMetrics = new RaftMetrics();
  const shutdown = new ShutdownSignal();
  const stateMachine = { applied: 0, rev: 0 };
  const health = new NodeHealth(clock);
  const { state, status } = idleOutput({ leader: 2 });
  const configuration = { ...state.configuration, members: MEMBERS };
  const turn = (change: Partial<RaftState>, leader: number | null = 2): void => {
    const changed = { ...state, configuration, ...change, view: { ...status, leader } };
    raftMetrics.onTurn({ state: changed, status: changed.view });
    raftMetrics.updateFreshness(changed.now, stateMachine.applied);
  };
  const service = { stalledSeconds: 0 };
  const serviceMetrics = { loops: { service } };
  const begin = () =>
    health.attach({
      clock,
      serviceMetrics,
      raftMetrics,
      shutdown,
      stateMachine,
      identity: { node: 1 },
    } as never);
  const problems = () =>
    health
      .ready()
      .flatMap(({ name, failure }) => (failure === null ? [] : [`${name}: ${failure}`]));
  return { service, raftMetrics, shutdown, turn, begin, problems };
}

const COMMITTED = { leaderCommit: { index: 9, term: 1 } };

test('a node is ready when it can serve, and says what keeps it from that', (t) => {
  const { service, raftMetrics, shutdown, turn, begin, problems } = patient();
  t.regex(problems().join(), /^start: still loading the log/);
  begin();
  t.regex(problems().join(), /^start: /);
  turn({ now: 9900 });
  t.deepEqual(problems(), []);
  raftMetrics.onLink({ peer: 2, up: false });
  t.deepEqual(problems(), ['leader: not connected to the leader (node 2)']);
  raftMetrics.onLink({ peer: 2, up: true });
  service.stalledSeconds = 5;
  t.deepEqual(problems(), ['thread: the client service thread has been blocked for 5.0 s']);
  service.stalledSeconds = 0;
  turn({ now: 9000 }, null);
  t.regex(problems().join(), /^leader: no leader for 1\.0 s/);
  turn({ now: 9950, configuration: idleOutput().state.configuration });
  t.regex(problems().join(), /^member: /);
  turn({ now: 9950, unpersistedSince: 4000 });
  t.deepEqual(problems(), ['disk: a log write has been waiting for the disk for 6.0 s']);
  shutdown.request();
  turn({ now: 9950 });
  t.deepEqual(problems(), ['stop: this node is shutting down']);
});

test('a node whose database lacks what was committed for long is not ready', (t) => {
  const { turn, begin, problems } = patient();
  begin();
  for (const now of [4000, 5000, 5050, 9950]) turn({ now, ...(now > 4000 && COMMITTED) });
  t.deepEqual(problems(), ['database: 6.0 s behind: applied 0 of 9 committed entries']);
});
