import { BenchError } from '../lib/cli/bench/errors.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { encodeBytesField, PUT, RANGE } from './etcd-target.ts';
import type { ExternalCluster } from './external-cluster.ts';
import { keyOf, PAGE_KEYS, SMALL_KEYS, SMALL_VALUE, times } from './heavy-loads.ts';
import type { HeavyContender } from './heavy-raftmq.ts';
import { Http2Connection } from './http2.ts';

const PRELOAD_CONCURRENCY = 500;

/** Stores the small keys in etcd, and returns a contender for the load `ranges`. */
export async function openEtcdContender(cluster: ExternalCluster): Promise<HeavyContender> {
  const endpoint = await cluster.leaderEndpoint();
  const pid = cluster.pid(cluster.addresses.find(({ client }) => client === endpoint)?.id ?? 0);
  const waiting: ((response: Buffer | null) => void)[] = [];
  const connection = await Http2Connection.open(endpoint, ({ id }, response) =>
    waiting[id]?.(response),
  );
  /** The second field is the value of a put, or the end of a range. */
  const call = async (path: string, id: number, key: number, second: string): Promise<void> => {
    const fields = [encodeBytesField(1, keyOf('k/', key)), encodeBytesField(2, second)];
    const response = await new Promise<Buffer | null>((resolve) => {
      waiting[id] = resolve;
      connection.send([{ id, path, message: Buffer.concat(fields) }]);
    });
    const bytesMin = path === RANGE ? PAGE_KEYS * SMALL_VALUE.length : 0;
    if (response === null || response.length < bytesMin)
      throw new BenchError(`etcd did not return a complete result for ${path}`);
  };
  for (let first = 0; first < SMALL_KEYS; first += PRELOAD_CONCURRENCY)
    await Promise.all(times(PRELOAD_CONCURRENCY, (i) => call(PUT, i, first + i, SMALL_VALUE)));
  // With a limit instead of an end, etcd would also count all further keys.
  const readPage = (i: number) => call(RANGE, i, i * PAGE_KEYS, keyOf('k/', (i + 1) * PAGE_KEYS));
  return {
    system: cluster.system,
    close: () => connection.close(),
    async measure() {
      const before = readCpuMicros(pid);
      await Promise.all(times(SMALL_KEYS / PAGE_KEYS, readPage));
      return { cpu_ms: (readCpuMicros(pid) - before) / 1000 };
    },
  };
}
