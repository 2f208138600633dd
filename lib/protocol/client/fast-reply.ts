import { numberAt } from '../msgpack/walk.ts';

/** A key that a get has found: where its value lies, as msgpack, and its numbers. Filled again for each. */
export class Found {
  bytes: Buffer = NOTHING;
  valueStart = 0;
  rev = 0;
  created = 0;
  version = 0;
}

const NOTHING = Buffer.alloc(0);

/** Memory is taken in pieces of this size; a larger reply gets a piece of its own. */
const PIECE_BYTES = 32 * 1024;
/** Of a reply, without the value. */
export const REPLY_BYTES_MAX = 96;

const ID = named('\x84\xa2id');
const NO_ID = named('\x83');
const REV = named('\xa2ok\xc3\xa3rev');
const INDEX = named('\xa5index');
const ID_OF_EIGHT = named('\x88\xa2id');
const VALUE = named('\xa2ok\xc3\xa5found\xc3\xa5value');
const ITS_REV = named('\xa3rev');
const CREATED = named('\xa7created');
const VERSION = named('\xa7version');
const AT = named('\xa2at');
const MISSING = named('\xa2ok\xc3\xa5found\xc2\xa2at');

function named(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}

/** Replies to plain requests: what `encodeReply` would make, in a fraction of the time. */
export class PlainReplies {
  #piece = NOTHING;
  #start = 0;
  #end = 0;

  /** A put became the write `rev` of the database, and the entry `index`. */
  written(id: number, rev: number, index: number): void {
    const piece = this.#room(0);
    const at = putCount(piece, putBytes(piece, this.#end, ID), id);
    this.#end = putWritten(piece, at, rev, index);
  }

  /** @param state the rev of the state that was read. */
  found(id: number, { bytes, valueStart, rev, created, version }: Found, state: number): void {
    const piece = this.#room(bytes.length - valueStart);
    let at = putCount(piece, putBytes(piece, this.#end, ID_OF_EIGHT), id);
    at = putBytes(piece, at, VALUE);
    at += bytes.copy(piece, at, valueStart);
    at = putCount(piece, putBytes(piece, at, ITS_REV), rev);
    at = putCount(piece, putBytes(piece, at, CREATED), created);
    at = putCount(piece, putBytes(piece, at, VERSION), version);
    this.#end = putCount(piece, putBytes(piece, at, AT), state);
  }

  missing(id: number, state: number): void {
    const piece = this.#room(0);
    const at = putCount(piece, putBytes(piece, this.#end, ID), id);
    this.#end = putCount(piece, putBytes(piece, at, MISSING), state);
  }

  get size(): number {
    return this.#end - this.#start;
  }

  /** All that was written since the last time. The bytes are never written to again. */
  take(): Buffer {
    const taken = this.#piece.subarray(this.#start, this.#end);
    this.#start = this.#end;
    // small replies must not keep the memory of a large one
    if (this.#piece.length > 4 * PIECE_BYTES) {
      this.#piece = NOTHING;
      this.#start = this.#end = 0;
    }
    return taken;
  }

  /** Memory for a reply with a value of so many bytes. What does not fit any more moves to a new piece. */
  #room(valueBytes: number): Buffer {
    const bytes = REPLY_BYTES_MAX + valueBytes;
    if (this.#end + bytes <= this.#piece.length) return this.#piece;
    const used = this.size;
    const larger = Buffer.allocUnsafeSlow(Math.max(PIECE_BYTES, (used + bytes) * 2));
    this.#piece.copy(larger, 0, this.#start, this.#end);
    this.#piece = larger;
    this.#start = 0;
    this.#end = used;
    return larger;
  }
}

function putWritten(piece: Buffer, at: number, rev: number, index: number): number {
  const revEnd = putCount(piece, putBytes(piece, at, REV), rev);
  return putCount(piece, putBytes(piece, revEnd, INDEX), index);
}

/** The reply to a plain put as a session keeps it, without an id. @returns where it ends. */
export function putKept(into: Buffer, at: number, rev: number, index: number): number {
  return putWritten(into, putBytes(into, at, NO_ID), rev, index);
}

/** What `written` says, read again. Filled again for each. */
export class Written {
  id = 0;
  rev = 0;
  index = 0;
}

/** Reads the reply to a plain put. @returns where it ends, or -1 if it is any other. */
export function readWritten(bytes: Buffer, start: number, reply: Written): number {
  next = skip(bytes, start, ID);
  reply.id = takeCount(bytes);
  next = skip(bytes, next, REV);
  reply.rev = takeCount(bytes);
  next = skip(bytes, next, INDEX);
  reply.index = takeCount(bytes);
  return next;
}

/** Where the next part of a reply begins; -1 once it has turned out to be another one. */
let next = 0;

/** @returns where `expected` ends if it is at `at`, else -1. */
function skip(bytes: Buffer, at: number, expected: Buffer): number {
  if (at < 0) return -1;
  for (let i = 0; i < expected.length; i += 1) if (bytes[at + i] !== expected[i]) return -1;
  return at + expected.length;
}

/** Takes what `putCount` has put at `next`. */
function takeCount(bytes: Buffer): number {
  if (next < 0) return 0;
  const start = next;
  const tag = bytes[start] as number;
  const width =
    tag < 0x80 ? 0 : tag === 0xcb ? 8 : tag >= 0xcc && tag <= 0xce ? 1 << (tag - 0xcc) : -1;
  next = width < 0 || start + 1 + width > bytes.length ? -1 : start + 1 + width;
  return next < 0 ? 0 : Number(numberAt(bytes, start));
}

/** So few bytes are there before a call to copy them has begun. @returns where they end. */
function putBytes(piece: Buffer, at: number, bytes: Buffer): number {
  for (let i = 0; i < bytes.length; i += 1) piece[at + i] = bytes[i] as number;
  return at + bytes.length;
}

/** What has more than 32 bits goes as a float, which every client reads (see `packForAll`). @returns where it ends. */
function putCount(piece: Buffer, at: number, value: number): number {
  if (value < 0x80) {
    piece[at] = value;
    return at + 1;
  }
  if (value > 0xffff_ffff) {
    piece[at] = 0xcb;
    return piece.writeDoubleBE(value, at + 1);
  }
  const width = value < 0x100 ? 1 : value < 0x1_0000 ? 2 : 4;
  piece[at] = width === 1 ? 0xcc : width === 2 ? 0xcd : 0xce;
  for (let i = 0; i < width; i += 1) piece[at + width - i] = value >>> (8 * i);
  return at + 1 + width;
}
