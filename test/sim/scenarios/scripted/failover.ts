import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import { HEARTBEAT_LINK, PEER_LINK } from '../../../../lib/sim/env/connections.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { sendUnansweredPreVotes } from '../../checkers/link-failures.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { checkLeaderStays, expect, type Scenario, startCluster } from '../scenario.ts';

const HEARTBEAT_MS = 100;
const ELECTION_MS = 600;
/** The time by which each candidate follows the one that is ranked before it. */
const RANK_MS = HEARTBEAT_MS / 5;
const RECONNECT_MS = 50;
const LEASE_READ = { op: 'get', key: 'k1', read: 'lease' } as const;

/** Starts a cluster in which an election takes much less than `RANK_MS`, and no lease is granted. */
async function start(size: number, seed: number) {
  const started = await startCluster(size, seed, {
    settings: {
      heartbeatMs: HEARTBEAT_MS,
      electionMsMin: ELECTION_MS,
      electionMsMax: 2 * ELECTION_MS,
      leaseMs: ELECTION_MS,
    },
    network: { delayMs: 0.5, reconnectMs: RECONNECT_MS, detectMs: 10 * ELECTION_MS },
    disk: { syncMs: 0.5 },
    clients: { hasLeaseReads: true },
  });
  // Any lease from the start of the term expires meanwhile.
  await started.cluster.run(derivePrng(seed, 'idle').between(1.2, 2) * ELECTION_MS);
  return started;
}

/** Kills the leader, and checks that a successor commits an entry within `ms`. */
async function checkFailover(cluster: ScriptedCluster, leader: NodeId, ms: Millis): Promise<void> {
  cluster.crash(leader);
  const hasCommitted = (id: NodeId): boolean =>
    cluster.node(id).state?.status.hasCommitted === true;
  await cluster.waitFor(() => cluster.ids.some(hasCommitted), 'a new leader commits', ms);
}

function reset({ sim }: ScriptedCluster, node: NodeId, peers: readonly NodeId[]): void {
  for (const peer of peers) sim.network.connections.reset(node, peer);
}

/** Reads by lease until the leader answers without a heartbeat round. */
async function acquireLease(cluster: ScriptedCluster, leader: NodeId): Promise<void> {
  const { coverage } = cluster.sim.checker;
  const before = coverage.leaseRead;
  for (let i = 0; i < 8 && coverage.leaseRead === before; i += 1) {
    expect((await cluster.request(leader, LEASE_READ)).kind === 'ok', 'a lease read succeeds');
    await cluster.run(HEARTBEAT_MS / 4);
  }
  expect(coverage.leaseRead > before, 'the leader holds a lease two heartbeats after a lease read');
}

async function findSlowestClock(cluster: ScriptedCluster): Promise<NodeId> {
  const readClocks = (): Millis[] => cluster.ids.map((id) => cluster.node(id).host.now());
  const before = readClocks();
  await cluster.run(HEARTBEAT_MS);
  const elapsed = readClocks().map((now, i) => now - Number(before[i]));
  return cluster.ids[elapsed.indexOf(Math.min(...elapsed))] as NodeId;
}

function toChanges(op: 'promote' | 'demote', ids: readonly NodeId[]): readonly object[] {
  return ids.map((id) => ({ op, id }));
}

/** Requests promotions and demotions, and waits until the leader has committed the result. */
async function changeVotes(
  cluster: ScriptedCluster,
  leader: NodeId,
  changes: readonly object[],
): Promise<void> {
  const { clients, checker } = cluster.sim;
  const before = checker.coverage.changed;
  clients.sendAndForget(leader, 'member.change', { changes });
  const isCommitted = (): boolean => {
    const status = cluster.node(leader).state?.status;
    return checker.coverage.changed > before && status?.commit === status?.last;
  };
  await cluster.waitFor(isCommitted, 'the change is committed');
}

/**
 * Makes a live leader look dead, writes at its successor and reads by lease at the old leader. The
 * checkers fail the run if the old leader still relies on a lease.
 */
async function readAtReplacedLeader(
  cluster: ScriptedCluster,
  leader: NodeId,
  followers: readonly NodeId[],
): Promise<void> {
  cluster.sim.network.connections.cut(followers.map((id) => [leader, id]));
  reset(cluster, leader, followers);
  const findSuccessor = (): NodeId | undefined => followers.find((id) => cluster.node(id).isLeader);
  await cluster.waitFor(() => findSuccessor() !== undefined, 'the leader is replaced');
  await cluster.request(findSuccessor() as NodeId, { op: 'put', key: 'k1', value: 'new' });
  await cluster.request(leader, LEASE_READ);
  cluster.checkHistory();
}

/** Fast failover, and the connection resets and leases that must restrain it. */
export const FAILOVER_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'the first candidate replaces a killed idle leader at once'(seed) {
    const { cluster, leader } = await start(seed % 2 === 0 ? 5 : 3, seed);
    await checkFailover(cluster, leader, RANK_MS);
    expect(cluster.sim.counters.elections === 2, 'one election is enough');
  },

  async 'a killed leader is replaced at once although its last messages arrive later'(seed) {
    const { cluster, leader } = await start(3, seed);
    const last = (): number => cluster.node(leader).state?.log.last.index ?? 0;
    const before = last();
    cluster.send(leader, cluster.command());
    await cluster.waitFor(() => last() > before, 'the leader sends the entry');
    await checkFailover(cluster, leader, RANK_MS);
  },

  async 'the follower with the longest log replaces a killed leader at once'(seed) {
    const { cluster, leader, follower } = await start(3, seed);
    cluster.silence(leader, follower);
    await cluster.replicate(2);
    await checkFailover(cluster, leader, RANK_MS);
  },

  async 'the second candidate replaces a killed leader if the first has lost power'(seed) {
    const { cluster, leader, follower } = await start(5, seed);
    cluster.powerCut(follower);
    await checkFailover(cluster, leader, 2 * RANK_MS);
  },

  async 'a killed leader is replaced promptly although one follower notices late'(seed) {
    const { cluster, leader, follower: first, other: second } = await start(3, seed);
    // The second follower cannot campaign, because it knows that it lacks a committed entry.
    cluster.silence(leader, second, [PEER_LINK]);
    await cluster.replicate(2);
    await cluster.run(RANK_MS);
    cluster.sim.network.connections.find(PEER_LINK, first, leader)?.break();
    await cluster.run(RANK_MS);
    await checkFailover(cluster, leader, HEARTBEAT_MS + RANK_MS);
  },

  async 'the lease of the leader with the slowest clock ends before the others may vote'(seed) {
    // The fastest possible clock is just within `raft.clockDrift` of the slowest.
    const { cluster } = await startCluster(3, seed, {
      drift: 0.047,
      network: { delayMs: 0.2 },
      clients: { hasLeaseReads: true },
    });
    const slowest = await findSlowestClock(cluster);
    cluster.sim.clients.sendAndForget(await cluster.leader(), 'transfer', { to: slowest });
    const hasCommitted = (): boolean => cluster.node(slowest).state?.status.hasCommitted === true;
    await cluster.waitFor(hasCommitted, 'the node with the slowest clock leads');
    await acquireLease(cluster, slowest);
    cluster.isolate(slowest);
    // The checkers test the lease in each turn of the leader.
    for (let ms = 0; ms < 1.1 * cluster.sim.plan.settings.electionMsMin; ms += 2) {
      cluster.send(slowest, LEASE_READ);
      await cluster.run(2);
    }
  },

  async 'a lease ends when the voters that granted it are replaced'(seed) {
    const { cluster, leader, followers } = await start(5, seed);
    const [oldVoters, newVoters] = [followers.slice(0, 2), followers.slice(2)];
    await changeVotes(cluster, leader, toChanges('demote', newVoters));
    for (const id of newVoters) cluster.silence(leader, id, [HEARTBEAT_LINK]);
    await acquireLease(cluster, leader);
    const changes = [...toChanges('promote', newVoters), ...toChanges('demote', oldVoters)];
    await changeVotes(cluster, leader, changes);
    expect(cluster.sim.checker.coverage.leaseOutvoted > 0, 'the change ends the lease');
    await readAtReplacedLeader(cluster, leader, followers);
  },

  async 'a demoted leader holds no lease from the only remaining voter'(seed) {
    const { cluster, leader, follower: last } = await start(2, seed);
    const { clients, network } = cluster.sim;
    const { coverage } = cluster.sim.checker;
    await acquireLease(cluster, leader);
    clients.sendAndForget(leader, 'member.change', { changes: toChanges('demote', [leader]) });
    const isAlone = (): boolean => {
      const configuration = cluster.node(last).state?.configuration;
      return configuration?.voters.length === 1 && configuration.outgoing.length === 0;
    };
    await cluster.waitFor(isAlone, 'the last voter has the final configuration');
    network.connections.cut([[last, leader]]);
    // If that voter has voted for itself in this term, a restart makes it campaign without waiting.
    const leaseReads = coverage.leaseRead;
    await cluster.request(leader, LEASE_READ);
    expect(coverage.leaseRead === leaseReads, 'the demoted leader serves no read by lease');
  },

  async 'a leader keeps its role when its links are lost one at a time'(seed) {
    const { cluster, leader, follower: first, other: second } = await start(3, seed);
    await checkLeaderStays(cluster, leader, async () => {
      cluster.sim.network.connections.find(PEER_LINK, first, leader)?.block('reject');
      await cluster.run(ELECTION_MS);
      reset(cluster, leader, [second]);
      await cluster.run(ELECTION_MS);
    });
  },

  async "repeated resets of the leader's links cause at most one election"(seed) {
    const { cluster, leader } = await start(seed % 2 === 0 ? 5 : 3, seed);
    const prng = derivePrng(seed, 'resets');
    const term = cluster.term(leader);
    for (let i = 0; i < 10; i += 1) {
      const current = await cluster.leader();
      reset(cluster, current, cluster.peersOf(current));
      await cluster.run(RECONNECT_MS + prng.between(1.5, 4) * HEARTBEAT_MS);
    }
    const elections = cluster.term(await cluster.leader()) - term;
    expect(elections <= 1, `ten resets cause at most one election, not ${elections}`);
  },

  async 'followers that have granted a lease wait for it to expire'(seed) {
    const { cluster, leader, followers } = await start(seed % 2 === 0 ? 5 : 3, seed);
    await acquireLease(cluster, leader);
    await readAtReplacedLeader(cluster, leader, followers);
  },

  async 'a leader serves no read from a lease that it has only requested'(seed) {
    const { cluster, leader, followers } = await start(3, seed);
    cluster.send(leader, LEASE_READ);
    await readAtReplacedLeader(cluster, leader, followers);
  },

  async 'a follower that restarts keeps the lease that it may have granted'(seed) {
    const { cluster, leader, followers, follower: granting, other } = await start(3, seed);
    cluster.silence(leader, other);
    await acquireLease(cluster, leader);
    await cluster.replicate(2);
    // The new process learns of the leader from entries alone, which grant no lease.
    cluster.silence(leader, granting, [HEARTBEAT_LINK]);
    cluster.restart(granting);
    await cluster.run(2 * RECONNECT_MS);
    cluster.send(leader, cluster.command());
    await cluster.run(RECONNECT_MS);
    await readAtReplacedLeader(cluster, leader, followers);
  },

  async 'a leader gives up its lease when it transfers leadership'(seed) {
    const { cluster, leader, followers } = await start(3, seed);
    await acquireLease(cluster, leader);
    cluster.sim.clients.sendAndForget(leader, 'transfer', {});
    const hasSent = (): boolean => cluster.node(leader).state?.transfer?.sentTimeoutNow === true;
    await cluster.waitFor(hasSent, 'the leader sends TimeoutNow');
    for (const id of followers) cluster.silence(id, leader);
    await cluster.run(HEARTBEAT_MS / 2);
    await readAtReplacedLeader(cluster, leader, followers);
  },

  async 'late heartbeat replies do not extend a lease'(seed) {
    const { cluster, leader, followers } = await start(3, seed);
    await acquireLease(cluster, leader);
    const releases = followers.map((id) => cluster.silence(id, leader));
    cluster.send(leader, cluster.command());
    await cluster.run(1.5 * HEARTBEAT_MS);
    for (const id of followers) cluster.silence(leader, id);
    await cluster.run(3 * HEARTBEAT_MS);
    for (const release of releases) release();
    await cluster.run(ELECTION_MS);
  },

  async 'failover is fast again once lease reads have stopped'(seed) {
    const { cluster, leader } = await start(3, seed);
    await acquireLease(cluster, leader);
    await cluster.run(12 * ELECTION_MS);
    await checkFailover(cluster, leader, RANK_MS);
  },

  async 'pre-votes that cannot succeed do not delay the election timers of other nodes'(seed) {
    const { healed } = await start(3, seed);
    const prng = derivePrng(seed, 'pre-votes');
    for (let i = 0; i < 3; i += 1) {
      await sendUnansweredPreVotes(healed, prng);
      await healed.waitUntilReady();
    }
  },
};
