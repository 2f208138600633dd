import type { DriverReport } from './run-driver.ts';

/** Rounds to three decimal places. */
export function round3(value: number): number {
  return Math.round(value * 1000) / 1000;
}

/** Returns the median, or NaN for an empty list. */
export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? Number.NaN;
  return Number.isInteger(middle) ? ((sorted[middle - 1] ?? Number.NaN) + upper) / 2 : upper;
}

/** Returns the lower and upper quartiles, rounded outwards so that the range includes the median. */
export function quartiles(numbers: readonly number[]): readonly number[] {
  const sorted = numbers.toSorted((a, b) => a - b);
  const excluded = Math.floor((sorted.length - 1) / 4);
  return [excluded, -1 - excluded].map((index) => sorted.at(index) ?? Number.NaN);
}

export function operationsPerSecond({ operations, elapsedMs }: DriverReport): number {
  return Math.round((operations / elapsedMs) * 1000);
}
