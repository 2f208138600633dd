/** Scenarios for the requests that are sent without waiting for the reply to an earlier one. */

import { createMember } from '../../../../lib/sim/identity.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { type Application, getOutcome, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

/** Far longer than a commit, so that the time of a call counts the round trips of its client. */
const ROUND_TRIP_MS = 100;
const LARGE_SEGMENTS = { disk: { segmentBytes: 1 << 20 } };

type FarApplication = Application & {
  /** The requests that the client has sent, without its queries about the cluster. */
  readonly sent: readonly KvRequest[];
};

function startFarApplication(cluster: ScriptedCluster, index = 0): FarApplication {
  const { client, process } = startApplication(cluster, index);
  const sent: KvRequest[] = [];
  process.lagMs = () => ROUND_TRIP_MS / 2;
  process.onRequest = (request) => {
    if (request.op !== 'status' && request.op !== 'members') sent.push(request);
  };
  return { client, process, sent };
}

async function countRoundTrips(cluster: ScriptedCluster, call: Promise<unknown>): Promise<number> {
  const startMs = cluster.now;
  const endMs = await cluster.complete(call.then(() => cluster.now));
  return Math.floor((endMs - startMs) / ROUND_TRIP_MS);
}

function expectAscending(results: readonly { readonly id: number }[]): void {
  const isAscending = results.every(({ id }, i) => id > (results[i - 1]?.id ?? 0));
  expect(isAscending, 'the jobs have IDs in the order of the calls');
}

export const PIPELINING_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'the first write and the first read of a client follow its status at once'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    const { client } = startFarApplication(cluster);
    const trips = await countRoundTrips(cluster, client.put('a', 1));
    expectEqual(trips, 2, 'the number of round trips for the status and a put');
    await cluster.complete(client.close());
    expectEqual(cluster.node(leader).stateMachine?.sizes?.sessions, 0, 'the number of sessions');
    const reader = startFarApplication(cluster, 1);
    let isQuorumRead = false;
    reader.process.onReply = ({ op }, reply) => {
      isQuorumRead ||= op === 'get' && 'term' in reply;
    };
    await cluster.complete(reader.client.get('a'));
    expect(isQuorumRead, 'the leader serves the first read without a heartbeat round');
    cluster.checkHistory();
  },

  async 'a first write takes effect once if the leader that offered its session fails'(seed) {
    const { cluster, healed } = await startCluster(3, seed);
    for (const [i, part] of [0, 0.52, 0.55, 0.7].entries()) {
      const { client, sent } = startFarApplication(cluster, i);
      const written = client.increment('n');
      await cluster.waitFor(() => sent.length > 0, 'the client opens its session');
      await cluster.run(part * ROUND_TRIP_MS);
      cluster.restart(healed.leader.id);
      expectEqual((await cluster.complete(written)).value, i + 1, 'the counter');
      await cluster.complete(client.close());
      await healed.waitUntilReady();
    }
    cluster.checkHistory();
  },

  async 'a delayed copy of a first write has no effect after its client has closed'(seed) {
    const { cluster, leader } = await startCluster(1, seed);
    const { client, process, sent } = startFarApplication(cluster);
    const written = client.increment('n');
    await cluster.waitFor(() => sent.length > 0, 'the client opens its session');
    const copies = [...sent];
    expectEqual(
      copies.map(({ op }) => op),
      ['session.open', 'increment'],
      'the first message',
    );
    for (const link of process.links) link.refuse()();
    await cluster.complete(written.then(() => client.close()));
    for (const delayMs of [0, 1.2 * process.sessionTtlMs]) {
      await cluster.run(delayMs);
      for (const copy of copies) await cluster.request(leader, copy);
      const read = await cluster.request(leader, { op: 'get', key: 'n' });
      expectEqual(read.kind === 'ok' && read.reply['value'], 1, 'the counter');
    }
  },

  async 'publishes do not wait for the replies to earlier ones'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const queue = startFarApplication(cluster).client.queue('q');
    await cluster.complete(queue.publish(0));
    const first = queue.publish(1);
    await cluster.run(1);
    const others = Array.from({ length: 300 }, (_, i) => queue.publish(i, { key: `${i}` }));
    const all = Promise.all([first, ...others]);
    expectEqual(await countRoundTrips(cluster, all), 1, 'the number of round trips');
    expectAscending(await all);
    cluster.checkHistory();
  },

  async 'a batch does not time out while the batches ahead of it make progress'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const { process } = startApplication(cluster);
    const queue = process.connect({ session: true, timeoutMs: 500, silenceMs: 5000 }).queue('q');
    await cluster.complete(queue.publish(0));
    // Each message arrives 400 ms after the previous one, as on a narrow link.
    let lagMs = 400;
    process.lagMs = (direction) => (direction === 'toNode' ? lagMs : 0);
    process.onRequest = ({ op }) => {
      if (op === 'txn') lagMs += 400;
    };
    const value = 'x'.repeat(100);
    const calls = Array.from({ length: 300 }, (_, i) => queue.publish(value, { key: `${i}` }));
    expectAscending(await cluster.complete(Promise.all(calls)));
  },

  async 'publishes keep their order behind a batch that is rejected or lost'(seed) {
    const { cluster, leader } = await startCluster(3, seed, LARGE_SEGMENTS);
    const queue = startFarApplication(cluster).client.queue('q');
    await cluster.complete(queue.configure({ maxBytes: 100 }));
    const heal = cluster.isolate(leader);
    const calls = [queue.publish(0)];
    await cluster.run(1);
    calls.push(queue.publish(1));
    await cluster.complete(Promise.all(calls));
    heal();
    const tooLarge = getOutcome(queue.publish('x'.repeat(200)));
    calls.push(queue.publish(2));
    await cluster.run(1);
    calls.push(queue.publish(3), queue.publish(4, { key: 'k' }));
    expectAscending(await cluster.complete(Promise.all(calls)));
    expectEqual(await tooLarge, 'QUEUE_FULL rejected', 'the outcome of the large job');
    expectEqual((await cluster.complete(queue.info())).ready, calls.length, 'the number of jobs');
    cluster.checkHistory();
  },

  async 'a follower forwards a parked take together with the publish that wakes it'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    const { process } = startApplication(cluster);
    // A take that arrived any later would lose the job to the one that is parked on the leader.
    const servedBy: number[] = [];
    const [, onFollower] = [leader, cluster.after(leader)].map((id) => {
      const options = { endpoints: [createMember(id).client], follow: false };
      const queue = process.connect(options).queue('q');
      queue.work(() => new Promise(() => servedBy.push(id)));
      return queue;
    });
    await cluster.run(500);
    const { committed } = cluster.sim.checker.oracle;
    const listOperations = (): readonly string[] =>
      cluster.sim
        .committedAfter(committed)
        .flatMap(({ ask }) => (ask as KvRequest | null)?.op ?? [])
        .filter((op) => op.startsWith('queue.'));
    void onFollower?.publish(1);
    await cluster.run(200);
    expectEqual(listOperations(), ['queue.publish', 'queue.take'], 'the list of entries');
    expectEqual(servedBy, [cluster.after(leader)], 'the node whose worker gets the job');
  },
};
