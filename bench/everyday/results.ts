import { median } from '../../lib/cli/bench/stats.ts';

export type Figures = Readonly<Record<string, number>>;

/** The result of one system in one row. A figure that could not be measured is NaN. */
export type Result = {
  readonly row: string;
  readonly system: string;
  /** Names the node, in a row that has a result for each. */
  readonly node?: string;
  readonly figures: Figures;
  /** The CPU time of the first system divided by this one's, as the median of the rounds. */
  readonly ratio?: number;
  /** The lowest and the highest of those ratios. */
  readonly range?: readonly number[];
};

/** Returns the mean of each figure. Unlike a median, it includes rare work such as a snapshot. */
export function computeMeans(samples: readonly Figures[]): Figures {
  const computeMean = (name: string): number =>
    samples.reduce((total, sample) => total + Number(sample[name]), 0) / samples.length;
  return Object.fromEntries(Object.keys(samples[0] ?? {}).map((name) => [name, computeMean(name)]));
}

/** Divides a figure of `first` by that of `own` within each round. */
export function computeRatio(
  first: readonly Figures[],
  own: readonly Figures[],
  name: string,
): Pick<Result, 'ratio' | 'range'> {
  const ratios = own.map((sample, round) => Number(first[round]?.[name]) / Number(sample[name]));
  return { ratio: median(ratios), range: [Math.min(...ratios), Math.max(...ratios)] };
}
