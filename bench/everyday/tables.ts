/** Formats the results of one row as Markdown. */
import { formatMarkdownTable } from '../markdown.ts';
import type { Result } from './results.ts';

/** The headings of the figures that a table shows, by their names in the `--json` output. */
export type Columns = Readonly<Record<string, string>>;

/** Keeps three significant digits. A figure that was not measured leaves its cell empty. */
export function formatFigure(value: number | undefined): string {
  if (value === undefined || !Number.isFinite(value)) return '';
  return Number(value.toPrecision(3)).toLocaleString('en-US', { maximumFractionDigits: 2 });
}

/** Returns a table with a line for each system. It leaves out the columns that have no figure. */
export function formatComparison(
  title: string,
  columns: Columns,
  results: readonly Result[],
): string {
  const all = [
    [title, ...results.map(({ system }) => system)],
    ...Object.entries(columns).map(([name, heading]) => [
      heading,
      ...results.map(({ figures }) => formatFigure(figures[name])),
    ]),
    ['CPU time, raftmq / this', ...results.map(formatRatio)],
  ];
  const shown = all.filter(([, ...cells]) => cells.some((cell) => cell !== ''));
  const [heading = [], ...lines] = [title, ...results].map((_, i) =>
    shown.map((it) => it[i] ?? ''),
  );
  return formatMarkdownTable(heading, lines);
}

/** Returns a table with a column for each part of the run, and a line for each node and figure. */
export function formatCourse(title: string, columns: Columns, results: readonly Result[]): string {
  const nameOf = ({ system, node }: Result): string => `${system}, ${node}`;
  const parts = [...new Set(results.map(({ figures }) => `Part ${figures['part']}`))];
  const lines = Object.entries(columns).flatMap(([name, heading]) =>
    [...new Set(results.map(nameOf))].map((node) => [
      heading,
      node,
      ...results.filter((it) => nameOf(it) === node).map((it) => formatFigure(it.figures[name])),
    ]),
  );
  return formatMarkdownTable([title, 'Node', ...parts], lines);
}

function formatRatio({ ratio, range = [] }: Result): string {
  if (ratio === undefined) return '';
  const ends = range.map((end) => end.toFixed(2));
  return ends[0] === ends[1] ? ratio.toFixed(2) : `${ratio.toFixed(2)} (${ends.join('–')})`;
}
