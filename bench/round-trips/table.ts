import { formatMarkdownTable } from '../markdown.ts';

export type Caller = 'remote' | 'leader' | 'follower';

/** A figure has `trips` for a single operation, and `per_trip` for a burst. */
export type Figure = {
  readonly system: string;
  readonly from: Caller;
  readonly row: string;
  readonly trips?: number;
  readonly per_trip?: number;
};

const PLACES = { remote: 'remote', leader: 'at the leader', follower: 'at a follower' };

/** Returns the Markdown tables of docs/performance.md. */
export function formatTables(figures: readonly Figure[]): string {
  const tables = [
    formatTable('Round trips', 'trips', figures),
    formatTable('Per round trip', 'per_trip', figures),
  ];
  return tables.join('');
}

function formatTable(title: string, unit: 'trips' | 'per_trip', all: readonly Figure[]): string {
  const figures = Object.keys(PLACES).flatMap((place) =>
    all.filter((it) => it.from === place && unit in it),
  );
  if (figures.length === 0) return '';
  const columnOf = ({ system, from }: Figure): string => `${system}, ${PLACES[from]}`;
  const columns = [...new Set(figures.map(columnOf))];
  const formatCell = (row: string, column: string): string => {
    const value = figures.find((it) => it.row === row && columnOf(it) === column)?.[unit];
    if (value === undefined) return '';
    return value < 20 ? value.toFixed(1) : Math.round(value).toLocaleString('en-US');
  };
  const lines = [...new Set(figures.map(({ row }) => row))].map((row) => [
    row,
    ...columns.map((column) => formatCell(row, column)),
  ]);
  return `\n${formatMarkdownTable([title, ...columns], lines)}\n`;
}
