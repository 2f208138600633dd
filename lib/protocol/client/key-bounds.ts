/**
 * The keys from `from` (inclusive) to `to` (exclusive) that start with `prefix`. Null means
 * unbounded.
 */
export type KeyRange = {
  readonly from: string | null;
  readonly to: string | null;
  readonly prefix: string | null;
};

/**
 * Converts a range to byte bounds. The result may be empty, with the upper bound below the lower.
 */
export function toBounds({ from, to, prefix }: KeyRange): [Buffer | null, Buffer | null] {
  const first = Buffer.from(prefix ?? '');
  const prefixEnd = Buffer.from(first);
  // UTF-8 never contains 0xff, so incrementing the last byte cannot overflow.
  if (first.length > 0)
    prefixEnd.writeUInt8(prefixEnd.readUInt8(first.length - 1) + 1, first.length - 1);
  const sortedBounds = (bound: string | null, prefixBound: Buffer): Buffer[] => {
    const bounds = bound === null ? [] : [Buffer.from(bound)];
    return (first.length > 0 ? [...bounds, prefixBound] : bounds).sort(Buffer.compare);
  };
  return [sortedBounds(from, first).at(-1) ?? null, sortedBounds(to, prefixEnd)[0] ?? null];
}
