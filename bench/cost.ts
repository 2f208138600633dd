/**
 * `npm run bench:cost`: compares the raw protocol with the client library or, with `--other DIR`,
 * this build with the one in DIR. On a busy host, CPU time per operation is more stable than
 * throughput.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { compareInterleaved, type Side } from '../lib/cli/bench/interleaved.ts';
import type { BenchWorkload } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/options.ts';
import { findLibrary, spawnFrom } from './other-build.ts';
import { runStandalone } from './standalone.ts';

const THIS_CHECKOUT = join(import.meta.dirname, '../..');

await runStandalone(
  {
    measures: 'throughput, latency and CPU time per operation',
    options: {
      ...BENCH,
      other: ['DIR', 'compare with the built raftmq checkout in DIR'],
      ops: [
        'LIST',
        'operations to measure in sequence on the same clusters (default: the value of --op)',
        matching(
          'a list of put, get and mixed, such as put,get',
          /^(?:put|get|mixed)(?:,(?:put|get|mixed))*$/,
        ),
      ],
    },
    clientMode: ({ other }) => (other === undefined ? 'both' : undefined),
  },
  async (harness, { other, ops = harness.options.op }) => {
    const sides = await startSides(harness, other);
    for (const op of ops.split(',') as BenchWorkload['op'][]) {
      await compareInterleaved(harness, sides, op);
    }
    return true;
  },
);

async function startSides(harness: Harness, other: string | undefined): Promise<[Side, Side]> {
  if (other === undefined) {
    return [
      await startSide(harness, 'plain', THIS_CHECKOUT, false),
      await startSide(harness, 'library', THIS_CHECKOUT, true),
    ];
  }
  const useLibrary = harness.options.library !== undefined;
  return [
    await startSide(harness, 'other', other, useLibrary),
    await startSide(harness, 'this', THIS_CHECKOUT, useLibrary),
  ];
}

async function startSide(
  harness: Harness,
  name: string,
  checkout: string,
  useLibrary: boolean,
): Promise<Side> {
  const cluster = await harness.startCluster(name, { spawn: spawnFrom(checkout) });
  const library = useLibrary ? findLibrary(checkout) : undefined;
  return { name, cluster, library };
}
