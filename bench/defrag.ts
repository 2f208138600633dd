/**
 * `npm run benchmark -- defrag`: defragments the leader after scattered deletes, while writes continue. It
 * fails if that causes an election. Compare two values of `--keys` to see that the memory does not grow
 * with the data. It needs Linux.
 */
import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { spawnNode } from '../lib/cli/processes.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { formatBytes } from '../lib/util/bytes.ts';
import { keyOf, repeat } from './pauses-phases.ts';
import { runStandalone } from './standalone.ts';

const timeoutMs = 300_000;
const VALUE = 'v'.repeat(100);
const SAMPLE_MS = 20;
/** The part of the keys that is deleted, in addition to the number that remains. */
const DELETED_ONE_IN = 4;

/** Returns the resident memory of a process: its own, and that of mapped files. */
function readMemory(pid: number): { readonly own: number; readonly mapped: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const read = (name: string): number =>
    1024 * Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status)?.[1]);
  return { own: read('RssAnon'), mapped: read('RssFile') + read('RssShmem') };
}

async function leaveSparseKeys(client: Client, keys: number): Promise<void> {
  const deleted = Math.floor(keys / (DELETED_ONE_IN - 1));
  const total = keys + deleted;
  await repeat(total, (i) => client.put(keyOf('keys', (i * 7919) % total), VALUE));
  await client.snapshot();
  await repeat(deleted, (i) => client.delete(keyOf('keys', i * DELETED_ONE_IN)));
  await client.snapshot();
}

async function measureDefrag(leader: Client, pid: number) {
  const [start, memory] = [await leader.status(), readMemory(pid)];
  const startedAt = performance.now();
  let [isDone, peak, longestPutMs] = [false, memory.own, 0];
  const sample = async (): Promise<void> => {
    for (; !isDone; await setTimeout(SAMPLE_MS)) {
      const sentAt = performance.now();
      await leader.put('probe', sentAt);
      longestPutMs = Math.max(longestPutMs, performance.now() - sentAt);
      peak = Math.max(peak, readMemory(pid).own);
    }
  };
  const defragmented = leader.request('defrag', {}).finally(() => {
    isDone = true;
  });
  const [reply] = await Promise.all([defragmented, sample()]);
  return {
    seconds: (performance.now() - startedAt) / 1000,
    elections: (await leader.status()).term - start.term,
    before: Number(reply['before']),
    after: Number(reply['after']),
    ...{ ...memory, added: peak - memory.own, longestPutMs },
  };
}

await runStandalone(
  {
    measures: 'the elections and the memory that a defragmentation of the leader costs',
    options: {
      keys: ['N', 'number of keys that remain (default: 1000000)', BENCH.keys[2]],
      nodes: BENCH.nodes,
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { keys: [1_000_000] },
    clientMode: () => 'library',
  },
  async (harness) => {
    const pids = new Map<number | null, number | undefined>();
    const cluster = await harness.startCluster('defrag', {
      spawn: (id, argv, onLine) => {
        const node = spawnNode(id, argv, onLine);
        pids.set(id, node.pid);
        return node;
      },
    });
    await cluster.waitUntilWritable();
    const endpoints = cluster.addresses.map(({ client }) => client);
    await using client = connect({ endpoints, timeoutMs });
    await leaveSparseKeys(client, harness.options.keys);
    const id = (await client.status()).leader as number;
    await using leader = connect({ endpoints: endpoints.slice(id - 1, id), timeoutMs });
    const it = await measureDefrag(leader, pids.get(id) as number);
    harness.printResult(
      it,
      `${formatBytes(it.before)} to ${formatBytes(it.after)} in ${it.seconds.toFixed(1)} s; ` +
        `${it.elections} elections; longest put ${it.longestPutMs.toFixed(0)} ms; ` +
        `${formatBytes(it.added)} added to ${formatBytes(it.own)} of memory; ` +
        `${formatBytes(it.mapped)} mapped before`,
    );
    return it.elections === 0;
  },
);
