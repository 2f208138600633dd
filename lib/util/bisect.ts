/**
 * Returns the first integer from `low` for which `isBefore` is false, or `high` if none below it is.
 * `isBefore` must stay false from there on.
 */
export function bisect(low: number, high: number, isBefore: (position: number) => boolean): number {
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
