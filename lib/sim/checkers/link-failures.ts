import type { SimNode } from '../env/node.ts';
import { applyFirewallRule } from '../faults/firewall.ts';
import { type FirewallRule, generateFirewallRule } from '../faults/firewall-rules.ts';
import type { Prng } from '../prng.ts';
import { Violation } from '../violation.ts';
import type { HealedCluster } from './healed-cluster.ts';

/** The time that a leader may allow for the entries that these checks leave in transit. */
const TRANSIT_ALLOWANCE_MS = 2000;
/** A new leader must keep its term for this many maximum election timeouts. */
const STABLE_ELECTION_TIMEOUTS = 5;

/**
 * Blocks some of the leader's connections while the other nodes form a connected quorum. If its
 * peer messages no longer flow, another node must take over and keep the leadership.
 */
export async function blockLeaderConnections(
  cluster: HealedCluster,
  prng: Prng,
  rule: FirewallRule = generateFirewallRule(prng),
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
  const findLeader = (): SimNode | undefined =>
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
