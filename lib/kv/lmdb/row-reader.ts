import type { Database } from 'lmdb';
import { ByteSlice, copyBytes } from '../engine/byte-slice.ts';
import { createScannedRow } from '../engine/scan.ts';
import type { ScannedRow } from '../engine/store.ts';

/** The size of the buffer in which the lmdb package returns keys. */
const KEY_BUFFER_BYTES = 4096;

/**
 * A second handle of a database, whose cursors fill `row`. An ordinary cursor allocates a buffer for
 * each key and each value, which costs several times as much as finding them.
 */
export class RowReader {
  readonly database: Database<Buffer, Buffer>;
  /** Its value includes the checksum, and is valid until the next read of any database. */
  readonly row: ScannedRow = createScannedRow();
  readonly previousKey = new ByteSlice();
  /** Holds the current key and the previous one, which take turns in its two halves. */
  readonly #keys = Buffer.allocUnsafeSlow(2 * KEY_BUFFER_BYTES);

  constructor(database: Database<Buffer, Buffer>) {
    // These are the properties that the options `keyEncoder` and `encoder` of `openDB` would set.
    this.database = Object.assign(Object.create(database), {
      readKey: (bytes: Uint8Array, start: number, end: number) => this.#onKey(bytes, start, end),
      writeKey: (key: Uint8Array | ByteSlice, target: Uint8Array, at: number) =>
        (key instanceof ByteSlice ? key : new ByteSlice(key)).copy(target, at),
      decoder: { decode: (bytes: Uint8Array, size: number) => this.row.value.set(bytes, 0, size) },
      decoderCopies: true,
    });
  }

  #onKey(bytes: Uint8Array, start: number, end: number): ByteSlice {
    const { key } = this.row;
    this.previousKey.set(this.#keys, key.start, key.end);
    const at = KEY_BUFFER_BYTES - key.start;
    // Only a damaged key can be too long, and its row then fails the checksum.
    const keyEnd = Math.min(end, bytes.length, start + KEY_BUFFER_BYTES);
    return key.set(this.#keys, at, copyBytes(bytes, start, keyEnd, this.#keys, at));
  }
}
