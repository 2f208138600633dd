/**
 * `npm run benchmark -- cost`: compares the raw protocol with the client library or, with `--other DIR`,
 * this build with the one in DIR. On a busy host, CPU time per operation is more stable than
 * throughput.
 */
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { compareInterleaved, type Side } from '../lib/cli/bench/interleaved.ts';
import type { BenchWorkload } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { findLibrary, spawnFrom } from './other-build.ts';
import { runStandalone } from './standalone.ts';
import { CONTROL, createControl, THIS_BUILD } from './this-build.ts';

await runStandalone(
  {
    measures: 'throughput, latency and CPU time per operation',
    options: {
      ...BENCH,
      other: [
        'DIR',
        'compare with the built raftmq checkout in DIR, and with a copy of this build as a control',
      ],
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
    const pairs = await startPairs(harness, other);
    for (const op of ops.split(',') as BenchWorkload['op'][]) {
      for (const sides of pairs) await compareInterleaved(harness, sides, op);
    }
    return true;
  },
);

/** The control has a partner of its own, so that both sides of a pair have had the same load. */
async function startPairs(harness: Harness, other: string | undefined): Promise<[Side, Side][]> {
  let serial = 0;
  const start = async (name: string, checkout: string, useLibrary: boolean): Promise<Side> => ({
    name,
    cluster: await harness.startCluster(`${name}-${serial++}`, { spawn: spawnFrom(checkout) }),
    library: useLibrary ? findLibrary(checkout) : undefined,
  });
  if (other === undefined) {
    return [[await start('plain', THIS_BUILD, false), await start('library', THIS_BUILD, true)]];
  }
  const useLibrary = harness.options.library !== undefined;
  const startPair = async (name: string, checkout: string): Promise<[Side, Side]> => [
    await start(name, checkout, useLibrary),
    await start('this', THIS_BUILD, useLibrary),
  ];
  return [await startPair('other', other), await startPair(CONTROL, createControl(harness))];
}
