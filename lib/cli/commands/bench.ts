import { checkPlatform } from '../../util/platform.ts';
import { plural } from '../../util/plural.ts';
import { type Harness, withHarness } from '../bench/harness.ts';
import { compareInterleaved, type Side } from '../bench/interleaved.ts';
import { hasFailed, measureLevels } from '../bench/measure.ts';
import { type BenchOptions, parseBenchOptions, type Variant } from '../bench/options.ts';
import type { BENCH_COMMAND } from '../syntax/bench.ts';
import type { ParsedArgs } from '../syntax/types.ts';

/**
 * `raftmq bench`: starts a temporary cluster on loopback with fsync enabled, sends load to it from
 * another process, and prints throughput and latency.
 *
 * @returns the exit code, which is 1 if even one request failed.
 * @throws {ConfigError} if an option is invalid, or the data directory is not on a disk.
 */
export function run(args: ParsedArgs<typeof BENCH_COMMAND>): Promise<number> {
  checkPlatform();
  return withHarness(parseBenchOptions(args), runBenchmark);
}

/** @returns false if a failure makes the results invalid. */
export async function runBenchmark(harness: Harness): Promise<boolean> {
  const { options } = harness;
  harness.printHeader(formatTitle(options));
  if (options.comparison !== null) {
    const [first, second] = options.comparison.variants;
    const sides = [await startSide(harness, first), await startSide(harness, second)] as const;
    await compareInterleaved(harness, sides);
    return true;
  }
  const results = await measureLevels(harness, await harness.startCluster('data'));
  return !results.some(hasFailed);
}

async function startSide(harness: Harness, variant: Variant): Promise<Side> {
  const { name, runtime, keys, isOpen = false } = variant;
  const settings = runtime === undefined ? {} : { runtime };
  const cluster = await harness.startCluster(name, { settings, isOpen });
  return { name, cluster, library: harness.options.library, keys };
}

function formatTitle({ op, nodes, size, keys, seconds, comparison }: BenchOptions): string {
  const counts = comparison?.variants.map((variant) => variant.keys ?? keys) ?? [keys];
  const keyCounts = [...new Set(counts)].map((count) => count.toLocaleString('en')).join(' or ');
  return `${op}: ${plural(nodes, 'node')} and the load driver on this host, ${size}-byte values, ${keyCounts} ${keyCounts === '1' ? 'key' : 'keys'}, fsync on, ${seconds} s per concurrency level`;
}
