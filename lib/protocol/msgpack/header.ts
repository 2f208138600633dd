import { lengthAt } from './walk.ts';

/** The header of one msgpack value. */
export type Header = {
  readonly type: 'nil' | 'bool' | 'int' | 'float' | 'str' | 'bin' | 'ext' | 'array' | 'map';
  /** Offset of the payload, or of the first item. An extension's type is the byte before it. */
  readonly start: number;
  /** Number of payload bytes, array items or map entries. */
  readonly length: number;
};

/**
 * Reads the header of the value at `at`, for code that needs the exact encoding, which decoding
 * discards. The caller must have validated the value with `valueEnd`.
 */
export function readHeader(source: Uint8Array, at: number): Header {
  const tag = source[at] as number;
  const start = at + 1;
  if (tag < 0x80 || tag >= 0xe0) return { type: 'int', start, length: 0 };
  if (tag < 0xa0) return { type: tag < 0x90 ? 'map' : 'array', start, length: tag & 0x0f };
  if (tag < 0xc0) return { type: 'str', start, length: tag & 0x1f };
  if (tag < 0xc4) return { type: tag === 0xc0 ? 'nil' : 'bool', start, length: 0 };
  if (tag < 0xc7) return readSized('bin', source, start, 1 << (tag - 0xc4));
  if (tag < 0xca) return readSized('ext', source, start, 1 << (tag - 0xc7));
  if (tag < 0xcc) return { type: 'float', start, length: tag === 0xca ? 4 : 8 };
  if (tag < 0xd4) return { type: 'int', start, length: 1 << (tag & 3) };
  if (tag < 0xd9) return { type: 'ext', start: start + 1, length: 1 << (tag - 0xd4) };
  if (tag < 0xdc) return readSized('str', source, start, 1 << (tag - 0xd9));
  return readSized(tag < 0xde ? 'array' : 'map', source, start, 2 << (tag & 1));
}

function readSized(type: Header['type'], source: Uint8Array, at: number, width: number): Header {
  return {
    type,
    start: at + width + (type === 'ext' ? 1 : 0),
    length: lengthAt(source, at, width),
  };
}
