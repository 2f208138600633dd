/** Scenarios for the callers of `queue.result`. They check waiting, which the model does not cover. */

import type { NodeId } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { resetLinks, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const VALUES = [1, 2, 3, 4, 5];
/** This is far below the time after which a client asks again, so only a reply of its node can meet it. */
const REPLY_MS_MAX = 500;
const RECOVERY_MS = 5000;

type Fault = (cluster: ScriptedCluster, leader: NodeId) => void;

/** Waits for every job on every node. The queue keeps one record, so a caller that polled would miss the others. */
async function awaitResults(seed: number, fault: Fault): Promise<void> {
  const { cluster, leader } = await startCluster(3, seed);
  const queue = startApplication(cluster).client.queue<number>('q');
  await cluster.complete(queue.configure({ keepCompleted: { count: 1 }, backoffMs: 0 }));
  const jobs = await cluster.complete(Promise.all(VALUES.map((value) => queue.publish(value))));
  const callers = cluster.ids.map((node) =>
    startApplication(cluster, node, { endpoints: [createMember(node).client], follow: false }),
  );
  const results = callers.flatMap(({ client }) =>
    jobs.map(({ id }) => client.queue('q').result(id).catch(String)),
  );
  await cluster.run(REPLY_MS_MAX);
  for (const { process } of callers) resetLinks(process);
  fault(cluster, leader);
  await cluster.run(RECOVERY_MS);
  let lastRunAt = 0;
  queue.work(
    ({ value, attempt }) => {
      lastRunAt = cluster.now;
      if (attempt === 1) throw new Error('the first attempt fails');
      return value;
    },
    { concurrency: VALUES.length, onError() {} },
  );
  const received = await cluster.complete(Promise.all(results));
  const expected = callers.flatMap(() => VALUES);
  expectEqual(received, expected, 'the list of results');
  expect(cluster.now - lastRunAt <= REPLY_MS_MAX, 'the results arrive when the jobs end');
  cluster.checkHistory();
}

export const QUEUE_RESULT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'callers on all nodes get their results after a failover': (seed) =>
    awaitResults(seed, (cluster, leader) => cluster.restart(leader)),
  'callers on all nodes get their results after a restart of all nodes': (seed) =>
    awaitResults(seed, (cluster) => cluster.restart(...cluster.ids)),
};
