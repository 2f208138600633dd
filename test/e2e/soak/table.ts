import type { CpuTicks } from './cpu-ticks.ts';
import { formatTime } from './report.ts';
import type { Sample } from './sampler.ts';

/** One line of the table, which merges consecutive samples of one phase. */
export type Row = Sample & {
  readonly endMs: number;
  readonly phase: string;
  readonly ticks: CpuTicks;
};

const COLUMNS: readonly (readonly [heading: string, format: (row: Row) => string | number])[] = [
  ['time', ({ endMs }) => formatTime(endMs)],
  ['phase', ({ phase }) => phase],
  ['ops/s', ({ operations, ms }) => Math.round((operations * 1000) / ms)],
  ['failed', ({ failed }) => failed],
  ['elections', ({ elections }) => elections],
  [
    'CPU µs/op',
    ({ cpuMs, operations }) => (operations ? Math.round((cpuMs * 1000) / operations) : '-'),
  ],
  ['p99 ms', ({ p99Ms }) => p99Ms.toFixed(1)],
  ['loop delay ms', ({ delayMs }) => (Number.isFinite(delayMs) ? `≤ ${delayMs}` : '> 10000')],
  ['memory MiB', ({ memoryMib }) => memoryMib],
  ['files', ({ files }) => files],
  ['threads', ({ threads }) => threads],
  ['disk MiB', ({ diskMib }) => diskMib],
  ['idle %', ({ ticks }) => formatPercent(ticks.idle, ticks.total)],
  ['steal %', ({ ticks }) => formatPercent(ticks.steal, ticks.total)],
];

function formatPercent(part: number, total: number): string {
  return total > 0 ? `${Math.round((part * 100) / total)}` : '-';
}

export function mergeSamples(samples: readonly Sample[], p99Ms: number): Sample {
  const sum = (name: keyof Sample): number => samples.reduce((total, s) => total + s[name], 0);
  const max = (name: keyof Sample): number => Math.max(...samples.map((sample) => sample[name]));
  return {
    ms: sum('ms'),
    operations: sum('operations'),
    failed: sum('failed'),
    elections: sum('elections'),
    cpuMs: sum('cpuMs'),
    p99Ms,
    delayMs: max('delayMs'),
    memoryMib: max('memoryMib'),
    files: max('files'),
    threads: max('threads'),
    diskMib: max('diskMib'),
  };
}

/** Formats the figures of a row as one line of progress. */
export function formatRow(row: Row): string {
  return COLUMNS.slice(2)
    .map(([heading, format]) => `${heading} ${format(row)}`)
    .join(', ');
}

/** Formats the rows as a Markdown table. */
export function formatTable(rows: readonly Row[]): string {
  const columns = COLUMNS.map(([heading, format]) => {
    const cells = rows.map((row) => String(format(row)));
    const width = Math.max(heading.length, ...cells.map(({ length }) => length));
    return [heading, `${'-'.repeat(width - 1)}:`, ...cells].map((cell) => cell.padStart(width));
  });
  const line = (i: number): string => `| ${columns.map((cells) => cells[i]).join(' | ')} |`;
  return Array.from({ length: rows.length + 2 }, (_, i) => line(i)).join('\n');
}
