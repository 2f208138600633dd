import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import { readMetadata } from './key-table.ts';
import type { KvState, LiveKey } from './state.ts';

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
