import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { type Frame, program } from '../lib/cli/bench/harness.ts';
import { memoryOf, processorMicros } from '../lib/cli/bench/host-info.ts';
import { hasFailed, type Level, measure } from '../lib/cli/bench/measure.ts';
import { keyName } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/options.ts';
import { connect } from '../lib/client/client.ts';

/**
 * `npm run bench:restart`: what many keys cost a node: memory, speed, and the time from the start of
 * its process to its first answers. A stale read needs the process and its files, a linearizable one a
 * leader, too: the node is a cluster of its own, so it has to wait for an election. The processor time
 * does not depend on who else wants the processors.
 *
 * With `--snapshot.everyEntries 1000000000` there is no snapshot, and the log holds all.
 */
const TIMEOUT_MS = 120_000;

await program(
  {
    measures: 'memory, speed and restarts of a node with many keys',
    options: BENCH,
    usual: { nodes: 1, keys: [1_000_000], outstanding: [1, 64], seconds: 3 },
  },
  async (frame) => {
    const cluster = await frame.start('data');
    const levels: Level[] = [];
    // written once before anything is read
    for (const op of ['get', 'put'] as const) {
      frame.say(`\n${op} of any of ${frame.options.keys} keys`);
      levels.push(...(await measure(frame, cluster, 'raftmq', op)));
    }
    const { resident, own } = memoryOf(cluster.pid(1));
    frame.figures(
      { keys: frame.options.keys, resident, own },
      `\nmemory: ${mib(own)} MiB, ${mib(resident)} MiB with the pages of the database\n`,
    );
    for (const how of ['stopped in order', 'killed', 'power cut: the database is lost'] as const) {
      await cluster.end(1, how === 'stopped in order' ? 'stop' : 'kill');
      const database = join(frame.directory, 'data', '1', 'db');
      if (how.startsWith('power')) rmSync(database, { recursive: true });
      await restart(frame, cluster, how);
    }
    return !levels.some(hasFailed);
  },
);

function mib(bytes: number): number {
  return Math.round(bytes / 2 ** 20);
}

async function restart(frame: Frame, cluster: RaftmqCluster, how: string): Promise<void> {
  const from = performance.now();
  cluster.boot(1);
  await using client = connect({ endpoints: [cluster.addresses[0]?.client ?? ''] });
  const found = async (read: 'stale' | 'linearizable'): Promise<number> => {
    const options = { read, timeoutMs: TIMEOUT_MS };
    while (!(await client.get(keyName(frame.options.keys - 1), options)).found);
    return Math.round(performance.now() - from);
  };
  const stale = await found('stale');
  const processor = Math.round(processorMicros(cluster.pid(1)) / 1000);
  const linearizable = await found('linearizable');
  frame.figures(
    { restart: how, stale_ms: stale, processor_ms: processor, linearizable_ms: linearizable },
    `${how.padEnd(32)} stale read after ${stale} ms (${processor} of a processor), linearizable after ${linearizable} ms`,
  );
}
