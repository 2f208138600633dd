import type { NodeId } from '../../../../lib/raft/types.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import {
  generateInvalidHeartbeat,
  generateInvalidMessage,
} from '../../faults/malformed-messages.ts';
import { ELECTION_MS, ELECTION_MS_MAX, type ScriptedCluster } from '../cluster.ts';
import { checkLeaderStays, expect, type Scenario, startCluster } from '../scenario.ts';

/** A request timeout that outlasts a leader change. */
const LONG_TIMEOUT_MS = 10 * ELECTION_MS_MAX;
/** Enough random messages to include every kind of invalid one. */
const INVALID_MESSAGES = 60;
const ATTEMPTS = 10;
/** After this long without a client, a follower applies entries in batches. */
const QUIET_MS = 2100;

/** Commits a write, and returns whether the follower applies it as soon as it learns of that. */
async function appliesAtOnce(
  cluster: ScriptedCluster,
  leader: NodeId,
  follower: NodeId,
): Promise<boolean> {
  const id = cluster.send(leader, { op: 'put', key: 'k1', value: `at ${cluster.now}` });
  await cluster.waitForResult(id);
  const [index, node] = [cluster.indexOf(id) as number, cluster.node(follower)];
  await cluster.waitFor(() => (node.state?.commit ?? 0) >= index, 'the follower commits');
  await cluster.run(5);
  return (node.stateMachine?.applied ?? 0) >= index;
}

/** Requests that are in flight during a fault, and input that a node must reject. */
export const REQUEST_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'writes share a batch while another is in flight, but do not wait for a slow quorum'(seed) {
    // The leader holds writes for 10 ms at this interval.
    const settings = { heartbeatMs: 100, electionMsMin: 600, electionMsMax: 1200 };
    const { cluster, leader, followers } = await startCluster(3, seed, { settings });
    const lastIndex = (): number => cluster.node(leader).state?.log.last.index ?? 0;
    const lastHeartbeatAt = (): number => {
      const role = cluster.node(leader).state?.role;
      return role?.name === 'leader' ? role.lastHeartbeatAt : 0;
    };
    const counts = { held: 0, released: 0 };
    for (let i = 0; i < ATTEMPTS; i += 1) {
      // A heartbeat starts a turn too, which would end the wait early.
      const previous = lastHeartbeatAt();
      for (let ms = 0; ms < 200 && lastHeartbeatAt() === previous; ms += 1) await cluster.run(1);
      await cluster.run(10);
      cluster.stallDisks(followers, 60);
      cluster.send(leader, cluster.command());
      await cluster.run(20);
      const before = lastIndex();
      const id = cluster.send(leader, cluster.command());
      await cluster.run(6);
      if (lastIndex() === before) counts.held += 1;
      await cluster.run(12);
      if (lastIndex() > before) counts.released += 1;
      await cluster.waitForResult(id);
    }
    expect(counts.held > ATTEMPTS / 2, 'writes wait for the batch in flight');
    expect(counts.released === ATTEMPTS, 'every write is appended before that batch commits');
    cluster.checkHistory();
  },

  async 'a follower delays applying only while no client could notice'(seed) {
    const { cluster, leader, follower } = await startCluster(3, seed);
    await cluster.run(QUIET_MS);
    expect(!(await appliesAtOnce(cluster, leader, follower)), 'a quiet follower collects entries');
    const read = await cluster.request(follower, { op: 'get', key: 'k1', read: 'stale' });
    const rev = cluster.node(leader).stateMachine?.rev;
    expect(read.kind === 'ok' && read.reply['rev'] === rev, 'a stale read sees those entries');
    const isApplied = await appliesAtOnce(cluster, leader, follower);
    expect(isApplied, 'a follower with a client does not wait');
    await cluster.checkConverged(...cluster.ids);
    cluster.checkHistory();
  },

  async 'a watched follower applies each entry at once'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed, {
      clients: { isWatched: true },
    });
    await cluster.run(QUIET_MS);
    for (const id of followers)
      expect(await appliesAtOnce(cluster, leader, id), `n${id} does not wait`);
  },

  async 'an idle watch delivers the next change, even if only the status reaches it'(seed) {
    const { cluster } = await startCluster(3, seed, { clients: { isWatched: true } });
    const { watches } = cluster.sim;
    watches.start();
    await cluster.run(QUIET_MS);
    await cluster.replicate(3);
    await cluster.waitFor(() => watches.missing === null, 'every watch delivers the change');
  },

  async 'a write that the next leader commits is not reported as rejected'(seed) {
    const { cluster, healed, leader, followers } = await startCluster(3, seed);
    const resumes = followers.map((id) => cluster.silence(id, leader));
    await cluster.request(leader, cluster.command(), LONG_TIMEOUT_MS);
    for (const resume of resumes) resume();
    await cluster.replicate(3);
    await healed.waitForConvergence();
    cluster.checkHistory();
  },

  async 'a write whose entry is replaced does not get the reply of the new entry'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    const heal = cluster.isolate(leader);
    const ids = [1, 2, 3, 4].map(() => cluster.send(leader, cluster.command(), LONG_TIMEOUT_MS));
    const isReplaced = (): boolean => followers.some((id) => cluster.node(id).isLeader);
    await cluster.waitFor(isReplaced, 'the leader is replaced');
    for (let i = 0; i < ids.length; i += 1) await cluster.replicate(2);
    heal();
    for (const id of ids) await cluster.waitForResult(id);
    cluster.checkHistory();
  },

  async 'a forwarded write is not reported as rejected when the leader crashes'(seed) {
    const { cluster, leader, follower } = await startCluster(3, seed);
    const findLastIndex = (): number => cluster.node(follower).state?.log.last.index ?? 0;
    const before = findLastIndex();
    const id = cluster.send(follower, cluster.command(), LONG_TIMEOUT_MS);
    await cluster.waitFor(() => findLastIndex() > before, 'the follower receives the entry');
    cluster.crash(leader);
    await cluster.waitForResult(id);
    await cluster.replicate(2);
    cluster.checkHistory();
  },

  async 'a restarted follower ignores the replies to its previous process'(seed) {
    const { cluster, leader, follower, other } = await startCluster(3, seed);
    // Both processes forward their first request, so only the process distinguishes the replies.
    const forwardAfterRestart = async (): Promise<number> => {
      cluster.restart(follower);
      await cluster.run(ELECTION_MS / 2);
      const id = cluster.send(follower, cluster.command(), LONG_TIMEOUT_MS);
      await cluster.run(ELECTION_MS / 4);
      return id;
    };
    cluster.stallDisks([leader, other], 2 * ELECTION_MS);
    await forwardAfterRestart();
    await cluster.waitForResult(await forwardAfterRestart());
    await cluster.replicate(3);
    cluster.checkHistory();
  },

  async 'a read at a lagging follower waits for the writes that it must see'(seed) {
    const { cluster, leader, follower } = await startCluster(3, seed);
    cluster.stallDisks([follower], ELECTION_MS);
    const write = await cluster.request(leader, { op: 'put', key: 'k1', value: 'new' });
    const atLeast = write.kind === 'ok' ? Number(write.reply['rev']) : 0;
    const reads = [
      cluster.send(follower, { op: 'get', key: 'k1' }),
      cluster.send(follower, { op: 'get', key: 'k1', read: 'stale', atLeast }),
    ];
    for (const id of reads) await cluster.waitForResult(id);
    cluster.checkHistory();
  },

  async 'a client whose key was revoked cannot write'(seed) {
    const { cluster, leader } = await startCluster(1, seed);
    const revoked = { name: 'removed', role: null };
    cluster.sim.clients.sendAndForget(leader, 'put', { key: 'secret', value: 'x' }, revoked);
    await cluster.run(ELECTION_MS);
    const isWritten = cluster.sim.committed.some(({ ask }) =>
      JSON.stringify(ask).includes('secret'),
    );
    expect(!isWritten, 'the write of a revoked client is not committed');
  },

  async 'invalid peer messages and heartbeats do not depose the leader'(seed) {
    const { cluster, leader, follower: from, other: to } = await startCluster(3, seed);
    const { network } = cluster.sim;
    const prng = derivePrng(seed, 'invalid messages');
    await checkLeaderStays(cluster, leader, async () => {
      for (let i = 0; i < INVALID_MESSAGES; i += 1) {
        network.inject('fromPeers', from, to, generateInvalidMessage(prng, from, to));
        network.inject('heartbeats', from, to, generateInvalidHeartbeat(prng, from));
        await cluster.run(1);
      }
      await cluster.run(ELECTION_MS);
    });
  },
};
