import { plural } from '../../util/plural.ts';
import type { RaftmqCluster } from './cluster.ts';
import { BenchError } from './errors.ts';
import type { ClusterUnderLoad, Harness } from './harness.ts';
import {
  computeMedians,
  createLevelResult,
  type LevelResult,
  PERCENTILE_COLUMNS,
} from './measure.ts';
import { median, quartiles, round3 } from './stats.ts';
import { createTable, formatFailures } from './table.ts';
import type { BenchWorkload } from './workload.ts';

/** One of the two clusters in a comparison. */
export type Side = {
  readonly name: string;
  readonly cluster: ClusterUnderLoad & Pick<RaftmqCluster, 'addresses' | 'pid'>;
  /** The module URL of the client library to use. If omitted, the load uses the raw protocol. */
  readonly library?: string | undefined;
  /** Overrides the number of keys, when key counts are being compared. */
  readonly keys?: number | undefined;
};

/** Every sample starts a new driver process, whose code V8 has to compile first. */
const MAX_WARM_UP_MS = 3000;

const TABLE = createTable(
  'side',
  'ops_per_s',
  ...PERCENTILE_COLUMNS,
  'leader_us',
  'followers_us',
  'load_us',
);

/** One measurement of one cluster. */
type Sample = LevelResult & {
  readonly operations: number;
  readonly cpuMicros: Readonly<Record<'leader' | 'followers' | 'driver', number>>;
};

/**
 * Compares two running clusters by alternating the same load between them. Background load on the
 * host changes more slowly than the sides alternate, so it affects both samples of a pair equally.
 * The result is the median of the pairs' throughput ratios, second side to first.
 *
 * @throws {BenchError} if any request fails.
 */
export async function compareInterleaved(
  harness: Harness,
  sides: readonly [Side, Side],
  op: BenchWorkload['op'] = harness.options.op,
): Promise<void> {
  const { rounds, seconds, size, outstanding: levels } = harness.options;
  const [first, second] = [sides[0].name, sides[1].name];
  harness.printInfo(
    `${op}: ${first} and ${second} interleaved, ${plural(rounds, 'pair')}, ${seconds} s per sample`,
  );
  // Overwriting a key and inserting one differ in cost, so comparing key counts needs a preload too.
  if (op !== 'put' || sides.some(({ keys }) => keys !== undefined)) {
    for (const { cluster, library, keys = harness.options.keys } of sides) {
      await harness.preload(cluster, { library, workload: { keys } });
    }
  }
  // The first sample of each side only warms up the cluster.
  for (const side of sides) await takeSample(harness, side, op, levels[0] ?? 1);
  for (const concurrency of levels) {
    const samples: readonly [Sample[], Sample[]] = [[], []];
    for (let round = 0; round < rounds; round += 1) {
      // Reversing the order in every other pair cancels any advantage of going first.
      for (const i of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const)) {
        samples[i].push(await takeSample(harness, sides[i], op, concurrency));
      }
    }
    const ratios = samples[0].map(
      ({ ops_per_s }, i) => (samples[1][i] as Sample).ops_per_s / ops_per_s,
    );
    const summaries = [summarizeSide(first, samples[0]), summarizeSide(second, samples[1])];
    const record = {
      op,
      size,
      first,
      second,
      outstanding: concurrency,
      pairs: rounds,
      ratio: median(ratios),
      quartiles: quartiles(ratios),
      hasFailed: false,
      sides: summaries,
      ops_per_s: summaries.map((side) => side.ops_per_s),
      p50_ms: summaries.map((side) => side.p50_ms),
      p99_ms: summaries.map((side) => side.p99_ms),
    };
    const range = record.quartiles.map((quartile) => quartile.toFixed(2)).join(' to ');
    const title = `\n${concurrency} outstanding: throughput ratio ${second} / ${first} = ${record.ratio.toFixed(2)} (interquartile range ${range})`;
    harness.printResult(record, [title, TABLE.header, ...summaries.map(TABLE.row)].join('\n'));
  }
}

async function takeSample(
  harness: Harness,
  { name, cluster, library, keys = harness.options.keys }: Side,
  op: BenchWorkload['op'],
  concurrency: number,
): Promise<Sample> {
  const measureMs = 1000 * harness.options.seconds;
  const report = await harness.runLoad(cluster, {
    library,
    workload: { op, keys },
    concurrency,
    timing: { warmUpMs: Math.min(MAX_WARM_UP_MS, measureMs), measureMs },
    monitoredPids: cluster.addresses.map(({ id }) => cluster.pid(id)),
  });
  const { cpuMicros, operations, elapsedMs, endpoint, stats } = report;
  const failures = formatFailures(stats.failures);
  if (failures !== '') throw new BenchError(`${name}: requests failed: ${failures}`);
  const leader = cpuMicros[cluster.addresses.findIndex(({ client }) => client === endpoint)] ?? 0;
  const followers = sum(cpuMicros) - leader;
  return {
    ...createLevelResult('raftmq', { ...harness.options, op, library, keys }, concurrency, report),
    operations,
    cpuMicros: { leader, followers, driver: stats.driver_cpu * elapsedMs * 1000 },
  };
}

/**
 * Reports median throughput and latency, and CPU time in µs per operation. CPU time is averaged over
 * all samples, because a single sample is noisy on a busy host.
 */
function summarizeSide(side: string, samples: readonly Sample[]) {
  const operations = sum(samples.map((sample) => sample.operations));
  const cpuPerOperation = (role: keyof Sample['cpuMicros']): number =>
    round3(sum(samples.map(({ cpuMicros }) => cpuMicros[role])) / operations);
  return {
    side,
    keys: samples[0]?.keys,
    library: samples[0]?.library,
    ...computeMedians(samples),
    leader_us: cpuPerOperation('leader'),
    followers_us: cpuPerOperation('followers'),
    load_us: cpuPerOperation('driver'),
  };
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
