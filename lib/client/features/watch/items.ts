import type { Change } from '../../common/operations.ts';

/**
 * Marks the beginning or end of a reread, which happens when the next changes have been compacted.
 * Between the two markers, the watch delivers every key as of `rev`. A key that does not appear was
 * either deleted, or written after `rev`, in which case its change follows.
 */
export type Reread = {
  readonly reread: 'begin' | 'end';
  readonly rev: number;
  /** The smallest `since` for which changes were still available. */
  readonly oldest: number;
};

/** Signals that a watch with `initial: true` has delivered every key as of `rev`. */
export type Ready = { readonly ready: true; readonly rev: number };

/** An item delivered by a watch without `initial: true`. */
export type WatchItem<Value = unknown> = Change<Value> | Reread;

export type AnyItem<Value = unknown> = WatchItem<Value> | Ready;

/** The estimated memory overhead of one object. */
const OBJECT_BYTES = 64;

/** Estimates the memory that a buffered change takes. */
export function estimateChangeBytes(change: {
  readonly key: string;
  readonly value?: unknown;
}): number {
  return OBJECT_BYTES + change.key.length + estimateBytes(change.value);
}

function estimateBytes(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 8;
  if (value instanceof Uint8Array) return OBJECT_BYTES + value.length;
  if (Array.isArray(value))
    return value.reduce((sum, item) => sum + estimateBytes(item), OBJECT_BYTES);
  const fields = value instanceof Map ? [...value] : Object.entries(value);
  return fields.reduce(
    (sum, [name, item]) => sum + estimateBytes(name) + estimateBytes(item),
    OBJECT_BYTES,
  );
}
