/**
 * `npm run benchmark -- pauses`: measures the longest pause of a node's event loop in the situations in
 * which the database has the most to do at once.
 */
import { join, resolve } from 'node:path';
import { spawnNode } from '../lib/cli/processes.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { connect } from '../lib/client/client.ts';
import { PHASES } from './pauses-phases.ts';
import { runStandalone } from './standalone.ts';

const NODE_WRAPPER = join(import.meta.dirname, 'pauses-node.js');

/** Only the benchmark takes snapshots, so that the journal fills up. */
const SETTINGS = {
  'db.memtableBytes': `${256 << 20}`,
  'snapshot.everyEntries': '1000000000',
  'snapshot.everyBytes': `${2 ** 32}`,
};

await runStandalone(
  {
    measures: 'the longest pause of the event loop, on one node',
    options: {
      keys: ['N', 'number of keys (default: 1000000)', BENCH.keys[2]],
      other: ['DIR', 'measure the built raftmq checkout in DIR instead of this one'],
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { keys: [1_000_000], nodes: 1 },
    clientMode: () => 'library',
  },
  async (harness, { other = join(import.meta.dirname, '../..') }) => {
    const main = resolve(other, 'dist/lib/cli/main.js');
    let longestMs = 0;
    const cluster = await harness.startCluster('pauses', {
      settings: SETTINGS,
      spawn: (id, argv, onLine) => {
        const read = (line: string): void => {
          const [, ms] = /^pause (\S+)$/.exec(line) ?? [];
          if (ms === undefined) onLine(line);
          else longestMs = Math.max(longestMs, Number(ms));
        };
        return spawnNode(id, [...argv, main], read, NODE_WRAPPER);
      },
    });
    await cluster.waitUntilWritable();
    await using client = connect({ endpoints: cluster.addresses.map(({ client }) => client) });
    const restart = async (): Promise<void> => {
      await cluster.stopNode(1, 'kill');
      cluster.startNode(1);
      await cluster.waitUntilWritable();
    };
    for (const [name, run] of PHASES) {
      const startedAt = performance.now();
      await Promise.race([run({ client, size: harness.options.keys, restart }), cluster.crashed]);
      const seconds = (performance.now() - startedAt) / 1000;
      const text = `${name.padEnd(26)} ${longestMs.toFixed(0).padStart(5)} ms in ${seconds.toFixed(1)} s`;
      harness.printResult({ name, longestMs, seconds }, text);
      longestMs = 0;
    }
    return true;
  },
);
