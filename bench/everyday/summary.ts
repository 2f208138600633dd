/** Derives the main figures of each build from the results of all rows. */
import { formatMarkdownTable } from '../markdown.ts';
import type { Result } from './results.ts';
import { formatFigure } from './tables.ts';

/** One figure, with a value for each build. */
export type SummaryLine = {
  readonly summary: string;
  readonly values: Readonly<Record<string, number>>;
};

type Lookup = (row: string, system: string, figure: string) => number;
type Formula = readonly [label: string, compute: (build: string) => number];

/** A ratio here divides the means of two systems. A line whose figures were not measured is left out. */
export function summarize(
  results: readonly Result[],
  builds: readonly string[],
): readonly SummaryLine[] {
  const find: Lookup = (row, system, figure) =>
    results.findLast((it) => it.row === row && it.system === system)?.figures[figure] ?? Number.NaN;
  const rows = [...new Set(results.map(({ row }) => row))];
  const keyRows = rows.filter((row) => row.startsWith('keys:'));
  return [...rows.flatMap((row) => listFormulas(row, find)), ...listGrowthFormulas(keyRows, find)]
    .map(([summary, compute]) => ({
      summary,
      values: Object.fromEntries(builds.map((it) => [it, compute(it)])),
    }))
    .filter(({ values }) => Object.values(values).some(Number.isFinite));
}

export function formatSummary(lines: readonly SummaryLine[], builds: readonly string[]): string {
  const cells = lines.map(({ summary, values }) => [
    summary,
    ...builds.map((it) => formatFigure(values[it])),
  ]);
  return formatMarkdownTable(['Summary', ...builds], cells);
}

function listFormulas(row: string, find: Lookup): readonly Formula[] {
  const plain = (label: string, figure: string): Formula => [
    `\`${row}\`, ${label}`,
    (build) => find(row, build, figure),
  ];
  const against = (label: string, figure: string, peer: string): Formula => [
    `\`${row}\`, ${label}`,
    (build) => find(row, build, figure) / find(row, peer, figure),
  ];
  const againstBullMq = against('CPU time against BullMQ', 'cpuMs', 'bullmq');
  switch (row.split(':')[0]) {
    case 'idle':
      return [againstBullMq, plain('flushes per second', 'flushes')];
    case 'jobs':
      return [againstBullMq, plain("a node's anonymous memory in MiB", 'serverAnonMib')];
    case 'lock':
    case 'put':
      return [against("the servers' CPU time against etcd", 'serverMs', 'etcd')];
    default:
      return [plain("a node's peak anonymous memory in MiB", 'serverPeakAnonMib')];
  }
}

/** Compares each larger database with the smallest. */
function listGrowthFormulas(rows: readonly string[], find: Lookup): readonly Formula[] {
  const sizeOf = (row: string): number => Number(row.split(':')[1]);
  const [smallest = '', ...larger] = rows.toSorted((a, b) => sizeOf(a) - sizeOf(b));
  return larger.map((row) => [
    `Bytes written per stored byte at ${sizeOf(row)} MB, against ${sizeOf(smallest)} MB`,
    (build) => find(row, build, 'fillBytesPerByte') / find(smallest, build, 'fillBytesPerByte'),
  ]);
}
