import test from 'ava';
import { DashboardModel, type NodeModel } from '../../../lib/dashboard/model.ts';
import type { NodeReport } from '../../../lib/protocol/dashboard-events.ts';
import type { HealthReport } from '../../../lib/protocol/health.ts';

/** Node 1 leads three voters. */
function createModel(reports: Record<number, HealthReport>): DashboardModel {
  const model = new DashboardModel();
  const members = { index: 1, voters: [1, 2, 3], outgoing: [], learners: [] };
  for (const node of members.voters) {
    const report = {
      members,
      term: 1,
      role: node === 1 ? 'leader' : 'follower',
      health: reports[node],
    };
    model.handleMessage({ node, report: report as unknown as NodeReport }, 0);
  }
  return model;
}

test("the dashboard shows each node's problems, and the failures that the leader tolerates", (t) => {
  const behind = { node: 2, check: 'replication', message: 'behind' };
  const full = { node: 3, check: 'space', message: 'full' };
  const model = createModel({
    1: { problems: [behind, full], failuresTolerated: 0 },
    3: { problems: [full] },
  });
  const problems = [1, 2, 3].map((id) => model.problems(model.nodes.get(id) as NodeModel));
  t.deepEqual(problems, [[], [behind], [full]]);
  t.is(model.failuresTolerated, 0);
});

test('the dashboard counts the reachable voters if the leader has not reported its health', (t) => {
  t.is(createModel({}).failuresTolerated, 1);
});

test('the dashboard distinguishes a pre-candidate, whose term does not rise, from a candidate', (t) => {
  const model = createModel({});
  for (const role of ['precandidate', 'candidate']) {
    const node = model.nodes.get(2) as NodeModel;
    model.handleMessage({ node: 2, report: { ...node.report, role } as NodeReport }, 0);
    t.is<string, string>(model.role(node), role);
  }
});

test('the dashboard waits for the peers of the leader, but not forever, before it judges them', (t) => {
  const members = { index: 1, voters: [1, 2, 3], outgoing: [], learners: [] };
  const isCompleteAfter = (links: number[], ...arrivals: [node: number, at: number][]) => {
    const model = new DashboardModel();
    for (const [node, at] of arrivals) {
      const report = { members, links, term: 1, role: node === 1 ? 'leader' : 'follower' };
      model.handleMessage({ node, report: report as unknown as NodeReport }, at);
    }
    return model.isComplete;
  };
  t.false(isCompleteAfter([2, 3], [1, 0], [2, 0]));
  t.true(isCompleteAfter([2, 3], [1, 0], [2, 0], [3, 0]));
  t.true(isCompleteAfter([2], [1, 0], [2, 0]));
  t.false(isCompleteAfter([], [2, 0]));
  t.true(isCompleteAfter([], [2, 0], [2, 4000]));
});

test('a node that is connected but never reports is down once its first report is due', (t) => {
  const model = new DashboardModel();
  const members = { index: 1, voters: [1, 2, 3], outgoing: [], learners: [] };
  const report = { members, term: 1, role: 'follower', links: [1, 2] } as unknown as NodeReport;
  model.handleMessage({ hello: { node: 3 } as never }, 10_000);
  const rolesAt = (now: number) => {
    model.now = now;
    model.handleMessage({ node: 3, report }, now);
    return model.memberNodes.map((node) => model.role(node));
  };
  t.deepEqual(rolesAt(11_000), ['follower', 'follower', 'follower']);
  t.deepEqual(rolesAt(14_000), ['down', 'down', 'follower']);
});
