/**
 * The writer of the client's put/get fast path. It appends strings and binary values to a prepared
 * request in about half the time that validation and msgpackr take, and writes the same bytes.
 */

const CHUNK_BYTES = 16 * 1024;
/** Larger requests go to msgpackr, where the fixed cost of a call no longer matters. */
const REQUEST_BYTES_MAX = CHUNK_BYTES / 2;
const HEADER_BYTES_MAX = 3;

/** Requests are appended to a chunk, and no part of a chunk is returned twice. */
let chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
let usedBytes = 0;

/** Returns `head` followed by `items`, or null unless all are small valid strings or Buffers. */
export function appendFast(head: Uint8Array, items: readonly unknown[]): Buffer | null {
  let bytesMax = head.length;
  for (const item of items) {
    if (typeof item === 'string') bytesMax += HEADER_BYTES_MAX + 3 * item.length;
    else if (item instanceof Uint8Array) bytesMax += HEADER_BYTES_MAX + item.length;
    else return null;
  }
  if (bytesMax > REQUEST_BYTES_MAX) return null;
  if (usedBytes + bytesMax > chunk.length) {
    chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    usedBytes = 0;
  }
  const start = usedBytes;
  chunk.set(head, start);
  let at = start + head.length;
  for (const item of items) {
    at = typeof item === 'string' ? writeString(item, at) : writeBinary(item as Uint8Array, at);
    if (at < 0) return null;
  }
  usedBytes = at;
  return chunk.subarray(start, at);
}

/** Returns the end of the string, or -1 if it has a lone surrogate. */
function writeString(text: string, at: number): number {
  const { length } = text;
  if (length < 32) {
    let i = 0;
    for (; i < length && text.charCodeAt(i) < 0x80; i++) chunk[at + 1 + i] = text.charCodeAt(i);
    chunk[at] = 0xa0 | length;
    if (i === length) return at + 1 + length;
  } else {
    // Most strings are ASCII, and measuring one first takes as long as writing it.
    const start = writeLength(0xd9, length, at);
    if (chunk.write(text, start) === length) return start + length;
  }
  if (!text.isWellFormed()) return -1;
  const bytes = Buffer.byteLength(text);
  const start = bytes < 32 ? chunk.writeUInt8(0xa0 | bytes, at) : writeLength(0xd9, bytes, at);
  return start + chunk.write(text, start);
}

function writeBinary(bytes: Uint8Array, at: number): number {
  const start = writeLength(0xc4, bytes.length, at);
  chunk.set(bytes, start);
  return start + bytes.length;
}

/** Writes a header with an 8-bit length, or with the next tag and a 16-bit length. */
function writeLength(tag8: number, length: number, at: number): number {
  if (length >= 0x100) return chunk.writeUInt16BE(length, chunk.writeUInt8(tag8 + 1, at));
  chunk[at] = tag8;
  chunk[at + 1] = length;
  return at + 2;
}
