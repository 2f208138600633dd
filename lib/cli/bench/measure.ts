import type { BenchCluster } from './cluster.ts';
import type { Harness } from './harness.ts';
import type { BenchOptions } from './options.ts';
import type { DriverReport } from './run-driver.ts';
import { median, operationsPerSecond, round3 } from './stats.ts';
import { createTable, formatFailures } from './table.ts';
import type { BenchWorkload } from './workload.ts';

/** The result at one concurrency level. `--json` prints it as one line. */
export type LevelResult = Readonly<ReturnType<typeof createLevelResult>>;

export function createLevelResult(
  system: string,
  { op, nodes, size, keys, library }: Omit<BenchOptions, 'op'> & Pick<BenchWorkload, 'op'>,
  concurrency: number,
  report: DriverReport,
) {
  return {
    system,
    op,
    /** The concurrency level: the number of requests in flight. */
    outstanding: concurrency,
    ops_per_s: operationsPerSecond(report),
    ...report.stats,
    nodes,
    fsync: true,
    size,
    keys,
    library: library !== undefined,
    seconds: round3(report.elapsedMs / 1000),
  };
}

export function hasFailed({ failures, ops_per_s }: LevelResult): boolean {
  return Object.keys(failures).length > 0 || ops_per_s === 0;
}

export const PERCENTILE_COLUMNS = ['p50_ms', 'p99_ms', 'p999_ms'] as const;
const MEDIAN_COLUMNS = ['ops_per_s', ...PERCENTILE_COLUMNS] as const;
const TABLE = createTable('outstanding', ...MEDIAN_COLUMNS, 'max_ms', 'driver_cpu');

/** Returns the medians of throughput and latency over repeated measurements. */
export function computeMedians(
  results: readonly LevelResult[],
): Record<(typeof MEDIAN_COLUMNS)[number], number> {
  const medians = MEDIAN_COLUMNS.map((column) => [
    column,
    round3(median(results.map((result) => result[column]))),
  ]);
  return Object.fromEntries(medians);
}

const MAX_CLUSTER_WARM_UP_MS = 15_000;
const CLUSTER_WARM_UP_CONCURRENCY = 64;
/** Each level has its own warm-up, because V8 optimizes code only after thousands of calls. */
const MAX_LEVEL_WARM_UP_MS = 10_000;

/** Measures each concurrency level with a new driver process, and prints the results. */
export async function measureLevels(
  harness: Harness,
  cluster: BenchCluster,
): Promise<readonly LevelResult[]> {
  const { options } = harness;
  const { op } = options;
  const measureMs = options.seconds * 1000;
  const library = cluster.targetModule === undefined ? options.library : undefined;
  const overrides = { library, workload: { op } };
  harness.printInfo(TABLE.header);
  if (op !== 'put') await harness.preload(cluster, overrides);
  // A new cluster gets unmeasured load, so that hot code is compiled and log files have grown.
  await harness.runLoad(cluster, {
    ...overrides,
    concurrency: CLUSTER_WARM_UP_CONCURRENCY,
    timing: { warmUpMs: 0, measureMs: Math.min(MAX_CLUSTER_WARM_UP_MS, 3000 * options.seconds) },
  });
  const timing = { warmUpMs: Math.min(MAX_LEVEL_WARM_UP_MS, 2 * measureMs), measureMs };
  const results: LevelResult[] = [];
  for (const concurrency of options.outstanding) {
    const report = await harness.runLoad(cluster, { ...overrides, concurrency, timing });
    const result = createLevelResult(cluster.system, { ...options, library }, concurrency, report);
    const failures = formatFailures(result.failures);
    harness.printResult(result, `${TABLE.row(result)}${failures && `   failed: ${failures}`}`);
    results.push(result);
  }
  return results;
}
