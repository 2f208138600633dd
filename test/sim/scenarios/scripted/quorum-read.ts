import type { NodeId } from '../../../../lib/raft/types.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { ClientLink } from '../../library/link.ts';
import { ELECTION_MS, type ScriptedCluster } from '../cluster.ts';
import { type Application, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const KEY = 'k1';
/** Longer than a round trip, and shorter than the time for which the library waits for a follower. */
const LAG_MS = 5;

/** An application, and for each reply to its reads, whether a quorum had to confirm it. */
type Reader = Application & { readonly replies: boolean[] };

function findLinks({ process }: Application, ids: readonly NodeId[]): readonly ClientLink[] {
  return [...process.links].filter(({ node }) => ids.includes(node));
}

/** Starts a client whose next quorum read queries exactly these two followers, in this order. */
async function startReader(
  cluster: ScriptedCluster,
  index: number,
  [faster, slower]: readonly [NodeId, NodeId],
): Promise<Reader> {
  const reader: Reader = { ...startApplication(cluster, index), replies: [] };
  const { process, client, replies } = reader;
  const reachable = [await cluster.leader(), faster, slower];
  await cluster.complete(client.get(KEY));
  for (const link of process.links) if (!reachable.includes(link.node)) link.refuse();
  await cluster.run(ELECTION_MS);
  process.onReply = ({ op }, reply) => {
    if (op === 'get') replies.push('term' in reply);
  };
  for (const link of findLinks(reader, [slower]))
    cluster.sim.eventQueue.after(LAG_MS, link.stall());
  await cluster.complete(client.get(KEY));
  const [isQuorumRead = false, ...resent] = replies.splice(0);
  expect(isQuorumRead && resent.length === 0, 'a read of the library takes one round trip');
  cluster.sim.checker.coverage.libraryQuorumRead += 1;
  return reader;
}

/** A transfer elects the successor at once, long before the old leader can notice the partition. */
async function deposeUnnoticed(
  cluster: ScriptedCluster,
  minority: readonly [leader: NodeId, NodeId],
  successor: NodeId,
): Promise<() => void> {
  const { clients, network } = cluster.sim;
  const [leader] = minority;
  clients.sendAndForget(leader, 'transfer', { to: successor });
  await cluster.waitFor(() => cluster.term(successor) > cluster.term(leader), 'an election starts');
  const majority = cluster.ids.filter((id) => !minority.includes(id));
  const heal = network.connections.cut(
    majority.flatMap((from) => minority.map((to) => [from, to] as const)),
  );
  await cluster.waitFor(() => cluster.node(successor).isLeader, `n${successor} is elected`);
  return heal;
}

/** Quorum reads in a cluster of five, where one follower is not enough to confirm a leader. */
export const QUORUM_READ_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'the library discards a read that only one follower of four confirms'(seed) {
    const { cluster, leader, followers } = await startCluster(5, seed);
    const [stale, current, successor] = followers as [NodeId, NodeId, NodeId];
    await cluster.replicate(5, { op: 'put', key: KEY, value: 'old' });
    const unanswered = await startReader(cluster, 0, [stale, current]);
    const readers = [
      unanswered,
      await startReader(cluster, 1, [stale, current]),
      await startReader(cluster, 2, [current, stale]),
    ];
    const heal = await deposeUnnoticed(cluster, [leader, stale], successor);
    const { kind } = await cluster.request(successor, { op: 'put', key: KEY, value: 'new' });
    expect(kind === 'ok', 'the successor commits a write');
    const resumes = findLinks(unanswered, [current]).map((link) => link.stall());
    for (const end of [heal, ...resumes]) cluster.sim.eventQueue.after(ELECTION_MS, end);
    const results = await cluster.complete(
      Promise.all(readers.map(({ client }) => client.get(KEY))),
    );
    for (const { value } of results)
      expectEqual(value, 'new', 'the value of a quorum read after an acknowledged write');
    if (readers.every(({ replies }) => replies[0]))
      cluster.sim.checker.coverage.libraryQuorumRefuted += 1;
    cluster.checkHistory();
  },

  async 'a leader confirms a read itself unless the client queries two other voters'(seed) {
    const { cluster, leader, follower, other } = await startCluster(5, seed);
    const isLeftToClient = async (ids: readonly NodeId[]): Promise<boolean> => {
      const quorum = ids.map((id) => cluster.node(id).incarnation);
      const result = await cluster.request(leader, { op: 'get', key: KEY, quorum } as KvRequest);
      return result.kind === 'ok' && 'term' in result.reply;
    };
    expect(await isLeftToClient([follower, other]), 'two followers may confirm a read');
    for (const ids of [[follower], [follower, follower], [follower, leader]])
      expect(
        !(await isLeftToClient(ids)),
        `n${ids.join(' and n')} may not confirm a read at n${leader}`,
      );
  },

  async 'a leader reads on its own only while it is the only voter'(seed) {
    const { cluster, healed, leader, followers } = await startCluster(5, seed);
    const [stale, , successor] = followers as [NodeId, NodeId, NodeId];
    const { client } = startApplication(cluster);
    const change = async (call: 'demoteMember' | 'promoteMember'): Promise<void> => {
      for (const id of followers) await cluster.complete(client[call](id));
      await healed.waitForConvergence();
    };
    await cluster.replicate(5, { op: 'put', key: KEY, value: 'old' });
    await change('demoteMember');
    const reconnect = cluster.isolate(leader);
    const alone = await cluster.request(leader, { op: 'get', key: KEY });
    expectEqual(alone.kind, 'ok', 'the result of a read at the only voter');
    reconnect();
    await change('promoteMember');
    const heal = await deposeUnnoticed(cluster, [leader, stale], successor);
    const { kind } = await cluster.request(successor, { op: 'put', key: KEY, value: 'new' });
    expect(kind === 'ok', 'the successor commits a write');
    const deposed = await cluster.request(leader, { op: 'get', key: KEY });
    expect(deposed.kind !== 'ok', 'a deposed leader that was once alone serves no read');
    heal();
  },
};
