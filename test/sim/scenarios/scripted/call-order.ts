/** Scenarios for the rule that one client's calls for a key take effect in the order of the calls. */
import type { ClientOptions } from '../../../../lib/client/client.ts';
import { BEHIND_MAX } from '../../../../lib/protocol/client/behind.ts';
import { SESSION_WINDOW } from '../../../../lib/protocol/client/request.ts';
import { NEWEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import type { NodeId } from '../../../../lib/raft/types.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import { Burst } from '../../workloads/order/burst.ts';
import { ELECTION_MS_MAX, type ScriptedCluster } from '../cluster.ts';
import { type Application, resetLinks, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

export const LARGE_SEGMENTS = { disk: { segmentBytes: 1 << 20 } };
const LEASE_TTL_MS = 1000;
const WITH_AND_WITHOUT_SESSION: readonly Partial<ClientOptions>[] = [{}, { session: false }];

export const LEADER_FAULTS: readonly ((cluster: ScriptedCluster, leader: NodeId) => unknown)[] = [
  (cluster, leader) => cluster.node(leader).shutDown(),
  (cluster, leader) => cluster.restart(leader),
  (cluster, leader) => cluster.sim.clients.sendAndForget(leader, 'transfer', {}),
  (cluster, leader) => cluster.sim.eventQueue.after(2 * ELECTION_MS_MAX, cluster.isolate(leader)),
];

/** Also checks that no call has failed, except by its own arguments, signal or timeout. */
export async function checkSuccess(cluster: ScriptedCluster, burst: Burst): Promise<void> {
  await cluster.complete(burst.check());
  expectEqual(burst.failures[0]?.message, undefined, 'the first unexplained error');
}

export async function startWriter(
  cluster: ScriptedCluster,
  index = 0,
  options: Partial<ClientOptions> = {},
): Promise<Application> {
  const application = startApplication(cluster, index, options);
  await cluster.complete(application.client.put('started', index));
  return application;
}

/** Returns a request for each way in which a call can name `key`. */
function listRequests(key: string, other: string): readonly KvRequest[] {
  const [put, putOther] = [
    { op: 'put', key, value: 5 },
    { op: 'put', key: other, value: 5 },
  ];
  const then = [putOther, put];
  return [
    put,
    { ...put, ttl: 3_600_000 },
    { op: 'get', key },
    { op: 'get', key, withTtl: true },
    { op: 'delete', key },
    { op: 'cas', key, expect: { value: 1 }, value: 7 },
    { op: 'cas', key, expect: { value: { tags: [] } }, value: 7 },
    { op: 'increment', key },
    { op: 'expire', key, ttl: 3_600_000 },
    { op: 'delete.range', prefix: key },
    { op: 'delete.range', from: key, to: other },
    { op: 'txn', then },
    { op: 'txn', if: [{ key, expect: { absent: true } }], else: [putOther] },
    { op: 'txn', if: [{ key: other, expect: { value: 0 } }], else: [put] },
  ];
}

/** Loses what the client sends for the calls of `first`, so that those of `later` could arrive before. */
export async function loseFirstCalls(
  cluster: ScriptedCluster,
  { process }: Application,
  first: () => void,
  later: () => void,
): Promise<void> {
  process.dropsRequest = ({ op }) => op !== 'status';
  first();
  await cluster.run(10);
  process.dropsRequest = () => false;
  later();
  await cluster.run(100);
  resetLinks(process);
}

export const CALL_ORDER_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'no kind of call overtakes another kind whose request was lost'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    const kinds = [...listRequests('', '').keys()];
    for (const [i, j] of kinds.flatMap((i) => kinds.map((j) => [i, j] as const))) {
      const burst = new Burst(application, `${i}-${j}`, 2);
      const [key = '', other = ''] = burst.keys;
      const call = (kind: number) => () => burst.call(listRequests(key, other)[kind] as KvRequest);
      burst.call({ op: 'put', key, value: 1 });
      await cluster.run(20);
      await loseFirstCalls(cluster, application, call(i), call(j));
      await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'calls keep their order while the leader stops, crashes, hands over or is cut off'(seed) {
    const { cluster, healed } = await startCluster(3, seed, LARGE_SEGMENTS);
    const withSession = await startWriter(cluster);
    const without = await startWriter(cluster, 1, { session: false });
    for (const [i, injectFault] of LEADER_FAULTS.entries()) {
      const bursts = [new Burst(withSession, `a${i}`, 8), new Burst(without, `b${i}`, 8)] as const;
      for (let turn = 0; turn < 60; turn += 1) {
        if (turn === 5) injectFault(cluster, healed.leader.id);
        for (const burst of bursts) burst.callAtRandom(1);
        await cluster.run(turn / 3);
      }
      await checkSuccess(cluster, bursts[0]);
      // Without a session, a write that was in flight has an unknown outcome.
      await cluster.complete(bursts[1].check());
      await healed.waitUntilReady();
    }
    cluster.checkHistory();
  },

  async 'calls keep their order on a new client, and after its session was idle or has expired'(
    seed,
  ) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const applications = [0, 1, 2, 3].map((i) => startApplication(cluster, i, { session: i > 0 }));
    const { sessionTtlMs } = (applications[0] as Application).process;
    for (const ttls of [0, 0.7, 1.2]) {
      for (const { process } of applications.slice(2)) process.host.pause(ttls * sessionTtlMs);
      if (ttls > 0) await cluster.run(ttls * sessionTtlMs);
      const bursts = applications.map((it, i) => new Burst(it, `${i}-${ttls}`));
      for (let turn = 0; turn < 8; turn += 1) {
        for (const burst of bursts) burst.callAtRandom(5);
        await cluster.run(2);
      }
      for (const burst of bursts) await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'more calls than a session has places keep their order across a crash'(seed) {
    const { cluster, leader } = await startCluster(3, seed, LARGE_SEGMENTS);
    const burst = new Burst(await startWriter(cluster), 'many');
    const { oracle } = cluster.sim.checker;
    const crashIndex = oracle.committed + 100;
    for (let i = 0; i < 1.5 * SESSION_WINDOW; i += 1)
      burst.call({ op: 'increment', key: burst.keys[i % 2] as string });
    burst.callAtRandom(50);
    await cluster.waitFor(() => oracle.committed >= crashIndex, 'the first writes are committed');
    cluster.restart(leader);
    burst.callAtRandom(50);
    await checkSuccess(cluster, burst);
    cluster.checkHistory();
  },

  async 'a backlog of gets between writes keeps its order while the leader fails'(seed) {
    const { cluster, healed } = await startCluster(3, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (const [i, injectFault] of LEADER_FAULTS.entries()) {
      const burst = new Burst(application, `${i}`, 2);
      for (let turn = 0; turn < 10; turn += 1) {
        if (turn === 3) injectFault(cluster, healed.leader.id);
        for (const key of [...burst.keys, ...burst.keys])
          for (const op of ['increment', 'get']) burst.call({ op, key });
        await cluster.run(turn);
      }
      await checkSuccess(cluster, burst);
      await healed.waitUntilReady();
    }
    cluster.checkHistory();
  },

  async 'gets of large values whose replies are lost fail no call, whichever node leads next'(
    seed,
  ) {
    const { cluster, healed } = await startCluster(3, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (const [i, injectFault] of LEADER_FAULTS.entries()) {
      const burst = new Burst(application, `${i}`, 2);
      const [key = '', counter = ''] = burst.keys;
      const resumes = [...application.process.links].map((link) => link.stall());
      burst.call({ op: 'increment', key: counter });
      for (let round = 0; round < 8; round += 1) {
        burst.call({ op: 'put', key, value: `${round}`.repeat(40_000) });
        burst.call({ op: 'get', key });
      }
      burst.call({ op: 'delete', key });
      await cluster.run(200);
      injectFault(cluster, healed.leader.id);
      resetLinks(application.process);
      for (const resume of resumes) resume();
      await checkSuccess(cluster, burst);
      await healed.waitUntilReady();
    }
  },

  async 'a get in flight does not see the write that is called after it'(seed) {
    const { cluster } = await startCluster(3, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (let round = 0; round < 40; round += 1) {
      const burst = new Burst(application, `${round}`, 1);
      const [key = ''] = burst.keys;
      burst.call({ op: 'get', key });
      await cluster.run(round / 10);
      for (const op of ['increment', 'get']) burst.call({ op, key });
      await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'calls keep their order among large replies'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    await cluster.complete(application.client.put('document', 'x'.repeat(60_000)));
    const then = Array(3).fill({ op: 'get', key: 'document' });
    const burst = new Burst(application, 'small', 8);
    const reads = Array.from({ length: 12 }, () => {
      burst.callAtRandom(4);
      return application.client.txn({ then });
    });
    await cluster.complete(Promise.all(reads));
    await checkSuccess(cluster, burst);
  },

  async 'a write of many keys does not overtake the lost write of any of them'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (const count of [2, BEHIND_MAX, BEHIND_MAX + 1]) {
      const burst = new Burst(application, `${count}`, count);
      const [lost, ...others] = burst.keys.map((key) => ({ op: 'put', key, value: 1 }));
      const then = burst.keys.map((key) => ({ op: 'increment', key }));
      await loseFirstCalls(
        cluster,
        application,
        () => burst.call(lost as KvRequest),
        () => {
          for (const request of [...others, { op: 'txn', then }]) burst.call(request);
        },
      );
      await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'calls keep their order on a node that is too busy to accept all of them'(seed) {
    const { cluster } = await startCluster(1, seed, { clients: { pendingRequests: 4 } });
    for (const [i, options] of WITH_AND_WITHOUT_SESSION.entries()) {
      const burst = new Burst(await startWriter(cluster, i, options), `${i}`, 8);
      for (let turn = 0; turn < 5; turn += 1) {
        burst.callAtRandom(12);
        await cluster.run(5);
      }
      await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'a call that is rejected, aborted or late neither fails nor reorders the others'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (let round = 0; round < 40; round += 1) {
      const burst = new Burst(application, `${round}`, 1 + (round % 2));
      const call = (count: number) => () => burst.callAtRandom(count, 100);
      await loseFirstCalls(cluster, application, call(2), call(6));
      burst.callAtRandom(2);
      await checkSuccess(cluster, burst);
    }
    cluster.checkHistory();
  },

  async 'calls keep their order while the cluster enables the newest version'(seed) {
    const { cluster, healed } = await startCluster(3, seed, { ...LARGE_SEGMENTS, old: [3] });
    const application = await startWriter(cluster);
    cluster.node(3).version = NEWEST_VERSION;
    cluster.restart(3);
    const isUpgraded = (): boolean =>
      cluster.sim.committed.some((it) => it.version === NEWEST_VERSION);
    for (let round = 0; round < 100 && !isUpgraded(); round += 1) {
      const burst = new Burst(application, `${round}`, 2);
      for (let turn = 0; turn < 5; turn += 1) {
        burst.callAtRandom(3);
        await cluster.run(40);
      }
      await checkSuccess(cluster, burst);
    }
    expect(isUpgraded(), 'the cluster has enabled the newest version');
    await healed.waitUntilReady();
    const burst = new Burst(application, 'upgraded', 1);
    const call = (): void => burst.call({ op: 'increment', key: burst.keys[0] as string });
    await loseFirstCalls(cluster, application, call, call);
    await checkSuccess(cluster, burst);
    cluster.checkHistory();
  },

  async 'a stuck write and the calls behind it delay no renewal of a lease'(seed) {
    const plan = { ...LARGE_SEGMENTS, clients: { isWatched: true } };
    const { cluster } = await startCluster(1, seed, plan);
    const application = await startWriter(cluster);
    const { client, process } = application;
    const lease = await cluster.complete(client.lease(LEASE_TTL_MS));
    const lock = await cluster.complete(client.lock('l', { ttlMs: LEASE_TTL_MS }));
    const burst = new Burst(application, 'stuck', 1);
    const [key = ''] = burst.keys;
    process.dropsRequest = ({ op }) => op === 'put';
    burst.call({ op: 'put', key, value: 1 });
    for (let i = 0; i < SESSION_WINDOW + 10; i += 1) burst.call({ op: 'increment', key });
    await cluster.complete(client.renewLease(lease.id, { timeoutMs: LEASE_TTL_MS }));
    await cluster.run(3 * LEASE_TTL_MS);
    expect(!lease.signal.aborted && !lock.signal.aborted, 'the lease and the lock are still held');
    process.dropsRequest = () => false;
    resetLinks(process);
    await checkSuccess(cluster, burst);
  },
};
