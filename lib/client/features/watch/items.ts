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
