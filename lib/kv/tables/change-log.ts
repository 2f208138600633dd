import { checksum } from '../../util/checksum.ts';
import type { ByteSlice } from '../engine/byte-slice.ts';
import type { Table } from '../engine/store.ts';
import { readU48, u48 } from '../engine/u48.ts';

/** How much of the past is kept. Beyond either limit the oldest goes, some each transaction. */
export type ChangeLogLimits = {
  /** Revs that can be asked for. */
  readonly revs: number;
  /** Bytes of keys and values, all in all. */
  readonly bytes: number;
};

/** A change as it is kept; views of one block. */
export type RetainedChange = {
  readonly rev: number;
  readonly key: Buffer;
  /** Raw msgpack, or null if the key was deleted. */
  readonly value: Buffer | null;
};

/**
 * What was written last, in order. Every rev is one change, so a run of them needs no numbers of
 * its own: a block is one row whose key is its first rev (u48) and whose value is, for each change,
 *
 *     u16 bytes of the key   u32 bytes of the value, or DELETED   key   value
 *
 * One block for many changes instead of one row for each makes the past nearly free to keep.
 */
export class ChangeLog {
  readonly #table: Table;
  readonly #limits: ChangeLogLimits;
  #bytes: number;
  /** First revs of those that are written, the oldest first. */
  #blocks: number[];
  #block = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  #blockSize = 0;
  #blockFirstRev = 0;
  #sum: number;
  /** How much of the block is in `#sum`. */
  #checksummedBytes = 0;

  /** @param bytes what `bytes` was when the table was last written; so with `sum`. */
  constructor(table: Table, limits: ChangeLogLimits, bytes: number, sum = 0) {
    this.#table = table;
    this.#limits = limits;
    this.#bytes = bytes;
    this.#sum = sum;
    this.#blocks = Array.from(table.keys(null, null), firstRev);
  }

  /** Bytes of all blocks. Kept by the caller, in the transaction that changed them. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Checksum of all changes since `sumFrom`, however they were cut into blocks. */
  get sum(): number {
    this.#updateSum();
    return this.#sum;
  }

  /** `sum` goes on from here on, from this. */
  resetSum(sum: number): void {
    this.#checksummedBytes = this.#blockSize;
    this.#sum = sum;
  }

  /** Takes down the next change. It is in memory until `flush` is called, or a block is full. */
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

  /** Writes what was added, and drops what `limits` no longer cover when the store is at `rev`. */
  flush(rev: number): void {
    if (this.#blockSize > 0) this.#writeBlock();
    const horizon = this.#horizon(rev);
    let dropped = 0;
    // a block reaches to where the next one starts
    for (const next of this.#blocks.slice(1, MAX_TRIMMED_BLOCKS + 1)) {
      if (next > horizon && this.#bytes <= this.#limits.bytes) break;
      const block = u48(this.#blocks[dropped] as number);
      this.#bytes -= this.#table.get(block)?.length ?? 0;
      this.#table.remove(block);
      dropped += 1;
    }
    this.#blocks.splice(0, dropped);
  }

  /** The first rev that can still be given, when the store is at `rev`. */
  oldest(rev: number): number {
    const unwritten = this.#blockSize > 0 ? this.#blockFirstRev : rev + 1;
    return Math.max(this.#horizon(rev), this.#blocks[0] ?? unwritten);
  }

  /** The changes from the rev `first` on, which must be one of those kept, of keys with `prefix`. */
  *changesFrom(first: number, prefix: Uint8Array): Iterable<RetainedChange> {
    const start = this.#blocks.findLast((block) => block <= first) ?? 0;
    for (const { key, value } of this.#table.rows(u48(start), null)) {
      yield* decodeBlock(value, firstRev(key), first, prefix);
    }
    const rest = Buffer.from(this.#block.subarray(0, this.#blockSize));
    yield* decodeBlock(rest, this.#blockFirstRev, first, prefix);
  }

  #horizon(rev: number): number {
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
    this.#blocks.push(this.#blockFirstRev);
    this.#blockSize = 0;
  }
}

/** Those of a block, which begins with the rev `rev`, from `first` on. */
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

/** A block is closed when the next change would make it longer; one change always fits. */
const BLOCK_BYTES = 64 * 1024;
const HEADER_BYTES = 6;
const DELETED = 0xffff_ffff;
/** Most blocks dropped in one transaction, so that none is long; far more than one transaction adds. */
const MAX_TRIMMED_BLOCKS = 256;
