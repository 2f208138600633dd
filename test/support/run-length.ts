/**
 * Lets one test file serve both test commands. `NAME.long.ts` calls `useLongRuns` and then imports
 * `NAME.test.ts`, whose tests take their counts from `runLength`.
 */
let isLong = false;

export function useLongRuns(): void {
  isLong = true;
}

/** Returns `short` in `npm test`, and `long` in `npm run test:long`. */
export function runLength<T>(short: T, long: T): T {
  return isLong ? long : short;
}
