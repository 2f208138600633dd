import type { KvState, LiveKey } from './state.ts';
import { readMetadata } from './tables/keys.ts';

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

/**
 * The most keys that the ranges of one write may cover, when it deletes or counts them. It is
 * limited because every node does that work in one step. Replicas must agree on it, so changing it
 * requires a new cluster version.
 */
export const RANGE_KEYS_MAX = 10_000;

/**
 * The approximate limit on key and value bytes in one reply. The item that reaches the limit is the
 * last, and the client continues after its key or rev.
 */
export const MAX_REPLY_BYTES = 1 << 20;

/** Returns the keys in a range in byte order, or null if there are more than `max`. */
export function listKeys(state: KvState, range: KeyRange, max: number): readonly LiveKey[] | null {
  const keys: LiveKey[] = [];
  const isComplete = state.values.scan(toBounds(range), ({ key, value }) => {
    const { lifetime } = readMetadata(value.bytes, value.start);
    return keys.push({ key: key.toBuffer(), lifetime }) <= max;
  });
  return isComplete ? keys : null;
}

export function isInBounds(key: Uint8Array, [from, to]: ReturnType<typeof toBounds>): boolean {
  return (from === null || from.compare(key) <= 0) && (to === null || to.compare(key) > 0);
}
