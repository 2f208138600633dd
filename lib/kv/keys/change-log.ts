import type { RevisionGap } from '../../protocol/client/revision-gaps.ts';
import { checksum } from '../../util/checksum.ts';
import type { ByteSlice } from '../engine/byte-slice.ts';
import type { Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48, writeU48BE } from '../engine/u48.ts';
import { type Lifetime, PERMANENT } from './key-table.ts';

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
  /** The lifetime of the key after a put. It is `PERMANENT` if it was not recorded. */
  readonly lifetime: Lifetime;
  /** Whether the change comes from the same log entry as the one that was yielded before it. */
  readonly isSameEntry: boolean;
};

/**
 * The most recent changes, in revision order. Changes are stored in blocks, which is much cheaper
 * than one row each. The key of a block is its first revision (u48). Its revisions are consecutive,
 * so the value is just a sequence of
 *
 *     u16 flags and key length   u32 value length, or DELETED   [u48 lifetime]   key   value
 *
 * The flags are `SAME_ENTRY` and `HAS_LIFETIME`. They are only set from cluster version 4 on,
 * because digests cover these bytes, and a replay must arrive at the digests of the first run.
 */
export class ChangeLog {
  readonly #table: Table;
  readonly #limits: ChangeLogLimits;
  /** The size of all stored blocks. The caller persists it in the transaction that changes them. */
  bytes: number;
  /** The first revision of each stored block, oldest first. */
  #blockFirstRevs: number[];
  /** The current block, which has not been written to the table yet. */
  #block = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  #blockSize = 0;
  #blockFirstRev = 0;
  #sum: number;
  /** How much of the current block is included in `#sum`. */
  #checksummedBytes = 0;
  /** The latest result of `oldest`, which never decreases. */
  #oldestEntryRev = 0;
  /** The revisions that restores have skipped, oldest first. The caller persists them. */
  gaps: readonly RevisionGap[];

  /** `bytes`, `sum` and `gaps` are the values of those properties when the table was last written. */
  constructor(
    table: Table,
    limits: ChangeLogLimits,
    bytes: number,
    sum = 0,
    gaps: readonly RevisionGap[] = [],
  ) {
    this.#table = table;
    this.#limits = limits;
    this.gaps = gaps;
    this.#sum = sum;
    this.#blockFirstRevs = Array.from(table.keys(null, null), (key) => readU48BE(key, 0));
    // A restore may have emptied the table, which leaves the stored size as it was.
    this.bytes = this.#blockFirstRevs.length === 0 ? 0 : bytes;
  }

  addGap(gap: RevisionGap): void {
    if (this.#blockSize > 0) this.#writeBlock();
    this.gaps = [...this.gaps, gap];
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

  /**
   * Appends the next change. It stays in memory until `flush` is called or the block is full.
   * @param isSameEntry Whether the previous change came from the same log entry.
   */
  add(
    rev: number,
    key: ByteSlice,
    value: ByteSlice | null,
    lifetime = PERMANENT,
    isSameEntry = false,
  ): void {
    const flags = (isSameEntry ? SAME_ENTRY : 0) | (lifetime === PERMANENT ? 0 : HAS_LIFETIME);
    const needed = headerBytes(flags) + key.length + (value?.length ?? 0);
    if (this.#blockSize > 0 && this.#blockSize + needed > BLOCK_BYTES) this.#writeBlock();
    if (this.#blockSize === 0) this.#blockFirstRev = rev;
    if (needed > this.#block.length) this.#block = Buffer.allocUnsafeSlow(2 * needed);
    const at = this.#blockSize;
    writeU48BE(this.#block, (flags | key.length) * 2 ** 32 + (value?.length ?? DELETED), at);
    if (lifetime !== PERMANENT) writeU48BE(this.#block, lifetime, at + HEADER_BYTES);
    const valueAt = key.copy(this.#block, at + headerBytes(flags));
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
      if (next > oldestAllowed && this.bytes <= this.#limits.bytes) break;
      const block = u48(this.#blockFirstRevs[dropped] as number);
      this.bytes -= this.#table.peek(block)?.length ?? 0;
      this.#table.remove(block);
      dropped += 1;
    }
    this.#blockFirstRevs.splice(0, dropped);
  }

  /**
   * Returns the oldest revision that can be read when the current revision is `rev`. The remainder
   * of a log entry whose first changes were dropped does not count, so no reader gets half of one.
   */
  oldest(rev: number): number {
    const unwritten = this.#blockSize > 0 ? this.#blockFirstRev : rev + 1;
    const first = Math.max(this.#oldestRevWithinLimit(rev), this.#blockFirstRevs[0] ?? unwritten);
    if (first > this.#oldestEntryRev) this.#oldestEntryRev = this.#findEntryStart(first) ?? rev + 1;
    return this.#oldestEntryRev;
  }

  /** Returns the first revision from `first` on with which a log entry starts, or null. */
  #findEntryStart(first: number): number | null {
    for (const [block, blockFirst] of this.#blocksFrom(first)) {
      for (let at = 0, rev = blockFirst; at < block.length; at = changeEnd(block, at), rev++) {
        if (rev >= first && (block.readUInt16BE(at) & SAME_ENTRY) === 0) return rev;
      }
    }
    return null;
  }

  /**
   * Yields the next changes that match a scan, and advances it. Its next revision must be retained.
   *
   * @param maxBytes The scan stops after the block with which it has read this much, once it has advanced.
   */
  *continueScan(scan: ChangeScan, maxBytes: number): Iterable<RetainedChange> {
    const first = scan.next;
    let bytes = 0;
    for (const [block, blockFirst] of this.#blocksFrom(first)) {
      yield* decodeBlock(block, blockFirst, scan);
      bytes += block.length;
      if (bytes >= maxBytes && scan.next > first) return;
    }
  }

  /** Whether revision `rev` is in one of the last few blocks, so that a scan from there is short. */
  isRecent(rev: number): boolean {
    return rev >= (this.#blockFirstRevs.at(-RECENT_BLOCKS) ?? 0);
  }

  /** Yields the last stored block that starts at or before revision `first`, and all later ones. */
  *#blocksFrom(first: number): Iterable<readonly [block: Buffer, firstRev: number]> {
    const start = this.#blockFirstRevs.findLast((block) => block <= first) ?? 0;
    for (const { key, value } of this.#table.rows(u48(start), null))
      yield [value, readU48BE(key, 0)];
    yield [Buffer.from(this.#block.subarray(0, this.#blockSize)), this.#blockFirstRev];
  }

  #oldestRevWithinLimit(rev: number): number {
    // Skipped revisions have no changes, so they do not count toward the limit.
    const since = this.gaps.reduceRight(
      (since, [from, to]) => (since < to ? since - (to - from) : since),
      rev - this.#limits.revs,
    );
    return Math.max(since, 0) + 1;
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
    this.bytes += this.#blockSize;
    this.#blockFirstRevs.push(this.#blockFirstRev);
    this.#blockSize = 0;
  }
}

export type ChangeScan = {
  /** The first revision that has not been scanned. */
  next: number;
  readonly prefix: Uint8Array;
  /** Selects among the keys that have the prefix. Null selects all. */
  readonly filter: ((key: string) => boolean) | null;
  /** Whether no log entry has started since the last change that was yielded. */
  isSameEntry: boolean;
};

/** Yields the changes in a block that match the scan's prefix, from its next revision on. */
function* decodeBlock(
  block: Buffer,
  blockFirst: number,
  scan: ChangeScan,
): Iterable<RetainedChange> {
  for (let at = 0, rev = blockFirst; at < block.length; at = changeEnd(block, at), rev++) {
    if (rev < scan.next) continue;
    scan.next = rev + 1;
    const flags = block.readUInt16BE(at);
    const keyAt = at + headerBytes(flags);
    const keyEnd = keyAt + (flags & KEY_LENGTH_MASK);
    if ((flags & SAME_ENTRY) === 0) scan.isSameEntry = false;
    if (!startsWith(block, keyAt, keyEnd, scan.prefix)) continue;
    if (scan.filter?.(block.toString('utf8', keyAt, keyEnd)) === false) continue;
    const bytes = block.readUInt32BE(at + 2);
    yield {
      rev,
      key: block.subarray(keyAt, keyEnd),
      value: bytes === DELETED ? null : block.subarray(keyEnd, keyEnd + bytes),
      lifetime: flags & HAS_LIFETIME ? readU48BE(block, at + HEADER_BYTES) : PERMANENT,
      isSameEntry: scan.isSameEntry,
    };
    scan.isSameEntry = true;
  }
}

/** Returns the offset after the change that starts at `at`. */
function changeEnd(block: Buffer, at: number): number {
  const flags = block.readUInt16BE(at);
  const bytes = block.readUInt32BE(at + 2);
  return at + headerBytes(flags) + (flags & KEY_LENGTH_MASK) + (bytes === DELETED ? 0 : bytes);
}

function headerBytes(flags: number): number {
  return flags & HAS_LIFETIME ? HEADER_BYTES + U48_BYTES : HEADER_BYTES;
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
const RECENT_BLOCKS = 4;
const HEADER_BYTES = 6;
const SAME_ENTRY = 0x8000;
const HAS_LIFETIME = 0x4000;
const KEY_LENGTH_MASK = 0x3fff;
const DELETED = 0xffff_ffff;
/**
 * Limits the blocks dropped per transaction, to keep it short. This is far more than one
 * transaction adds.
 */
const MAX_TRIMMED_BLOCKS = 256;
