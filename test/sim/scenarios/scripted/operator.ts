import type { NodeId } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import { ELECTION_MS, ELECTION_MS_MAX, type ScriptedCluster } from '../cluster.ts';
import { startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

/** With an odd size, the connection of single requests has the role `write`, which is not enough. */
const SIZE = 4;

function send({ sim }: ScriptedCluster, node: NodeId, request: object): number {
  return sim.clients.sendOnce(node, request, 10 * ELECTION_MS_MAX);
}

async function expectResult(
  cluster: ScriptedCluster,
  id: number,
  kind: string,
  subject: string,
): Promise<void> {
  expectEqual((await cluster.waitForResult(id)).kind, kind, `the result of ${subject}`);
}

async function expectRejected(
  cluster: ScriptedCluster,
  node: NodeId,
  ...changes: readonly object[]
): Promise<void> {
  const id = send(cluster, node, { op: 'member.change', changes });
  await expectResult(cluster, id, 'rejected', JSON.stringify(changes));
}

/** Transfers and membership changes whose replies matter. The random operator ignores its replies. */
export const OPERATOR_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a leader that is demoted hands over, and leads again after a promotion'(seed) {
    const { cluster, healed, leader } = await startCluster(SIZE, seed);
    const { client } = startApplication(cluster);
    await cluster.complete(client.demoteMember(leader));
    await healed.waitForConvergence();
    expect(healed.leader.id !== leader, 'a learner does not lead');
    await cluster.complete(client.promoteMember(leader));
    const { members } = await cluster.complete(client.promoteMember(leader));
    expect(
      members.every(({ role }) => role === 'voter'),
      'a repeated promotion changes nothing',
    );
    const result = await cluster.complete(client.transfer(leader));
    const leaders = [result.leader, await cluster.leader()];
    expectEqual(leaders, [leader, leader], 'the reported and the real leader');
  },

  async 'a leader rejects changes that are invalid or would cost it its quorum'(seed) {
    const { cluster, leader, followers } = await startCluster(SIZE, seed);
    const [down, up] = followers as [NodeId, NodeId];
    const node = { ...createMember(up), incarnation: cluster.node(up).incarnation };
    await expectRejected(cluster, leader, ...cluster.ids.map((id) => ({ op: 'demote', id })));
    await expectRejected(cluster, leader, { op: 'demote', id: up }, { op: 'remove', id: up });
    await expectRejected(cluster, leader, { op: 'add', node: { ...node, id: 9 } });
    await expectRejected(cluster, leader, { op: 'add', node: { ...node, incarnation: 1 } });
    await expectRejected(cluster, leader, { op: 'add', node, learner: true });
    cluster.crash(down);
    await cluster.run(2 * ELECTION_MS_MAX);
    const removals = followers.slice(1).map((id) => ({ op: 'remove', id }));
    await expectRejected(cluster, leader, ...removals);
    await cluster.replicate(SIZE - 1);
  },

  async 'a learner that is behind is not promoted'(seed) {
    const { cluster, leader, follower: id } = await startCluster(SIZE, seed);
    const demotion = { op: 'member.change', changes: [{ op: 'demote', id }] };
    await expectResult(cluster, send(cluster, leader, demotion), 'ok', 'a demotion');
    cluster.crash(id);
    for (let i = 0; i < 5; i += 1) await cluster.replicate(SIZE - 1);
    await cluster.run(2 * ELECTION_MS_MAX);
    await expectRejected(cluster, leader, { op: 'promote', id });
  },

  async 'a transfer to a node that is cut off gives way to another transfer'(seed) {
    const { cluster, leader, follower: lost, other } = await startCluster(SIZE, seed);
    cluster.isolate(lost);
    const first = [1, 2].map(() => send(cluster, leader, { op: 'transfer', to: lost }));
    await cluster.run(ELECTION_MS / 8);
    const second = send(cluster, leader, { op: 'transfer', to: other });
    for (const id of first) await expectResult(cluster, id, 'rejected', 'the replaced transfer');
    await expectResult(cluster, second, 'ok', 'the second transfer');
    expectEqual(await cluster.leader(), other, 'the leader');
  },

  async 'a leader accepts writes again if the target of its transfer vanishes'(seed) {
    const { cluster, leader, follower: to } = await startCluster(SIZE, seed);
    const id = send(cluster, leader, { op: 'transfer', to });
    await cluster.waitFor(() => cluster.term(to) > cluster.term(leader), 'an election starts');
    cluster.isolate(to);
    await expectResult(cluster, id, 'unknown', 'a transfer whose target may still win');
    await cluster.replicate(SIZE - 1);
  },
};
