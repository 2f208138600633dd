/**
 * Lets one test file run at two lengths. `NAME.long.ts` calls `useLongRuns` and then imports
 * `NAME.test.ts` or `NAME.slow.ts`, whose tests take their counts from `runLength`.
 */
let isLong = false;

export function useLongRuns(): void {
  isLong = true;
}

/** Returns `long` in `npm run check -- long`, and otherwise `short`. */
export function runLength<T>(short: T, long: T): T {
  return isLong ? long : short;
}
