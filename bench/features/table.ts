import { formatMarkdownTable } from '../markdown.ts';
import { FEATURES, type FeatureName } from './loads.ts';
import { STAGES, type StageName } from './stages.ts';

/** One feature at one size and concurrency. Without a peer, it has no ratio. */
export type Cell = {
  readonly stage: StageName;
  readonly feature: FeatureName;
  readonly bytes: number;
  readonly outstanding: number;
  readonly ops_per_s: number;
  readonly peer?: string;
  readonly ratio?: number;
};

/** Returns a Markdown table with a line for each feature, and a column for each size and concurrency. */
export function formatTable(cells: readonly Cell[]): string {
  const columns = [...new Set(cells.map(nameColumn))];
  const lines = [...Map.groupBy(cells, ({ stage }) => stage)].flatMap(([stage, ofStage]) => [
    [`**${STAGES[stage].title}**`, '', ...columns.map(() => '')],
    ...[...Map.groupBy(ofStage, ({ feature }) => feature)].map(([feature, row]) => [
      FEATURES[feature].title,
      row[0]?.peer ?? '',
      ...columns.map((column) => formatCell(row.find((cell) => nameColumn(cell) === column))),
    ]),
  ]);
  return formatMarkdownTable(['Feature', 'Peer', ...columns], lines);
}

function nameColumn({ bytes, outstanding }: Cell): string {
  return `${bytes < 1000 ? `${bytes} B` : `${bytes / 1000} kB`} × ${outstanding}`;
}

function formatCell(cell: Cell | undefined): string {
  if (cell === undefined) return '';
  const rate = `(${cell.ops_per_s.toLocaleString('en', { maximumSignificantDigits: 3 })})`;
  return cell.ratio === undefined ? rate : `${cell.ratio.toFixed(2)} ${rate}`;
}
