import type { NodeId } from '../../../../lib/raft/types.ts';
import { PEER_LINK } from '../../../../lib/sim/env/connections.ts';
import { FullOperator } from '../../faults/operator.ts';
import { ELECTION_MS, ELECTION_MS_MAX, ScriptedCluster } from '../cluster.ts';
import { expect, type Scenario, startCluster } from '../scenario.ts';

const COMPACTING = { snapshots: { everyEntries: 5 }, settings: { keepEntries: 0 } };

function demote(cluster: ScriptedCluster, leader: NodeId, ids: readonly NodeId[]): void {
  const changes = ids.map((id) => ({ op: 'demote', id }));
  new FullOperator(cluster.sim).change(cluster.node(leader), changes);
}

/**
 * Isolates the leader, which appends a membership change and a long tail of writes, while its
 * successor commits `writes` entries.
 */
async function divergeLeader(cluster: ScriptedCluster, leader: NodeId, writes = 1) {
  const followers = cluster.peersOf(leader);
  const heal = cluster.isolate(leader);
  demote(cluster, leader, followers.slice(1));
  for (let i = 0; i < 20; i += 1) cluster.send(leader, cluster.command());
  const findSuccessor = (): NodeId | undefined =>
    followers.find((id) => cluster.node(id).state?.status.hasCommitted);
  await cluster.waitFor(() => findSuccessor() !== undefined, 'the leader is replaced');
  const successor = findSuccessor() as NodeId;
  for (let i = 0; i < writes; i += 1) await cluster.request(successor, cluster.command());
  return { heal, successor };
}

/** Situations of the Raft algorithm that random faults take many runs to reach. */
export const RAFT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a longer log of an earlier term does not win an election'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    const { heal, successor } = await divergeLeader(cluster, leader);
    cluster.crash(successor);
    heal();
    await cluster.replicate(2);
  },

  async 'a deposed leader commits none of its own tail, and reverts its configuration'(seed) {
    const { cluster, healed, leader } = await startCluster(3, seed);
    const { heal, successor } = await divergeLeader(cluster, leader);
    const resume = cluster.silence(successor, leader, [PEER_LINK]);
    heal();
    await cluster.run(ELECTION_MS);
    resume();
    await healed.waitForConvergence();
    const { voters = [], outgoing = [] } = cluster.node(leader).state?.configuration ?? {};
    expect(voters.length === 3 && outgoing.length === 0, 'the uncommitted change is reverted');
  },

  async 'a write that completes after its entries were replaced makes nothing durable'(seed) {
    const { cluster, healed, leader } = await startCluster(3, seed);
    await cluster.run(ELECTION_MS);
    const stalledUntil = cluster.now + 3 * ELECTION_MS_MAX;
    cluster.node(leader).storage.injectFaults({ stalledUntil, slowness: 50 });
    const heal = cluster.isolate(leader);
    for (let i = 0; i < 20; i += 1) cluster.send(leader, cluster.command());
    await cluster.run(1.5 * ELECTION_MS_MAX);
    heal();
    const log = cluster.node(leader).state?.log;
    await cluster.waitFor(() => log?.persisted === log?.last.index, 'the log is persisted');
    const { index = 0, term } = log?.last ?? {};
    const termOnDisk = cluster.sim.checker.forNode(leader)?.disk.log.termAt(index);
    expect(termOnDisk === term, `the disk has the persisted entry ${index}/${term}`);
    await healed.waitForConvergence();
  },

  async 'a snapshot replaces a longer log that conflicts with it'(seed) {
    const { cluster, healed, leader } = await startCluster(3, seed, COMPACTING);
    (await divergeLeader(cluster, leader, 12)).heal();
    await healed.checkDatabasesEqual();
  },

  async 'a leader whose snapshot is damaged sends another one'(seed) {
    const { cluster, healed, leader, follower } = await startCluster(3, seed, COMPACTING);
    cluster.crash(follower);
    // The value fills most of the file, so that the flipped bit is in the content.
    await cluster.replicate(2, { op: 'put', key: 'large', value: 'x'.repeat(2000) });
    for (let i = 0; i < 10; i += 1) await cluster.replicate(2);
    await cluster.run(ELECTION_MS);
    cluster.node(leader).storage.flipRandomBit(0.5, 1);
    cluster.start(follower);
    await healed.checkDatabasesEqual();
    expect(cluster.sim.checker.coverage.snapshotDropped > 0, 'the first transfer fails');
  },

  async 'a leader limits the messages in flight to a slow follower'(seed) {
    const changes = { settings: { inflightMessagesMax: 2 } };
    const { cluster, healed, follower } = await startCluster(3, seed, changes);
    cluster.stallDisks([follower], ELECTION_MS);
    for (let i = 0; i < 5; i += 1) await cluster.replicate(2);
    await healed.waitForConvergence();
  },

  async 'a node whose term has run ahead of the leader rejoins'(seed) {
    const { cluster, healed, leader, follower: target } = await startCluster(3, seed);
    const term = cluster.term(leader);
    cluster.sim.clients.sendAndForget(leader, 'transfer', { to: target });
    await cluster.waitFor(() => cluster.term(target) > term, 'the target starts an election');
    const { connections } = cluster.sim.network;
    const unblocks = cluster.ids.map((id) =>
      connections.find(PEER_LINK, target, id)?.block('reject'),
    );
    await cluster.run(ELECTION_MS / 2);
    for (const unblock of unblocks) unblock?.();
    await healed.waitForConvergence();
  },

  async 'a leader asks again for an acknowledgement that was lost'(seed) {
    const { cluster, healed, leader, follower } = await startCluster(3, seed);
    const link = cluster.sim.network.connections.find(PEER_LINK, follower, leader);
    const unblock = link?.block('reject');
    await cluster.replicate(3);
    unblock?.();
    await healed.waitForConvergence();
  },

  async 'replication to a follower that has caught up does not wait for heartbeats'(seed) {
    const { cluster, healed, leader, follower, other } = await startCluster(3, seed);
    cluster.crash(follower);
    await cluster.replicate(2);
    cluster.start(follower);
    await healed.waitForConvergence();
    cluster.crash(other);
    const startMs = cluster.now;
    for (let i = 0; i < 10; i += 1) await cluster.request(leader, cluster.command());
    const heartbeats = (cluster.now - startMs) / cluster.sim.plan.settings.heartbeatMs;
    expect(heartbeats < 5, `ten writes take less than five heartbeat intervals, not ${heartbeats}`);
  },

  async 'a leader whose disk stalls is replaced'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    cluster.stallDisks([leader], 100 * ELECTION_MS);
    cluster.send(leader, cluster.command());
    const isReplaced = (): boolean => followers.some((id) => cluster.node(id).isLeader);
    await cluster.waitFor(isReplaced, 'the leader is replaced', 20 * ELECTION_MS);
  },

  async 'a leader that hears only from a minority steps down after one election timeout'(seed) {
    const { cluster, leader, followers } = await startCluster(5, seed);
    cluster.powerCut(...followers.slice(1));
    const hasSteppedDown = (): boolean => !cluster.node(leader).isLeader;
    await cluster.waitFor(hasSteppedDown, 'the leader steps down', 1.1 * ELECTION_MS_MAX);
  },

  async 'the election timeouts of a node are spread over their range'(seed) {
    const cluster = new ScriptedCluster(3, { seed });
    cluster.start(1);
    await cluster.run(ELECTION_MS_MAX);
    const findDeadline = (): number => cluster.node(1).state?.electionDeadline ?? 0;
    const timeouts: number[] = [];
    for (let i = 0; i < 20; i += 1) {
      const previous = findDeadline();
      await cluster.waitFor(() => findDeadline() > previous, 'the election timer expires');
      timeouts.push(findDeadline() - previous);
    }
    const spreadMs = Math.max(...timeouts) - Math.min(...timeouts);
    expect(spreadMs > ELECTION_MS / 4, `the timeouts differ by more than ${spreadMs} ms`);
  },

  async 'the new voters of a joint configuration cannot elect a leader alone'(seed) {
    const { cluster, leader, follower: remaining, other } = await startCluster(3, seed);
    demote(cluster, leader, [leader, other]);
    const isJoint = (): boolean => !!cluster.node(remaining).state?.configuration.outgoing.length;
    await cluster.waitFor(isJoint, 'the remaining voter has the joint configuration');
    cluster.isolate(remaining);
    await cluster.run(2 * ELECTION_MS_MAX);
    expect(!cluster.node(remaining).isLeader, `n${remaining} is not elected`);
  },

  async 'a learner neither counts toward a commit nor campaigns when the leader dies'(seed) {
    const { cluster, healed, leader, followers } = await startCluster(3, seed);
    const [learner, voter] = followers as [NodeId, NodeId];
    demote(cluster, leader, [learner]);
    await cluster.run(ELECTION_MS);
    await healed.waitForConvergence();
    cluster.crash(voter);
    const { kind } = await cluster.request(leader, cluster.command(), ELECTION_MS);
    expect(kind !== 'ok', 'a write fails without a quorum of voters');
    cluster.crash(leader);
    const isCampaigning = (): boolean => cluster.node(learner).state?.role.name !== 'follower';
    await cluster.sim.run(cluster.now + 2 * ELECTION_MS_MAX, isCampaigning);
    expect(!isCampaigning(), 'the learner remains a follower');
  },
};
