import type { Inlined } from '../../util/inlined.ts';
import { numberAt } from '../msgpack/walk.ts';

/** The result of a fast-path get: the msgpack value and its metadata. Instances are reused. */
export class FastGetResult {
  /** A buffer whose bytes from `valueStart` to the end are the value. */
  bytes: Buffer = EMPTY;
  valueStart = 0;
  rev = 0;
  created = 0;
  version = 0;
  /** The ID of the key's lease, or 0. */
  lease = 0;
}

/** The fields of `FastGetResult`, for public types, which must not refer to the class. */
export type FastGetFields = Inlined<
  { bytes: Buffer } & Record<'valueStart' | 'rev' | 'created' | 'version' | 'lease', number>
>;

const EMPTY = Buffer.alloc(0);

/**
 * Replies are written to chunks of this size. A larger chunk is allocated if replies need more
 * space.
 */
const CHUNK_BYTES = 32 * 1024;
/** The maximum size of a fast-path reply, excluding the value. */
export const REPLY_BYTES_MAX = 112;

// The constant parts of the encoded replies. Those named `…_START` begin with the map header.
const SHORT_REPLY_START = latin1('\x84\xa2id');
const CACHED_REPLY_START = latin1('\x83');
const OK_AND_REV = latin1('\xa2ok\xc3\xa3rev');
const INDEX = latin1('\xa5index');
const FOUND_REPLY_START = latin1('\x88\xa2id');
const LEASED_REPLY_START = latin1('\x89\xa2id');
const FOUND_AND_VALUE = latin1('\xa2ok\xc3\xa5found\xc3\xa5value');
const REV = latin1('\xa3rev');
const CREATED = latin1('\xa7created');
const VERSION = latin1('\xa7version');
const LEASE = latin1('\xa5lease');
const AT = latin1('\xa2at');
const NOT_FOUND_AND_AT = latin1('\xa2ok\xc3\xa5found\xc2\xa2at');

function latin1(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}

/** Writes replies to fast-path requests. It produces the same bytes as `encodeReply`, faster. */
export class FastReplyWriter {
  #chunk = EMPTY;
  #start = 0;
  #end = 0;

  /** Appends the reply to a put that created revision `rev` at log index `index`. */
  writePut(id: number, rev: number, index: number): void {
    const chunk = this.#reserve(0);
    const at = writeUint(chunk, writeBytes(chunk, this.#end, SHORT_REPLY_START), id);
    this.#end = writePutFields(chunk, at, rev, index);
  }

  /** Appends the reply to a get. `storeRev` is the revision of the database that was read. */
  writeFound(
    id: number,
    { bytes, valueStart, rev, created, version, lease }: FastGetResult,
    storeRev: number,
  ): void {
    const chunk = this.#reserve(bytes.length - valueStart);
    const start = lease === 0 ? FOUND_REPLY_START : LEASED_REPLY_START;
    let at = writeUint(chunk, writeBytes(chunk, this.#end, start), id);
    at = writeBytes(chunk, at, FOUND_AND_VALUE);
    at += bytes.copy(chunk, at, valueStart);
    at = writeUint(chunk, writeBytes(chunk, at, REV), rev);
    at = writeUint(chunk, writeBytes(chunk, at, CREATED), created);
    at = writeUint(chunk, writeBytes(chunk, at, VERSION), version);
    if (lease !== 0) at = writeUint(chunk, writeBytes(chunk, at, LEASE), lease);
    this.#end = writeUint(chunk, writeBytes(chunk, at, AT), storeRev);
  }

  writeNotFound(id: number, storeRev: number): void {
    const chunk = this.#reserve(0);
    const at = writeUint(chunk, writeBytes(chunk, this.#end, SHORT_REPLY_START), id);
    this.#end = writeUint(chunk, writeBytes(chunk, at, NOT_FOUND_AND_AT), storeRev);
  }

  /** The number of bytes written since the last `flush`. */
  get size(): number {
    return this.#end - this.#start;
  }

  /** Returns the replies written since the last call. Their bytes are never overwritten. */
  flush(): Buffer {
    const replies = this.#chunk.subarray(this.#start, this.#end);
    this.#start = this.#end;
    // Small replies must not retain the memory of a large one.
    if (this.#chunk.length > 4 * CHUNK_BYTES) {
      this.#chunk = EMPTY;
      this.#start = this.#end = 0;
    }
    return replies;
  }

  /**
   * Returns a chunk with space for a reply whose value has `valueBytes`. If the current chunk is
   * too small, the unflushed replies move to a new one.
   */
  #reserve(valueBytes: number): Buffer {
    const bytes = REPLY_BYTES_MAX + valueBytes;
    if (this.#end + bytes <= this.#chunk.length) return this.#chunk;
    const unflushedBytes = this.size;
    const newChunk = Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, (unflushedBytes + bytes) * 2));
    this.#chunk.copy(newChunk, 0, this.#start, this.#end);
    this.#chunk = newChunk;
    this.#start = 0;
    this.#end = unflushedBytes;
    return newChunk;
  }
}

function writePutFields(chunk: Buffer, at: number, rev: number, index: number): number {
  const revEnd = writeUint(chunk, writeBytes(chunk, at, OK_AND_REV), rev);
  return writeUint(chunk, writeBytes(chunk, revEnd, INDEX), index);
}

/** Writes a put reply without an ID, as a session caches it. Returns the end offset. */
export function writeCachedPutReply(
  target: Buffer,
  at: number,
  rev: number,
  index: number,
): number {
  return writePutFields(target, writeBytes(target, at, CACHED_REPLY_START), rev, index);
}

/** A decoded reply to a fast-path put. Instances are reused. */
export class FastPutReply {
  id = 0;
  rev = 0;
  index = 0;
}

/** Parses the reply to a fast-path put. Returns its end offset, or -1 for any other reply. */
export function readFastPutReply(bytes: Buffer, start: number, reply: FastPutReply): number {
  cursor = skip(bytes, start, SHORT_REPLY_START);
  reply.id = readUint(bytes);
  cursor = skip(bytes, cursor, OK_AND_REV);
  reply.rev = readUint(bytes);
  cursor = skip(bytes, cursor, INDEX);
  reply.index = readUint(bytes);
  return cursor;
}

/** The offset of the next field, or -1 once the reply has failed to match. */
let cursor = 0;

/** Returns the offset after `expected` if those bytes are at `at`, and otherwise -1. */
function skip(bytes: Buffer, at: number, expected: Buffer): number {
  if (at < 0) return -1;
  for (let i = 0; i < expected.length; i += 1) if (bytes[at + i] !== expected[i]) return -1;
  return at + expected.length;
}

/** Reads an integer that `writeUint` wrote at `cursor`, and advances the cursor. */
function readUint(bytes: Buffer): number {
  if (cursor < 0) return 0;
  const start = cursor;
  const tag = bytes[start] as number;
  const width =
    tag < 0x80 ? 0 : tag === 0xcb ? 8 : tag >= 0xcc && tag <= 0xce ? 1 << (tag - 0xcc) : -1;
  cursor = width < 0 || start + 1 + width > bytes.length ? -1 : start + 1 + width;
  return cursor < 0 ? 0 : Number(numberAt(bytes, start));
}

/** Returns the end offset. For a few bytes, a loop is faster than a call to `copy`. */
function writeBytes(chunk: Buffer, at: number, bytes: Buffer): number {
  for (let i = 0; i < bytes.length; i += 1) chunk[at + i] = bytes[i] as number;
  return at + bytes.length;
}

/**
 * Writes an unsigned integer and returns the end offset. A value above 32 bits is written as
 * float64, which every client can read (see `packPortable`).
 */
export function writeUint(chunk: Buffer, at: number, value: number): number {
  if (value < 0x80) {
    chunk[at] = value;
    return at + 1;
  }
  if (value > 0xffff_ffff) {
    chunk[at] = 0xcb;
    return chunk.writeDoubleBE(value, at + 1);
  }
  const width = value < 0x100 ? 1 : value < 0x1_0000 ? 2 : 4;
  chunk[at] = width === 1 ? 0xcc : width === 2 ? 0xcd : 0xce;
  for (let i = 0; i < width; i += 1) chunk[at + width - i] = value >>> (8 * i);
  return at + 1 + width;
}
