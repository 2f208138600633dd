/**
 * The checksums of what this node's handlers did since its last snapshots. New code replays the log
 * after a crash, and without them it could silently change results that were acknowledged.
 *
 * A file is a sequence of little-endian records, in the order of their keys:
 *
 *     f64 key   u32 checksum   u32 CRC-32 of both
 *
 * The key is twice the log index for the results of that entry, and one more for the state after it.
 * Files are not synced, and may be deleted. A lost record only leaves its entry unchecked.
 */
import { closeSync, ftruncateSync, openSync, renameSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Index } from '../raft/types.ts';
import { checksumRange } from '../util/checksum.ts';

/** The number is the format, which includes the way in which the checksums are computed. */
export const CHECKSUMS_FILE = 'checksums-1';
const RECORD_BYTES = 16;
const CHECKED_BYTES = 12;
const BUFFER_BYTES = 1024 * RECORD_BYTES;
const NO_RECORDS = Buffer.alloc(0);

type Options = {
  readonly directory: string;
  /** The last index in the log. */
  readonly logLast: Index;
  /** Called if a file cannot be written. Recording resumes after the next snapshot. */
  readonly onError: (error: unknown) => void;
};

export class ReplayCheck {
  readonly #path: string;
  readonly #onError: Options['onError'];
  readonly #unwritten = Buffer.alloc(BUFFER_BYTES);
  /** The last entry whose state was recorded before the start, or 0. */
  readonly lastStateIndex: Index = 0;
  #unwrittenBytes = 0;
  /** The records that the replay has yet to reach start at `#offset`. */
  #records: Buffer;
  #offset = 0;
  #lastKey = 0;
  #file: number | null = null;
  /** The size of the part of the file that was written before the start. */
  #olderBytes = 0;

  static async open(options: Options): Promise<ReplayCheck> {
    const path = join(options.directory, CHECKSUMS_FILE);
    const read = async (file: string): Promise<Buffer> =>
      validRecords(await readFile(file).catch(() => NO_RECORDS), options.logLast);
    const [previous, current] = await Promise.all([read(`${path}.old`), read(path)]);
    const check = new ReplayCheck(path, Buffer.concat([previous, current]), options.onError);
    check.#openFile(current.length);
    return check;
  }

  private constructor(path: string, records: Buffer, onError: Options['onError']) {
    this.#path = path;
    this.#records = records;
    this.#onError = onError;
    for (let offset = 0; offset < records.length; offset += RECORD_BYTES) {
      this.#lastKey = records.readDoubleLE(offset);
      if (this.#lastKey % 2 === 1) this.lastStateIndex = (this.#lastKey - 1) / 2;
    }
  }

  /** Returns true if entries after `applied` were applied before the start. */
  isReplaying(applied: Index): boolean {
    return this.#lastKey >= 2 * (applied + 1);
  }

  /**
   * Records the results of an entry, or returns false if they differ from the recorded ones.
   *
   * @param sum 0 if the entry ran no handler.
   */
  checkResults(index: Index, sum: number): boolean {
    return this.#check(2 * index, sum);
  }

  /** Like `checkResults`, for the state after the entry. */
  checkState(index: Index, sum: number): boolean {
    return this.#check(2 * index + 1, sum);
  }

  /** Writes the new records, so that they survive the process. */
  flush(): void {
    const length = this.#unwrittenBytes;
    this.#unwrittenBytes = 0;
    if (length === 0 || this.#file === null) return;
    try {
      const written = writeSync(this.#file, this.#unwritten, 0, length);
      if (written < length) throw new Error(`wrote only ${written} of ${length} bytes`);
    } catch (error) {
      this.close();
      this.#onError(error);
    }
  }

  /** Starts a new file for a snapshot. The current one is kept, because the snapshot may fail. */
  rotate(applied: Index): void {
    if (this.isReplaying(applied)) return;
    const wasOpen = this.#file !== null;
    this.close();
    try {
      renameSync(this.#path, `${this.#path}.old`);
    } catch (error) {
      if (wasOpen) this.#onError(error);
    }
    this.#openFile(0);
  }

  /** Removes the records since the start, or since the last snapshot, and writes no further ones. */
  discardNewRecords(): void {
    this.close();
    this.#openFile(this.#olderBytes);
    this.close();
  }

  close(): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }

  #openFile(length: number): void {
    this.#olderBytes = length;
    try {
      this.#file = openSync(this.#path, 'a', 0o600);
      ftruncateSync(this.#file, length);
    } catch (error) {
      this.close();
      this.#onError(error);
    }
  }

  #check(key: number, sum: number): boolean {
    if (key > this.#lastKey) {
      this.#records = NO_RECORDS;
      if (sum !== 0) this.#append(key, sum);
      return true;
    }
    const records = this.#records;
    for (; this.#offset < records.length; this.#offset += RECORD_BYTES) {
      const recordKey = records.readDoubleLE(this.#offset);
      if (recordKey >= key)
        return recordKey > key || records.readUInt32LE(this.#offset + 8) === sum;
    }
    return true;
  }

  #append(key: number, sum: number): void {
    if (this.#unwrittenBytes === BUFFER_BYTES) this.flush();
    const [buffer, offset] = [this.#unwritten, this.#unwrittenBytes];
    buffer.writeDoubleLE(key, offset);
    buffer.writeUInt32LE(sum, offset + 8);
    const crcAt = offset + CHECKED_BYTES;
    buffer.writeUInt32LE(checksumRange(buffer, offset, crcAt), crcAt);
    this.#unwrittenBytes += RECORD_BYTES;
    this.#lastKey = key;
  }
}

/** Cuts a file at the first record that is damaged, or describes an entry that the log lacks. */
function validRecords(bytes: Buffer, logLast: Index): Buffer {
  let end = 0;
  for (; end + RECORD_BYTES <= bytes.length; end += RECORD_BYTES) {
    const crcAt = end + CHECKED_BYTES;
    const isIntact = checksumRange(bytes, end, crcAt) === bytes.readUInt32LE(crcAt);
    if (!isIntact || bytes.readDoubleLE(end) >= 2 * (logLast + 1)) break;
  }
  return bytes.subarray(0, end);
}
