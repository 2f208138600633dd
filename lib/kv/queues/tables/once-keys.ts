import { PRESENT } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import type { QueueCatalog } from './catalog.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The time for which a deduplication key is remembered by default. */
export const ONCE_WINDOW_MS = 24 * 60 * 60 * 1000;

/** The consecutive IDs that a publish created. */
export type IdRange = { readonly first: number; readonly count: number };

/** The publish that has used a key. `checksum` is that of its values, if it was recorded. */
export type OnceRecord = IdRange & { readonly checksum: number | null };

const EXPIRY_AT = 2 * U48_BYTES;
const CHECKSUM_AT = 3 * U48_BYTES;

/**
 * The deduplication keys of publishes (`once`):
 *
 *     once          u48 queue ID    key                ─►  u48 first ID    u48 count    [u48 log time    [u48 checksum]]
 *     onceExpiry    u48 log time    u48 queue ID    key
 *
 * Since cluster version 6, the first row has the log time of the second, so that deleting a queue can
 * remove both. An older key of a deleted queue can no longer be found, and expires like the others.
 * Since version 11, it also has the checksum, which distinguishes a retry from another use of the key.
 */
export class OnceKeys {
  readonly #table: SummedTable;
  readonly #catalog: QueueCatalog;
  /** The earliest log time at which a key expires, or null if there is none. */
  next: number | null = null;

  /** @param next The value of `next`, if it is known. */
  constructor(table: SummedTable, catalog: QueueCatalog, next?: number | null) {
    this.#table = table;
    this.#catalog = catalog;
    if (next === undefined) this.#findNext(rowKey('onceExpiry', []));
    else this.next = next;
  }

  find(queueId: number, key: Uint8Array): OnceRecord | null {
    const row = this.#table.get(rowKey('once', [queueId], key));
    if (row === null) return null;
    const checksum = row.length > CHECKSUM_AT ? readU48BE(row, CHECKSUM_AT) : null;
    return { first: readU48BE(row, 0), count: readU48BE(row, U48_BYTES), checksum };
  }

  /** @param isRemovable Whether cluster version 6 is enabled. */
  add(
    queueId: number,
    key: Uint8Array,
    { first, count, checksum }: OnceRecord,
    expiresAt: number,
    isRemovable: boolean,
  ): void {
    const fields = isRemovable ? [first, count, expiresAt] : [first, count];
    if (checksum !== null) fields.push(checksum);
    this.#table.put(rowKey('once', [queueId], key), u48s(fields));
    this.#table.put(rowKey('onceExpiry', [expiresAt, queueId], key), PRESENT);
    this.#addBytes(queueId, key.length);
    this.next = Math.min(this.next ?? expiresAt, expiresAt);
  }

  /** Forgets up to `limit` keys that have expired. */
  expire(now: number, limit: number): void {
    if (this.next === null || this.next > now) return;
    const from = rowKey('onceExpiry', [this.next]);
    const expired = this.#table.firstRows([from, rowKey('onceExpiry', [now + 1])], limit);
    for (const { key: expiryKey } of expired) {
      const queueId = readU48BE(expiryKey, fieldOffset(1));
      const key = expiryKey.subarray(fieldOffset(2));
      this.#table.remove(expiryKey);
      this.#table.remove(rowKey('once', [queueId], key));
      this.#addBytes(queueId, -key.length);
    }
    this.#findNext(expired.at(-1)?.key ?? from);
  }

  /** Removes up to `limit` keys of a deleted queue, and returns their number. */
  removeOfQueue(queueId: number, limit: number): number {
    const rows = this.#table.firstRows(rowRange('once', queueId), limit);
    for (const { key: onceKey, value } of rows) {
      this.#table.remove(onceKey);
      if (value.length === EXPIRY_AT) continue;
      const key = onceKey.subarray(fieldOffset(1));
      this.#table.remove(rowKey('onceExpiry', [readU48BE(value, EXPIRY_AT), queueId], key));
      this.#addBytes(queueId, -key.length);
    }
    if (rows.length > 0) this.#findNext(rowKey('onceExpiry', [this.next ?? 0]));
    return rows.length;
  }

  #addBytes(queueId: number, bytes: number): void {
    const catalog = this.#catalog;
    catalog.counters.onceBytes += bytes;
    catalog.addBytes(catalog.findById(queueId), 'onceBytes', bytes);
  }

  #findNext(from: Buffer): void {
    const [row] = this.#table.firstRows([from, rowRange('onceExpiry')[1]], 1);
    this.next = row ? readU48BE(row.key, fieldOffset(0)) : null;
  }
}
