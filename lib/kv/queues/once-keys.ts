import { readU48BE, U48_BYTES, u48s } from '../engine/u48.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The time for which a deduplication key is remembered. */
export const ONCE_WINDOW_MS = 24 * 60 * 60 * 1000;

/** The consecutive IDs that a publish created. */
export type IdRange = { readonly first: number; readonly count: number };

const PRESENT = Buffer.from([1]);

/**
 * The deduplication keys of publishes (`once`):
 *
 *     once          u48 queue ID    key                ─►  u48 first ID    u48 count
 *     onceExpiry    u48 log time    u48 queue ID    key
 *
 * The keys of a deleted queue can no longer be found, and expire like the others.
 */
export class OnceKeys {
  readonly #table: SummedTable;
  readonly #counters: { onceBytes: number };
  /** The earliest log time at which a key expires, or null if there is none. */
  next: number | null = null;

  constructor(table: SummedTable, counters: { onceBytes: number }) {
    this.#table = table;
    this.#counters = counters;
    this.#findNext(rowKey('onceExpiry', []));
  }

  find(queueId: number, key: Uint8Array): IdRange | null {
    const row = this.#table.get(rowKey('once', [queueId], key));
    return row && { first: readU48BE(row, 0), count: readU48BE(row, U48_BYTES) };
  }

  add(queueId: number, key: Uint8Array, { first, count }: IdRange, expiresAt: number): void {
    this.#table.put(rowKey('once', [queueId], key), u48s([first, count]));
    this.#table.put(rowKey('onceExpiry', [expiresAt, queueId], key), PRESENT);
    this.#counters.onceBytes += key.length;
    // Log time never goes back, so a new key never expires before an older one.
    this.next ??= expiresAt;
  }

  /** Forgets up to `limit` keys that have expired. */
  expire(now: number, limit: number): void {
    if (this.next === null || this.next > now) return;
    const from = rowKey('onceExpiry', [this.next]);
    const expired = this.#table.firstRows([from, rowKey('onceExpiry', [now + 1])], limit);
    for (const { key: expiryKey } of expired) {
      const key = expiryKey.subarray(fieldOffset(2));
      this.#table.remove(expiryKey);
      this.#table.remove(rowKey('once', [readU48BE(expiryKey, fieldOffset(1))], key));
      this.#counters.onceBytes -= key.length;
    }
    this.#findNext(expired.at(-1)?.key ?? from);
  }

  #findNext(from: Buffer): void {
    const [row] = this.#table.firstRows([from, rowRange('onceExpiry')[1]], 1);
    this.next = row ? readU48BE(row.key, fieldOffset(0)) : null;
  }
}
