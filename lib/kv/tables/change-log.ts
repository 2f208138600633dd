import { checksum } from '../../util/checksum.ts';
import type { ByteSlice } from '../engine/byte-slice.ts';
import type { Table } from '../engine/store.ts';
import { readU48, u48 } from '../engine/u48.ts';

/** Retention limits. Beyond either one, each transaction drops some of the oldest changes. */
export type ChangeLogLimits = {
  /** The number of revisions that clients can read. */
  readonly revs: number;
  /** The total size of the retained keys and values. */
  readonly bytes: number;
};

/** A stored change. The buffers are views of its block. */
export type RetainedChange = {
  readonly rev: number;
  readonly key: Buffer;
  /** Raw MessagePack, or null if the key was deleted. */
  readonly value: Buffer | null;
};

/**
 * The most recent changes, in revision order. Changes are stored in blocks, which is much cheaper
 * than one row each. The key of a block is its first revision (u48). Revisions are consecutive, so
 * the value is just a sequence of
 *
 *     u16 key length   u32 value length, or DELETED   key   value
 */
export class ChangeLog {
  readonly #table: Table;
  readonly #limits: ChangeLogLimits;
  #bytes: number;
  /** The first revision of each stored block, oldest first. */
  #blockFirstRevs: number[];
  /** The current block, which has not been written to the table yet. */
  #block = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  #blockSize = 0;
  #blockFirstRev = 0;
  #sum: number;
  /** How much of the current block is included in `#sum`. */
  #checksummedBytes = 0;

  /** `bytes` and `sum` are the values of those getters when the table was last written. */
  constructor(table: Table, limits: ChangeLogLimits, bytes: number, sum = 0) {
    this.#table = table;
    this.#limits = limits;
    this.#bytes = bytes;
    this.#sum = sum;
    this.#blockFirstRevs = Array.from(table.keys(null, null), firstRev);
  }

  /** The size of all stored blocks. The caller persists it in the transaction that changes them. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The checksum of all changes since `resetSum`. It does not depend on block boundaries. */
  get sum(): number {
    this.#updateSum();
    return this.#sum;
  }

  /** Continues the checksum from `sum`, ignoring earlier changes. */
  resetSum(sum: number): void {
    this.#checksummedBytes = this.#blockSize;
    this.#sum = sum;
  }

  /** Appends the next change. It stays in memory until `flush` is called or the block is full. */
  add(rev: number, key: ByteSlice, value: ByteSlice | null): void {
    const needed = HEADER_BYTES + key.length + (value?.length ?? 0);
    if (this.#blockSize > 0 && this.#blockSize + needed > BLOCK_BYTES) this.#writeBlock();
    if (this.#blockSize === 0) this.#blockFirstRev = rev;
    if (needed > this.#block.length) this.#block = Buffer.allocUnsafeSlow(2 * needed);
    const at = this.#blockSize;
    this.#block.writeUInt16BE(key.length, at);
    this.#block.writeUInt32BE(value === null ? DELETED : value.length, at + 2);
    const valueAt = key.copy(this.#block, at + HEADER_BYTES);
    value?.copy(this.#block, valueAt);
    this.#blockSize = at + needed;
  }

  /** Writes the pending changes, and drops blocks that exceed the limits at revision `rev`. */
  flush(rev: number): void {
    if (this.#blockSize > 0) this.#writeBlock();
    const oldestAllowed = this.#oldestRevWithinLimit(rev);
    let dropped = 0;
    // A block ends where the next one starts.
    for (const next of this.#blockFirstRevs.slice(1, MAX_TRIMMED_BLOCKS + 1)) {
      if (next > oldestAllowed && this.#bytes <= this.#limits.bytes) break;
      const block = u48(this.#blockFirstRevs[dropped] as number);
      this.#bytes -= this.#table.get(block)?.length ?? 0;
      this.#table.remove(block);
      dropped += 1;
    }
    this.#blockFirstRevs.splice(0, dropped);
  }

  /** Returns the oldest revision that can be read when the current revision is `rev`. */
  oldest(rev: number): number {
    const unwritten = this.#blockSize > 0 ? this.#blockFirstRev : rev + 1;
    return Math.max(this.#oldestRevWithinLimit(rev), this.#blockFirstRevs[0] ?? unwritten);
  }

  /**
   * Yields the changes to keys with `prefix`, starting at revision `first`, which must be retained.
   */
  *changesFrom(first: number, prefix: Uint8Array): Iterable<RetainedChange> {
    const start = this.#blockFirstRevs.findLast((block) => block <= first) ?? 0;
    for (const { key, value } of this.#table.rows(u48(start), null)) {
      yield* decodeBlock(value, firstRev(key), first, prefix);
    }
    const rest = Buffer.from(this.#block.subarray(0, this.#blockSize));
    yield* decodeBlock(rest, this.#blockFirstRev, first, prefix);
  }

  #oldestRevWithinLimit(rev: number): number {
    return Math.max(rev - this.#limits.revs, 0) + 1;
  }

  #updateSum(): void {
    if (this.#checksummedBytes === this.#blockSize) return;
    this.#sum = checksum(this.#block.subarray(this.#checksummedBytes, this.#blockSize), this.#sum);
    this.#checksummedBytes = this.#blockSize;
  }

  #writeBlock(): void {
    this.#updateSum();
    this.#checksummedBytes = 0;
    this.#table.put(u48(this.#blockFirstRev), this.#block.subarray(0, this.#blockSize));
    this.#bytes += this.#blockSize;
    this.#blockFirstRevs.push(this.#blockFirstRev);
    this.#blockSize = 0;
  }
}

/** Yields the changes in a block that match `prefix`, starting at revision `first`. */
function* decodeBlock(
  block: Buffer,
  blockFirst: number,
  first: number,
  prefix: Uint8Array,
): Iterable<RetainedChange> {
  let rev = blockFirst;
  for (let at = 0; at < block.length; rev++) {
    const keyAt = at + HEADER_BYTES;
    const keyEnd = keyAt + block.readUInt16BE(at);
    const bytes = block.readUInt32BE(at + 2);
    at = keyEnd + (bytes === DELETED ? 0 : bytes);
    if (rev < first || !startsWith(block, keyAt, keyEnd, prefix)) continue;
    const value = bytes === DELETED ? null : block.subarray(keyEnd, at);
    yield { rev, key: block.subarray(keyAt, keyEnd), value };
  }
}

function firstRev(block: Buffer): number {
  return readU48(block, 0);
}

function startsWith(block: Buffer, keyAt: number, keyEnd: number, prefix: Uint8Array): boolean {
  if (keyEnd - keyAt < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (block[keyAt + i] !== prefix[i]) return false;
  return true;
}

/**
 * A block is written when the next change would exceed this size. A larger change gets its own
 * block.
 */
const BLOCK_BYTES = 64 * 1024;
const HEADER_BYTES = 6;
const DELETED = 0xffff_ffff;
/**
 * Limits the blocks dropped per transaction, to keep it short. This is far more than one
 * transaction adds.
 */
const MAX_TRIMMED_BLOCKS = 256;
