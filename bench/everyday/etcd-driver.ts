import { connectEtcdCalls } from '../etcd-calls.ts';
import { encodeMessage, openEtcdLocks } from '../etcd-locks.ts';
import { PUT } from '../etcd-target.ts';
import type { BackendOf, Driver } from './driver.ts';
import { retry } from './retry.ts';

export async function connectToEtcd({ endpoint }: BackendOf<'etcd'>): Promise<Driver> {
  let connection = await connectEtcdCalls(endpoint);
  return {
    // etcd rejects writes while it is far behind in applying them.
    put: (key, value) => retry(() => connection.call(PUT, encodeMessage(key, value))),
    async openLocker() {
      const locks = openEtcdLocks((await connectEtcdCalls(endpoint)).call);
      return async (name) => (await locks.lock(name)).release();
    },
    async restart() {
      connection.close();
      connection = await retry(() => connectEtcdCalls(endpoint));
    },
  };
}
