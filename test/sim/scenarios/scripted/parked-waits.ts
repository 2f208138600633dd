/** Scenarios for the rule that a request which is parked again after a failover still ends on time. */

import type { NodeId } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { getOutcome, startApplication } from '../library.ts';
import { expectEqual, type Scenario, startCluster } from '../scenario.ts';

const WAIT_MS = 10_000;
const TIMEOUT_MS = 3000;
/** A new wait from here would end after the deadline. */
const STOP_AFTER_MS = 6000;
const BUILT_IN = { builtIn: true };

type Stop = (cluster: ScriptedCluster, leader: NodeId) => Promise<void> | void;

/** Parks each kind of request on every node, and then stops the leader and starts it again. */
async function waitThrough(seed: number, stop: Stop): Promise<void> {
  const { cluster, leader } = await startCluster(3, seed);
  const { client: owner } = startApplication(cluster);
  await cluster.complete(owner.queue('later').configure({ keepCompleted: { count: 1 } }));
  const { id: job } = await cluster.complete(owner.queue('later').publish(1));
  await cluster.complete(owner.put('lock/a', 1));
  const { rev } = await cluster.complete(owner.put('lock/b', 1));
  const errors: string[] = [];
  const waits = cluster.ids.flatMap((node) => {
    const options = { endpoints: [createMember(node).client], follow: false };
    const { client } = startApplication(cluster, node, { ...options, timeoutMs: TIMEOUT_MS });
    client.queue('idle').work(() => {}, { onError: ({ message }) => errors.push(message) });
    return [
      client.request('queue.result', { queue: 'later', job, wait: WAIT_MS }, BUILT_IN),
      client.request('lock.wait', { prefix: 'lock/', key: 'lock/b', rev, wait: WAIT_MS }, BUILT_IN),
    ].map(getOutcome);
  });
  await cluster.run(STOP_AFTER_MS);
  await stop(cluster, leader);
  await cluster.run(WAIT_MS);
  const outcomes = await cluster.complete(Promise.all(waits));
  expectEqual(errors, [], 'the list of the errors of idle workers');
  expectEqual([...new Set(outcomes)], ['ok'], 'the outcome of the waits');
}

export const PARKED_WAIT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'no parked request times out after a clean stop of the leader': (seed) =>
    waitThrough(seed, async (cluster, leader) => {
      cluster.node(leader).shutDown();
      await cluster.waitFor(() => !cluster.node(leader).isUp, 'the leader stops');
      cluster.start(leader);
    }),
  'no parked request times out after a restart of all nodes': (seed) =>
    waitThrough(seed, (cluster) => cluster.restart(...cluster.ids)),
};
