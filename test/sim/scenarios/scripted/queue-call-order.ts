/** Scenarios for the order of one client's calls for a queue, and of calls that pass through a follower. */
import type { ClientOptions } from '../../../../lib/client/client.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import { Burst } from '../../workloads/order/burst.ts';
import { QueueBurst } from '../../workloads/order/queue-burst.ts';
import {
  QUEUE_CALL_KINDS,
  QueueCallGenerator,
  type QueueCallKind,
} from '../../workloads/order/queue-calls.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { type Application, resetLinks } from '../library.ts';
import { expectEqual, type Scenario, startCluster } from '../scenario.ts';
import {
  checkSuccess,
  LARGE_SEGMENTS,
  LEADER_FAULTS,
  loseFirstCalls,
  startWriter,
} from './call-order.ts';

/** A burst of generated calls, none of which may fail. */
async function startBurst(
  cluster: ScriptedCluster,
  { client, process }: Application,
  name: string,
  queues?: readonly number[],
) {
  const [burst, generator] = [new QueueBurst(name), new QueueCallGenerator(process.prng, queues)];
  await cluster.complete(burst.prepare(client));
  return {
    burst,
    call(count: number, kind?: QueueCallKind): void {
      for (let i = 0; i < count; i += 1)
        for (const call of generator.next(kind)) void burst.call(client, call);
    },
    async check(): Promise<void> {
      expectEqual(await cluster.complete(burst.check(client)), null, `the disorder of ${name}`);
      expectEqual(burst.failures[0]?.message, undefined, 'the first unexplained error');
    },
  };
}

/** Returns the options of a client that uses only one of the three nodes, which is not `leader`. */
function throughFollower(leader: number): Partial<ClientOptions> {
  return { endpoints: [createMember((leader % 3) + 1).client], follow: false };
}

/** Repeats a read until the function that it returns is called. That resolves when the last read has ended. */
function keepReading(read: () => Promise<void>): () => Promise<void> {
  let isStopped = false;
  const reading = (async () => {
    while (!isStopped) await read();
  })();
  reading.catch(() => {});
  return () => {
    isStopped = true;
    return reading;
  };
}

export const QUEUE_CALL_ORDER_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'no call overtakes the halves of a batch for which its queue had no room'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    for (const kind of QUEUE_CALL_KINDS) {
      const { call, check } = await startBurst(cluster, application, kind, [0]);
      for (let round = 0; round < 4; round += 1) {
        call(1, 'configure');
        call(2, 'publishTwo');
        call(2, kind);
        call(2);
        await cluster.run(round * 5);
      }
      await check();
    }
    cluster.checkHistory();
  },

  async 'calls for a queue keep their order while the leader fails and another client reads'(seed) {
    const { cluster, healed } = await startCluster(3, seed, LARGE_SEGMENTS);
    const reader = await startWriter(cluster);
    for (const [i, injectFault] of [...LEADER_FAULTS, ...LEADER_FAULTS].entries()) {
      const options = i < LEADER_FAULTS.length ? {} : throughFollower(healed.leader.id);
      const application = await startWriter(cluster, i + 1, options);
      const { burst, call, check } = await startBurst(cluster, application, `${i}`);
      const stopReading = keepReading(() => burst.read(reader.client));
      for (let turn = 0; turn < 30; turn += 1) {
        if (turn === 8) injectFault(cluster, healed.leader.id);
        call(2);
        await cluster.run(turn / 2);
      }
      await cluster.complete(stopReading());
      await check();
      await healed.waitUntilReady();
    }
    cluster.checkHistory();
  },

  async 'calls for a queue keep their order on a busy node, and without a session'(seed) {
    const { cluster } = await startCluster(1, seed, { clients: { pendingRequests: 4 } });
    for (const [i, options] of [{}, { session: false }].entries()) {
      const application = await startWriter(cluster, i, options);
      const { call, check } = await startBurst(cluster, application, `${i}`);
      for (let turn = 0; turn < 5; turn += 1) {
        call(12);
        await cluster.run(5);
      }
      await check();
    }
    cluster.checkHistory();
  },

  async 'calls for a queue keep their order if some are aborted or their replies are lost'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    const { client, process } = application;
    for (let round = 0; round < 20; round += 1) {
      const { burst, call, check } = await startBurst(cluster, application, `${round}`);
      const resumes = [...process.links].map((link) => link.stall());
      const controller = new AbortController();
      call(6);
      for (const op of ['info', 'purge'] as const)
        void burst.call(client, { op, queue: 0 }, { signal: controller.signal });
      call(6);
      await cluster.run(50);
      controller.abort();
      await cluster.run(50);
      resetLinks(process);
      for (const resume of resumes) resume();
      await check();
    }
    cluster.checkHistory();
  },

  async 'transactions of several keys keep their order through a follower, beside a reader'(seed) {
    const { cluster, healed, leader } = await startCluster(3, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster, 0, throughFollower(leader));
    const reader = await startWriter(cluster, 1, throughFollower(leader));
    for (let round = 0; round < 24; round += 1) {
      const burst = new Burst(application, `${round}`, 6);
      const stopReading = keepReading(() => burst.read(reader.client));
      const call = (count: number) => (): void => {
        burst.callAtRandom(count);
        burst.callWideTxn();
        burst.callAtRandom(count);
      };
      call(1)();
      if (round % 8 === 7) cluster.sim.clients.sendAndForget(healed.leader.id, 'transfer', {});
      await loseFirstCalls(cluster, application, call(1), call(4));
      await cluster.complete(stopReading());
      await checkSuccess(cluster, burst);
      await healed.waitUntilReady();
    }
    cluster.checkHistory();
  },

  async 'no kind of call for a queue overtakes another kind whose request was lost'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const application = await startWriter(cluster);
    const kinds = QUEUE_CALL_KINDS.filter((kind) => kind !== 'increment');
    for (const [first, later] of kinds.flatMap((a) => kinds.map((b) => [a, b] as const))) {
      const { call, check } = await startBurst(cluster, application, `${first}-${later}`, [0]);
      call(1, 'publishTwo');
      await cluster.run(20);
      await loseFirstCalls(
        cluster,
        application,
        () => call(1, first),
        () => call(1, later),
      );
      await check();
    }
    cluster.checkHistory();
  },
};
