import { createHistogram } from 'node:perf_hooks';
import type * as Raftmq from '../lib/client/client.ts';
import { connectEtcdCalls } from './etcd-calls.ts';
import { type Locks, openEtcdLocks } from './etcd-locks.ts';
import type { FleetCluster } from './fleet-load.ts';
import { findLibrary } from './other-build.ts';
import { type Contender, measureSlice } from './slices.ts';
import { THIS_BUILD } from './this-build.ts';

type Closable = { close(): unknown };

/**
 * Opens a load whose callers acquire a lock and release it at once. With `lock:N` each caller has a
 * lock of its own, and with `contend:N` they all share one.
 */
export async function openLockLoad(
  cluster: FleetCluster,
  load: string,
): Promise<Contender & Closable> {
  const [kind, shape = ''] = load.split(':');
  const [connections = 1, outstanding = 1] = shape.split('x').map(Number);
  const endpoint = await cluster.leaderEndpoint();
  const open = () => (cluster.system === 'etcd' ? connectEtcd(endpoint) : connectRaftmq(cluster));
  const clients = await Promise.all(Array.from({ length: connections }, open));
  const callers = clients.flatMap((client) => Array<Locks>(outstanding).fill(client));
  const pids = cluster.addresses.map(({ id }) => cluster.pid(id));
  const latencies = createHistogram();
  let isRunning = false;
  const repeat = async (client: Locks, i: number): Promise<void> => {
    while (isRunning) {
      const startedAt = performance.now();
      const lock = await client.lock(kind === 'lock' ? `${load}-${i}` : load);
      await lock.release();
      latencies.record(Math.ceil((performance.now() - startedAt) * 1000));
    }
  };
  return {
    system: cluster.system,
    async runSlice(seconds) {
      isRunning = true;
      const measured = measureSlice(latencies, pids, seconds).finally(() => {
        isRunning = false;
      });
      await Promise.race([Promise.all(callers.map(repeat)), cluster.crashed]);
      return await measured;
    },
    close: () => Promise.all(clients.map((client) => client.close())),
  };
}

/** Much of a lock is in the client library, so each build uses its own. */
async function connectRaftmq(cluster: FleetCluster): Promise<Locks & Closable> {
  const checkout = 'checkout' in cluster ? String(cluster.checkout) : THIS_BUILD;
  const { connect }: typeof Raftmq = await import(findLibrary(checkout));
  return connect({ endpoints: cluster.addresses.map(({ client }) => client) });
}

async function connectEtcd(endpoint: string): Promise<Locks & Closable> {
  const { call, close } = await connectEtcdCalls(endpoint);
  return { ...openEtcdLocks(call), close };
}
