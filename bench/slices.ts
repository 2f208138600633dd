/**
 * Compares running systems in short slices. Each round measures every system once, in a shuffled
 * order. The speed of a shared host changes more slowly than that, so ratios within a round are far
 * more stable than the rates themselves.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { median, quartiles, round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { Prng } from '../lib/sim/prng.ts';

/** `server_us` is the CPU time of all servers per operation. */
export type Slice = Record<'ops_per_s' | 'p50_ms' | 'p99_ms' | 'server_us', number>;

export type Contender = {
  readonly system: string;
  /** Starts the load, measures it for `seconds`, and waits for its last requests. */
  runSlice(seconds: number): Promise<Slice>;
};

export const SLICE_DEFAULTS = { rounds: 13, seconds: 1 } as const;

export const SLICE_OPTIONS = {
  other: [
    'DIRS',
    'also measure the built raftmq checkouts in this comma-separated list, and a copy of this build as a control',
  ],
  rounds: ['N', `slices per system and load (default: ${SLICE_DEFAULTS.rounds})`, BENCH.rounds[2]],
  seconds: ['S', `length of a slice (default: ${SLICE_DEFAULTS.seconds})`, BENCH.seconds[2]],
  data: BENCH.data,
  json: BENCH.json,
} as const;

export const PEER_OPTIONS = {
  'no-peers': [null, 'measure only raftmq, even if other systems are installed'],
} as const;

/** Each load runs code that the JIT compilers have not optimized yet. */
const WARM_UP_SLICES = 8;
/** The share of a slice that is added before it, in which the load reaches its steady state. */
const RAMP_UP_SHARE = 0.1;
const SHUFFLE_SEED = 1;
const TABLE = createTable('system', 'ops_per_s', 'p50_ms', 'p99_ms', 'server_us');

/** Prints the medians of each system, and the ratios of the first system to it with their quartiles. */
export async function compareInSlices(
  harness: Harness,
  load: string,
  contenders: readonly Contender[],
): Promise<void> {
  const { rounds, seconds } = harness.options;
  harness.printInfo(`\n${load}\n${TABLE.header}`);
  for (const contender of contenders) await contender.runSlice(WARM_UP_SLICES * seconds);
  const slices = await runRounds(contenders, rounds, (contender) => contender.runSlice(seconds));
  for (const [i, { system }] of contenders.entries()) {
    const samples = slices[i] ?? [];
    const row = { system, ...summarize(slices[0] ?? [], samples) };
    const rate = formatRatio(row.ratio, row.quartiles);
    const cpu = formatRatio(row.cpu_ratio, row.cpu_quartiles);
    const ratios = `   ${contenders[0]?.system} / ${system}: rate ${rate}, CPU time ${cpu}`;
    harness.printResult({ load, ...row, samples }, TABLE.row(row) + (i === 0 ? '' : ratios));
  }
}

/** Measures each subject once per round, and returns the results of each. */
export async function runRounds<Subject, Result>(
  subjects: readonly Subject[],
  rounds: number,
  measure: (subject: Subject) => Promise<Result>,
): Promise<readonly Result[][]> {
  const random = new Prng(SHUFFLE_SEED);
  const results = subjects.map((): Result[] => []);
  for (let round = 0; round < rounds; round += 1) {
    const order = subjects.map((subject, i) => ({ subject, i, place: random.between(0, 1) }));
    for (const { subject, i } of order.sort((a, b) => a.place - b.place)) {
      results[i]?.push(await measure(subject));
    }
  }
  return results;
}

/** Works like `runRounds`, but each round starts one subject later, which is fair even for few rounds. */
export async function runInRotation<Subject, Result>(
  subjects: readonly Subject[],
  rounds: number,
  measure: (subject: Subject) => Promise<Result>,
): Promise<readonly Result[][]> {
  const results = subjects.map((): Result[] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const place of subjects.keys()) {
      const i = (place + round) % subjects.length;
      results[i]?.push(await measure(subjects[i] as Subject));
    }
  }
  return results;
}

/** Returns the medians of `own`, and the ratios of `first` to `own` within each round. */
export function summarize(first: readonly Slice[], own: readonly Slice[]) {
  const medianOf = (column: keyof Slice): number => round3(median(own.map((it) => it[column])));
  const ratiosOf = (column: keyof Slice): readonly number[] =>
    own.map((slice, round) => round3((first[round] as Slice)[column] / slice[column]));
  const [rates, costs] = [ratiosOf('ops_per_s'), ratiosOf('server_us')];
  return {
    ops_per_s: Math.round(medianOf('ops_per_s')),
    p50_ms: medianOf('p50_ms'),
    p99_ms: medianOf('p99_ms'),
    server_us: Math.round(medianOf('server_us')),
    ratio: round3(median(rates)),
    quartiles: quartiles(rates),
    cpu_ratio: round3(median(costs)),
    cpu_quartiles: quartiles(costs),
  };
}

function formatRatio(ratio: number, range: readonly number[]): string {
  return `${ratio.toFixed(2)} (${range.map((quartile) => quartile.toFixed(2)).join(' to ')})`;
}

/** The latencies of a running load, in µs. */
type Latencies = { readonly count: number; reset(): void; percentile(percent: number): number };

/** Measures a load that has just started, and the CPU time of the servers with these `pids`. */
export async function measureSlice(
  latencies: Latencies,
  pids: readonly (number | undefined)[],
  seconds: number,
): Promise<Slice> {
  const readCpu = (): number => pids.reduce((sum: number, pid) => sum + readCpuMicros(pid), 0);
  await sleep(seconds * 1000 * RAMP_UP_SHARE);
  const before = { cpu: readCpu(), at: performance.now() };
  latencies.reset();
  await sleep(seconds * 1000);
  return {
    ops_per_s: Math.round((latencies.count * 1000) / (performance.now() - before.at)),
    p50_ms: latencies.percentile(50) / 1000,
    p99_ms: latencies.percentile(99) / 1000,
    server_us: round3((readCpu() - before.cpu) / latencies.count),
  };
}
