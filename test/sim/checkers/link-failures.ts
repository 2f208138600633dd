import { HEARTBEAT_LINK, PEER_LINK } from '../../../lib/sim/env/connections.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { FullNode } from '../env/node.ts';
import type { FirewallRule } from '../faults/firewall.ts';
import { applyFirewallRule, FIREWALL_RULES } from '../faults/firewall.ts';
import type { FullCluster } from './full-cluster.ts';

/** The time that a leader may allow for the entries that these checks leave in transit. */
const TRANSIT_ALLOWANCE_MS = 2000;
/** A new leader must keep its term for this many maximum election timeouts. */
const STABLE_ELECTION_TIMEOUTS = 5;

/**
 * Blocks some of the leader's connections while the other nodes form a connected quorum. If its
 * peer messages no longer flow, another node must take over and keep the leadership.
 */
export async function blockLeaderConnections(
  cluster: FullCluster,
  prng: Prng,
  rule: FirewallRule = prng.pick(FIREWALL_RULES),
): Promise<void> {
  const { leader, sim, leaderDeadlineMs } = cluster;
  const others = cluster.without(leader);
  const peers = others.map(({ id }) => id);
  const unblock = applyFirewallRule(sim.network.connections, leader.id, peers, rule);
  const when = `the ${rule.direction} connections of n${leader.id} (${rule.port}, ${rule.mode})`;
  if (prng.happens(0.5)) cluster.sendRequests(leader, 2, leaderDeadlineMs);
  // Without the event port, the leader may stay, because it also sends its heartbeats directly.
  const eligible = rule.port === 'events' ? cluster.healthy : others;
  if (rule.port === 'events') await cluster.run(cluster.electionTimeouts(2));
  const findLeader = (): FullNode | undefined =>
    eligible.find(({ state }) => state?.status.hasCommitted);
  await cluster.run(leaderDeadlineMs + TRANSIT_ALLOWANCE_MS, () => findLeader() !== undefined);
  const next = findLeader();
  if (!next) throw new Violation('liveness', `no leader can commit after blocking ${when}`);
  if (next !== leader) {
    const ms = cluster.electionTimeouts(STABLE_ELECTION_TIMEOUTS);
    await cluster.checkTermsStable([next], ms, `after blocking ${when}`);
  }
  unblock();
}

/**
 * Resets the connections between the leader and one follower, which must not cause an election. It
 * then resets all of the leader's connections, which may cause one. Messages are in flight.
 */
export async function resetLeaderConnections(cluster: FullCluster, prng: Prng): Promise<void> {
  const { leader, sim } = cluster;
  const { delayMs, reconnectMs, parts } = sim.plan.network;
  const followers = cluster.without(leader);
  cluster.sendRequests(leader, 4, cluster.leaderDeadlineMs);
  await cluster.run(delayMs);
  // A follower that misses the published heartbeats may support the pre-vote.
  if (!parts.deaf) {
    sim.network.connections.reset(leader.id, prng.pick(followers).id);
    const ms = 4 * delayMs + reconnectMs;
    await cluster.checkTermsStable(cluster.healthy, ms, 'after one link was reset');
  }
  for (const { id } of followers) sim.network.connections.reset(leader.id, id);
  await cluster.run(delayMs + reconnectMs);
}

/**
 * Silences the leader, while one follower can send but not receive. That follower's pre-votes cannot
 * succeed, so they must not delay the others: one of them must campaign within an election timeout.
 */
export async function sendUnansweredPreVotes(cluster: FullCluster, prng: Prng): Promise<void> {
  const { leader, sim } = cluster;
  const { drift, disk, loopMs } = sim.plan;
  const { connections } = sim.network;
  const voters = cluster
    .without(leader)
    .filter(({ id }) => leader.state?.configuration.voters.includes(id));
  const sender = prng.pick(voters);
  const others = voters.filter((node) => node !== sender);
  if (others.length === 0) return;
  const unblocks = [
    ...voters.flatMap(({ id }) => [
      connections.find(PEER_LINK, leader.id, id),
      connections.find(HEARTBEAT_LINK, leader.id, id),
      connections.find('pings', id, leader.id),
    ]),
    ...others.map(({ id }) => connections.find(PEER_LINK, id, sender.id)),
  ].map((connection) => connection?.block('blackhole'));
  const hasCampaigned = (): boolean => others.some(({ state }) => state?.role.name !== 'follower');
  const limitMs = cluster.electionTimeouts(1) / (1 - drift) + 4 * (disk.syncMs + loopMs);
  await sim.waitFor(
    limitMs,
    hasCampaigned,
    () => `no follower campaigned within ${Math.round(limitMs)} ms of the leader's last message`,
  );
  for (const unblock of unblocks) unblock?.();
  await cluster.run(cluster.electionTimeouts(1));
}
