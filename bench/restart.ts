/**
 * `npm run bench:restart`: measures the memory use, throughput and restart time of a node with many
 * keys. After a restart, a stale read needs only recovery to finish; a linearizable read also waits
 * for an election. CPU time is reported too, because it does not depend on other load on the host.
 *
 * Pass `--snapshot.everyEntries 1000000000` to measure recovery from the log alone.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readCpuMicros, readMemoryUsage } from '../lib/cli/bench/host-info.ts';
import { hasFailed, type LevelResult, measureLevels } from '../lib/cli/bench/measure.ts';
import { keyName } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/options.ts';
import { connect } from '../lib/client/client.ts';
import { runStandalone } from './standalone.ts';

const READ_TIMEOUT_MS = 120_000;

/** `id` is the value of `restart` in the `--json` output. */
const SCENARIOS = [
  { id: 'stopped in order', label: 'graceful shutdown', method: 'stop', losesDatabase: false },
  { id: 'killed', label: 'kill -9', method: 'kill', losesDatabase: false },
  {
    id: 'power cut: the database is lost',
    label: 'power failure (database lost)',
    method: 'kill',
    losesDatabase: true,
  },
] as const;

await runStandalone(
  {
    measures: 'the memory use, throughput and restart time of a node with many keys',
    options: BENCH,
    defaults: { nodes: 1, keys: [1_000_000], outstanding: [1, 64], seconds: 3 },
  },
  async (harness) => {
    const { keys } = harness.options;
    const cluster = await harness.startCluster('data');
    const results: LevelResult[] = [];
    // Gets run first, because their preload creates all the keys.
    for (const op of ['get', 'put'] as const) {
      harness.printInfo(`\n${op}: random access to ${keys} keys`);
      results.push(...(await measureLevels(harness, cluster, op)));
    }
    const { resident, anonymous } = readMemoryUsage(cluster.pid(1));
    harness.printResult(
      { keys, resident, own: anonymous },
      `\nmemory: ${toMiB(anonymous)} MiB, or ${toMiB(resident)} MiB including mapped database pages\n`,
    );
    for (const { id, label, method, losesDatabase } of SCENARIOS) {
      await cluster.stopNode(1, method);
      if (losesDatabase) rmSync(join(harness.directory, 'data', '1', 'db'), { recursive: true });
      const times = await measureRestart(harness, cluster);
      harness.printResult(
        { restart: id, ...times },
        `${label.padEnd(32)} stale read after ${times.stale_ms} ms (CPU time ${times.processor_ms} ms), linearizable read after ${times.linearizable_ms} ms`,
      );
    }
    return !results.some(hasFailed);
  },
);

function toMiB(bytes: number): number {
  return Math.round(bytes / 2 ** 20);
}

async function measureRestart(
  harness: Harness,
  cluster: RaftmqCluster,
): Promise<Record<'stale_ms' | 'processor_ms' | 'linearizable_ms', number>> {
  const startedAt = performance.now();
  cluster.startNode(1);
  await using client = connect({ endpoints: [cluster.addresses[0]?.client ?? ''] });
  const timeUntilReadable = async (read: 'stale' | 'linearizable'): Promise<number> => {
    const options = { read, timeoutMs: READ_TIMEOUT_MS };
    while (!(await client.get(keyName(harness.options.keys - 1), options)).found);
    return Math.round(performance.now() - startedAt);
  };
  return {
    stale_ms: await timeUntilReadable('stale'),
    processor_ms: Math.round(readCpuMicros(cluster.pid(1)) / 1000),
    linearizable_ms: await timeUntilReadable('linearizable'),
  };
}
