/** The checks at the end of a run must accept what a correct cluster does. */
import test from 'ava';
import { selectSystem } from '../../sim/built-in-systems.ts';
import { checkLeaderLease } from '../../sim/checkers/clocks.ts';
import { findMissedQueuePoints } from '../../sim/queue-coverage.ts';
import { runPlan } from '../../sim/run-seed.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';
import { startCluster } from '../../sim/scenarios/scenario.ts';

test('a node gets the time to replay many small segments, but not to stall', async (t) => {
  const { cluster, healed } = await startCluster(1, 1, {
    disk: { segmentBytes: 2048, syncMs: 8 },
    settings: { heartbeatMs: 5, electionMsMin: 10, electionMsMax: 20 },
  });
  for (let i = 0; i < 500; i += 1)
    await cluster.replicate(1, { op: 'put', key: 'large', value: 'x'.repeat(1500) });
  const node = cluster.node(1);
  const restart = (): void => {
    node.losePower({ kept: 0, torn: 0 });
    node.start();
  };
  const tooSlow = { message: /^n1 has applied only/ };

  restart();
  await t.throwsAsync(healed.waitForConvergence(), tooSlow);
  restart();
  await healed.waitForConvergence(healed.replayMs);
  restart();
  await cluster.waitFor(() => Number(node.stateMachine?.applied) > 10, 'the replay starts');
  node.storage.slowDown(20);
  await t.throwsAsync(healed.waitForConvergence(healed.replayMs), tooSlow);
});

test('a write that was skipped behind another reaches no coverage point of queues', (t) => {
  // biome-ignore lint/suspicious/noThenProperty: the protocol names the steps of a transaction `then`.
  const requests = [{ op: 'txn', then: [{ op: 'get', key: 'a' }] }, { op: 'queue.publish' }];
  const operations = requests.map((ask, id) => ({
    id,
    client: 1,
    ask,
    calledAt: 2 * id,
    returnedAt: 2 * id + 1,
    answer: { kind: 'ok' as const, reply: { ok: true, skipped: true, behind: 8, index: 45 } },
  }));
  t.deepEqual(findMissedQueuePoints(operations, []), findMissedQueuePoints([], []));
});

test('a follower may reject a call until it has applied the initial state of a machine', async (t) => {
  const MACHINE_SEED = 7;
  // Without clients, the first request of the final checks enables the machine.
  const plan = quietPlan(3, { seed: 4, clients: { perConnection: 0 } });
  t.is((await runPlan(plan, selectSystem(MACHINE_SEED))).violation, null);
});

test('a duplicate process excuses a free quorum only while it runs', async (t) => {
  const { cluster, leader, follower, followers } = await startCluster(3, 1);
  await cluster.request(leader, { op: 'get', key: 'k1', read: 'lease' });
  await cluster.run(100);
  // By these clocks, the leases that both followers have granted are over.
  const host = { aheadMs: 0, now: () => Number.POSITIVE_INFINITY };
  const voters = followers.map((id) => ({ id, state: cluster.node(id).state, host }));
  const duplicates = new Map([[follower, cluster.node(follower)]]);
  const check = (): void => checkLeaderLease(cluster.node(leader), voters, duplicates);
  t.notThrows(check);
  cluster.crash(follower);
  t.throws(check, { message: /holds a leader lease while a quorum could elect another leader/ });
});
