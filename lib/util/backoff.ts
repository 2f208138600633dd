export type BackoffRange = { readonly min: number; readonly max: number };

/** Returns the delay after a number of consecutive failures. It starts at `min`, and doubles. */
export function backoffMs(failures: number, { min, max }: BackoffRange): number {
  return Math.min(max, min * 2 ** (failures - 1));
}
