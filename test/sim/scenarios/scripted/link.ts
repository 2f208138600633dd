import type { NodeId } from '../../../../lib/raft/types.ts';
import { PEER_LINK } from '../../../../lib/sim/env/connections.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { blockLeaderConnections } from '../../checkers/link-failures.ts';
import type { FullConnection } from '../../env/connections.ts';
import { applyFirewallRule, FIREWALL_RULES } from '../../faults/firewall.ts';
import { ELECTION_MS_MAX, type ScriptedCluster } from '../cluster.ts';
import { checkLeaderStays, expect, type Scenario, startCluster } from '../scenario.ts';

function linksFrom({ sim }: ScriptedCluster, from: NodeId, peers: readonly NodeId[]) {
  return peers.map((to) => sim.network.connections.find(PEER_LINK, from, to) as FullConnection);
}

function hasGivenUp(cluster: ScriptedCluster, leader: NodeId, ids: readonly NodeId[]): boolean {
  return ids.some((id) => cluster.node(id).state?.status.leader !== leader);
}

/** Runs the cluster for `ms`, and returns the longest time between a follower's contacts with its leader. */
async function measureLongestSilence(
  cluster: ScriptedCluster,
  id: NodeId,
  ms: number,
): Promise<number> {
  let [longestMs, lastAt] = [0, Number.POSITIVE_INFINITY];
  for (const endMs = cluster.now + ms; cluster.now < endMs; await cluster.run(10)) {
    const role = cluster.node(id).state?.role;
    if (role?.name !== 'follower') return Number.POSITIVE_INFINITY;
    longestMs = Math.max(longestMs, role.lastContactAt - lastAt);
    lastAt = role.lastContactAt;
  }
  return Math.round(longestMs);
}

const LARGE_PUT = { op: 'put', key: 'large', value: 'v'.repeat(60_000) } as const;
/** At this bandwidth, `LARGE_PUT` takes longer than a leader waits for a small message. */
const SLOW_BYTES_PER_MS = 30;
const LONG_MS = 8 * ELECTION_MS_MAX;
const RULES_PER_SEED = 6;

/** Failures of single connections, and slow conditions that must not be mistaken for them. */
export const LINK_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a cluster keeps a working leader when a firewall blocks some of its connections'(seed) {
    const { healed } = await startCluster(seed % 3 === 0 ? 5 : 3, seed);
    const prng = derivePrng(seed, 'firewall');
    const stride = FIREWALL_RULES.length / RULES_PER_SEED;
    for (let i = 0; i < RULES_PER_SEED; i += 1) {
      const rule = FIREWALL_RULES[i * stride + ((seed + i) % stride)];
      await blockLeaderConnections(healed, prng, rule);
      await healed.waitUntilReady();
    }
  },

  async 'a leader keeps its role while a write blocks it, and then its followers'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    await checkLeaderStays(cluster, leader, async () => {
      for (const ids of [[leader], followers]) {
        await cluster.replicate(3);
        for (const id of ids) cluster.node(id).host.block(2 * ELECTION_MS_MAX);
        await cluster.run(3 * ELECTION_MS_MAX);
      }
    });
  },

  async 'followers wait only briefly for a frozen leader, and longer for a stuck one'(seed) {
    for (const [fault, timeouts] of [
      ['pause', 1.5],
      ['block', 3.5],
    ] as const) {
      const { cluster, leader, followers } = await startCluster(3, seed);
      cluster.node(leader).host[fault](LONG_MS);
      await cluster.run(timeouts * ELECTION_MS_MAX);
      expect(hasGivenUp(cluster, leader, followers), `a ${fault} of the leader causes an election`);
    }
  },

  async 'followers do not wait for a leader that has stepped down'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    for (const link of linksFrom(cluster, leader, followers)) link.block('blackhole');
    await cluster.waitFor(() => !cluster.node(leader).isLeader, 'the leader steps down');
    await cluster.run(1.5 * ELECTION_MS_MAX);
    expect(hasGivenUp(cluster, leader, followers), 'an election follows the usual timeout');
  },

  async 'an idle leader keeps its role, also when it cannot dial a minority'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    const rule = { direction: 'outgoing', port: 'both', mode: 'drop' } as const;
    applyFirewallRule(cluster.sim.network.connections, leader, followers.slice(1), rule);
    await checkLeaderStays(cluster, leader, () => cluster.run(LONG_MS));
  },

  async 'an idle leader keeps its role when the event ports of all nodes are blocked'(seed) {
    const settings = { heartbeatMs: 50, electionMsMin: 300, electionMsMax: 600, leaseMs: 272 };
    const { cluster, leader, follower } = await startCluster(3, seed, { settings });
    await cluster.run(LONG_MS + (seed % 6) * settings.heartbeatMs);
    const rule = { direction: 'incoming', port: 'events', mode: 'reject' } as const;
    for (const id of cluster.ids)
      applyFirewallRule(cluster.sim.network.connections, id, cluster.ids, rule);
    await checkLeaderStays(cluster, leader, async () => {
      // Followers wait for a leader that answers pings, so only the gap shows a late heartbeat.
      const gapMs = await measureLongestSilence(cluster, follower, 2 * LONG_MS);
      expect(gapMs < settings.electionMsMin, `direct heartbeats leave no gap of ${gapMs} ms`);
    });
  },

  async 'a leader keeps its role while the disks of all followers are stalled'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    cluster.stallDisks(followers, LONG_MS);
    await checkLeaderStays(cluster, leader, async () => {
      const id = cluster.send(leader, cluster.command(), 2 * LONG_MS);
      await cluster.run(ELECTION_MS_MAX);
      for (const link of linksFrom(cluster, leader, followers)) link.block('reject')();
      await cluster.waitForResult(id);
    });
  },

  async 'a leader sends a large entry once and keeps its role on slow links'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    for (const link of linksFrom(cluster, leader, followers)) link.bytesPerMs = SLOW_BYTES_PER_MS;
    await checkLeaderStays(cluster, leader, async () => {
      const large = await cluster.request(leader, LARGE_PUT, LONG_MS);
      expect(large.kind === 'ok', 'the large write succeeds');
      const small = await cluster.request(leader, cluster.command());
      expect(small.kind === 'ok', 'the next write does not queue behind copies of the large one');
    });
  },

  async 'a leader keeps its role while its quorum waits for a snapshot on a slow link'(seed) {
    const snapshots = { everyEntries: 5, chunkBytes: 1 << 16 };
    const changes = { snapshots, settings: { keepEntries: 0 } };
    const { cluster, leader, follower: lagging, other } = await startCluster(3, seed, changes);
    cluster.crash(lagging);
    await cluster.replicate(2, LARGE_PUT);
    for (let i = 0; i < 10; i += 1) await cluster.replicate(2);
    for (const link of linksFrom(cluster, leader, [lagging])) link.bytesPerMs = SLOW_BYTES_PER_MS;
    cluster.start(lagging);
    await cluster.run(ELECTION_MS_MAX);
    cluster.crash(other);
    await checkLeaderStays(cluster, leader, () => cluster.run(LONG_MS));
  },

  async 'a leader whose links break on large messages is replaced and does not win again'(seed) {
    // A link stalls for much longer than it takes to reconnect.
    const network = { detectMs: 2 * ELECTION_MS_MAX };
    const { cluster, leader, followers } = await startCluster(3, seed, { network });
    const term = cluster.term(leader);
    for (const link of linksFrom(cluster, leader, followers)) link.messageBytesMax = 1500;
    cluster.send(leader, LARGE_PUT);
    // From here on the links break at different times, so the entry is always in transit on one.
    await cluster.run(
      network.detectMs / 2 + derivePrng(seed, 'break').between(0, ELECTION_MS_MAX / 2),
    );
    linksFrom(cluster, leader, followers)[0]?.block('reject')();
    const brokenAt = cluster.node(leader).state?.now ?? 0;
    const findCandidate = (): NodeId | undefined => {
      const role = cluster.node(leader).state?.role;
      for (const { deliveredAt } of role?.name === 'leader' ? role.progress.values() : [])
        expect(deliveredAt <= brokenAt, 'no link check passes ahead of the large entry');
      return cluster.ids.find((id) => cluster.term(id) > term);
    };
    await cluster.waitFor(() => findCandidate() !== undefined, 'an election starts', LONG_MS);
    expect(findCandidate() !== leader, `another node than n${leader} starts the next election`);
  },
};
