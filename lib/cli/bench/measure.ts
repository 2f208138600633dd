import type { Cluster } from './cluster.ts';
import type { Report } from './driver-main.ts';
import type { Frame, Load } from './harness.ts';
import type { BenchOptions } from './options.ts';
import type { System } from './run-driver.ts';

/** Of "10000000 keys", the longest name of two that are compared. */
const SIDE_WIDTH = 13;

/** Figures as people read them: what a record has under these names, which are those of `--json`. */
export function tableOf<Name extends string>(...names: readonly Name[]) {
  const widths = names.map((name) => Math.max(name === 'side' ? SIDE_WIDTH : 9, name.length));
  const line = (cells: readonly string[]): string =>
    cells.map((cell, i) => cell.padStart(widths[i] ?? 0)).join('  ');
  return {
    head: line(names),
    row: (record: Readonly<Record<Name, string | number>>): string =>
      line(names.map((name) => shown(name, record[name]))),
  };
}

/** Times and ratios have two digits after the point; what the system does not tell is left out. */
function shown(name: string, value: string | number): string {
  if (typeof value === 'string') return value;
  if (Number.isNaN(value)) return '';
  return /ms|ratio|cpu/.test(name) ? value.toFixed(2) : value.toLocaleString('en');
}

/** Figures of one level: what `--json` prints, a line each. */
export type Level = Readonly<ReturnType<typeof levelOf>>;

export function levelOf(
  system: System,
  { op, nodes, size, keys, library }: BenchOptions,
  outstanding: number,
  { operations, elapsedMs, figures }: Report,
) {
  return {
    system,
    op,
    outstanding,
    ops_per_s: Math.round((operations / elapsedMs) * 1000),
    ...figures,
    nodes,
    fsync: true,
    size,
    keys,
    library: system === 'raftmq' && library !== undefined,
    seconds: rounded(elapsedMs / 1000),
  };
}

export function rounded(value: number): number {
  return Math.round(value * 1000) / 1000;
}

export function hasFailed({ failures, ops_per_s }: Level): boolean {
  return Object.keys(failures).length > 0 || ops_per_s === 0;
}

export const TIMES = ['p50_ms', 'p99_ms', 'p999_ms'] as const;
const TABLE = tableOf('outstanding', 'ops_per_s', ...TIMES, 'max_ms', 'driver_cpu');

const MIDDLES = ['ops_per_s', ...TIMES] as const;

export function mediansOf(levels: readonly Level[]): Record<(typeof MIDDLES)[number], number> {
  const medians = MIDDLES.map((name) => [name, rounded(median(levels.map((one) => one[name])))]);
  return Object.fromEntries(medians);
}

/** The middle of some numbers, or the mean of the two in the middle; NaN if there are none. */
export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? Number.NaN;
  return Number.isInteger(middle) ? ((sorted[middle - 1] ?? Number.NaN) + upper) / 2 : upper;
}

/**
 * A cluster that has just been started compiles its hot code, and its logs grow from small files to
 * large ones. It gets so much load before anything is measured.
 */
const FIRST_WARM_UP_MS = 15_000;
const WARM_UP_OUTSTANDING = 64;
/** Each level goes on for a while before it counts: V8 compiles what has run thousands of times. */
const WARM_UP_MS = 10_000;

/** The load that a new cluster gets before anything is measured. */
export async function warmUp(frame: Frame, cluster: Cluster, job: Load): Promise<void> {
  const measureMs = Math.min(FIRST_WARM_UP_MS, 3000 * frame.options.seconds);
  const timed = { warmUpMs: 0, measureMs };
  await frame.load(cluster, { ...job, outstanding: WARM_UP_OUTSTANDING, timed });
}

/** Puts one level after the other on a cluster, each from a driver process of its own, and tells how it was. */
export async function measure(
  frame: Frame,
  cluster: Cluster,
  system: System = 'raftmq',
  op = frame.options.op,
): Promise<readonly Level[]> {
  const longMs = frame.options.seconds * 1000;
  const library = system === 'raftmq' ? frame.options.library : undefined;
  const job = { system, library, workload: { op } };
  frame.say(TABLE.head);
  if (op !== 'put') await frame.fill(cluster, job);
  await warmUp(frame, cluster, job);
  const timed = { warmUpMs: Math.min(WARM_UP_MS, 2 * longMs), measureMs: longMs };
  const all: Level[] = [];
  for (const outstanding of frame.options.outstanding) {
    const report = await frame.load(cluster, { ...job, outstanding, timed });
    const level = levelOf(system, { ...frame.options, op }, outstanding, report);
    const problems = Object.entries(level.failures).map(([name, count]) => `${count} ${name}`);
    const failed = problems.length === 0 ? '' : `   failed: ${problems.join(', ')}`;
    frame.figures(level, `${TABLE.row(level)}${failed}`);
    all.push(level);
  }
  return all;
}
