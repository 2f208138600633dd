const MIN_WIDTH = 9;
/** Fits "10000000 keys", the longest name of a compared cluster in the `side` column. */
const SIDE_WIDTH = 13;

/** Creates a text table whose columns are named after the fields of the `--json` output. */
export function createTable<Column extends string>(...columns: readonly Column[]) {
  const widths = columns.map((name) =>
    Math.max(name === 'side' ? SIDE_WIDTH : MIN_WIDTH, name.length),
  );
  const formatLine = (cells: readonly string[]): string =>
    cells.map((cell, i) => cell.padStart(widths[i] ?? 0)).join('  ');
  return {
    header: formatLine(columns),
    row: (record: Readonly<Record<Column, string | number>>): string =>
      formatLine(columns.map((name) => formatCell(name, record[name]))),
  };
}

/** Times and ratios get two decimal places. An unavailable value (NaN) leaves the cell empty. */
function formatCell(column: string, value: string | number): string {
  if (typeof value === 'string') return value;
  if (Number.isNaN(value)) return '';
  return /ms|ratio|cpu/.test(column) ? value.toFixed(2) : value.toLocaleString('en');
}

/** Formats failure counts, for example "3 BUSY, 1 TIMEOUT". Returns '' if there are none. */
export function formatFailures(failures: Readonly<Record<string, number>>): string {
  return Object.entries(failures)
    .map(([code, count]) => `${count} ${code}`)
    .join(', ');
}
