/** Returns the smallest number of nodes that is a majority of `count` nodes. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}
