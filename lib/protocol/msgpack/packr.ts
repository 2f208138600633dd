import type { Packr } from 'msgpackr';
import { msgpackr } from './msgpackr.ts';
import { Raw } from './raw.ts';

/**
 * Configures the msgpackr encoder and manages its output buffer. Input must come from
 * `ValueValidator`.
 */

/**
 * A safe integer above 32 bits, to be written as uint64. msgpackr would write it as float64, or as
 * int64 if it were a bigint.
 */
export class Uint64 {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

/** The second argument of an extension's `pack`, which msgpackr's type declarations omit. */
type Allocate = (bytes: number) => { target: Buffer; targetView: DataView; position: number };

/** Registers a class that is written in place, without an extension header. */
function addInlineClass<T>(
  Class: new (...args: never[]) => T,
  pack: (value: T, allocate: Allocate) => void,
): void {
  // msgpackr requires a type code. It is never written, and no extension reaches its decoder.
  msgpackr.addExtension({ Class, type: 1, pack: pack as never });
}

addInlineClass(Uint64, ({ value }, allocate) => {
  const { targetView, position } = allocate(9);
  targetView.setUint8(position, 0xcf);
  targetView.setUint32(position + 1, value / 2 ** 32);
  targetView.setUint32(position + 5, value);
});

addInlineClass(Raw, ({ bytes }, allocate) => {
  const { target, position } = allocate(bytes.length);
  target.set(bytes, position);
});

const OPTIONS = { useRecords: false, variableMapSize: true, useToJSON: false };
const packr = new msgpackr.Packr(OPTIONS) as Packr & { position: number };

/** Messages are appended to a chunk, and no part of a chunk is ever written twice. */
const CHUNK_BYTES = 32 * 1024;
/** msgpackr allocates a buffer of its own when less than about 2 KiB is left. */
const HEADROOM_BYTES = 2 * 1024 + 64;
let chunk = newChunk(CHUNK_BYTES);

function newChunk(bytes: number): Buffer {
  const buffer = Buffer.allocUnsafeSlow(bytes);
  packr.useBuffer(buffer);
  return buffer;
}

/**
 * Encodes a validated value.
 * @param bytesMax an upper bound of the size. Without it, msgpackr allocates up to twelve times
 * the size of a large string and keeps that buffer for later messages.
 * @param head bytes to write in place of the first byte of the encoding (see `packAfter`).
 */
export function encode(value: unknown, bytesMax: number, head?: Uint8Array): Buffer {
  const headBytes = head?.length ?? 0;
  const neededBytes = headBytes + bytesMax + HEADROOM_BYTES;
  if (packr.position + neededBytes > chunk.length)
    chunk = newChunk(Math.max(CHUNK_BYTES, neededBytes));
  packr.position += headBytes;
  // In this mode, `pack` returns the whole buffer with the offsets of the message. Despite the name
  // of the mode, later calls append to the buffer and overwrite nothing.
  const target = packr.pack(value, msgpackr.REUSE_BUFFER_MODE) as Buffer & Offsets;
  const start = head === undefined ? target.start : target.start + 1 - headBytes;
  if (head !== undefined) target.set(head, start);
  const bytes = target.subarray(start, target.end);
  // Small messages must not keep the memory of a large one alive.
  if (target.length > CHUNK_BYTES) chunk = newChunk(CHUNK_BYTES);
  return bytes;
}

type Offsets = { readonly start: number; readonly end: number };
