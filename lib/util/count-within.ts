/**
 * Returns the length of the longest prefix of `values` whose total weight is at most `weightMax`.
 * The prefix always includes the first value, even if that value alone exceeds the limit.
 */
export function countWithin<T>(
  values: readonly T[],
  weightOf: (value: T) => number,
  weightMax: number,
): number {
  let weight = 0;
  for (let i = 0; i < values.length; i += 1) {
    weight += weightOf(values[i] as T);
    if (weight > weightMax && i > 0) return i;
  }
  return values.length;
}
