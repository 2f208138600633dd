import { isUtf8 } from 'node:buffer';
import { lengthAt, MESSAGE_DEPTH_MAX, numberAt, u16 } from './walk.ts';

const PROTO_KEY = Buffer.from('__proto__');
/** For each open container: the number of values left in its parent, and whether that is a map. */
const PARENT_REMAINING = new Uint32Array(MESSAGE_DEPTH_MAX + 1);
const PARENT_IS_MAP = new Uint8Array(MESSAGE_DEPTH_MAX + 1);

/**
 * Whether msgpackr decodes the value at `start` exactly as `unpack` specifies. That excludes every
 * extension (msgpackr runs its own record and reference formats for some), map keys that are not
 * strings or are `__proto__`, invalid UTF-8, a leading byte order mark, and unsafe integers.
 * `valueEnd` must have accepted the value, because lengths and depth are not checked again.
 */
export function isDecodableByMsgpackr(source: Buffer, start: number): boolean {
  let at = start;
  let depth = 0;
  let remaining = 1;
  let isMap = 0;
  for (;;) {
    const tag = source[at] as number;
    const isKey = isMap === 1 && (remaining & 1) === 0;
    remaining--;
    if ((tag >= 0xa0 && tag < 0xc0) || (tag >= 0xd9 && tag <= 0xdb)) {
      at = stringEnd(source, at, isKey);
    } else if (isKey) return false;
    else if (tag < 0x80 || tag >= 0xe0) at++;
    else if (tag >= 0xc0 && tag < 0xdc) at = scalarEnd(source, at);
    else {
      const width = tag < 0xa0 ? 0 : 2 << (tag & 1);
      PARENT_REMAINING[depth] = remaining;
      PARENT_IS_MAP[depth++] = isMap;
      isMap = tag < 0x90 || tag >= 0xde ? 1 : 0;
      remaining = (width === 0 ? tag & 0x0f : lengthAt(source, at + 1, width)) * (1 + isMap);
      at += 1 + width;
    }
    if (at < 0) return false;
    while (remaining === 0) {
      if (depth === 0) return true;
      remaining = PARENT_REMAINING[--depth] as number;
      isMap = PARENT_IS_MAP[depth] as number;
    }
  }
}

/** Returns the end of the string at `at`, or -1 if msgpackr would alter it. */
function stringEnd(source: Buffer, at: number, isKey: boolean): number {
  const tag = source[at] as number;
  const width = tag < 0xc0 ? 0 : 1 << (tag - 0xd9);
  const start = at + 1 + width;
  const length = width === 0 ? tag & 0x1f : lengthAt(source, at + 1, width);
  const end = start + length;
  const mayBeProto = isKey && length === PROTO_KEY.length && source[start] === PROTO_KEY[0];
  if (mayBeProto && PROTO_KEY.compare(source, start, end) === 0) return -1;
  // The native check has a fixed cost that only pays off for long strings.
  let asciiEnd = start;
  if (length <= 128) while (asciiEnd < end && (source[asciiEnd] as number) < 0x80) asciiEnd++;
  if (asciiEnd === end) return end;
  const hasByteOrderMark = source[start] === 0xef && u16(source, start + 1) === 0xbbbf;
  return !hasByteOrderMark && isUtf8(source.subarray(start, end)) ? end : -1;
}

/** Returns the end of the nil, boolean, bin or number at `at`, or -1 if it is anything else. */
function scalarEnd(source: Buffer, at: number): number {
  const tag = source[at] as number;
  if (tag <= 0xc3) return at + 1;
  if (tag <= 0xc6) {
    const width = 1 << (tag - 0xc4);
    return at + 1 + width + lengthAt(source, at + 1, width);
  }
  if (tag <= 0xc9 || tag >= 0xd4) return -1;
  if ((tag === 0xcf || tag === 0xd3) && typeof numberAt(source, at) === 'bigint') return -1;
  return at + 1 + (1 << (tag & 3));
}
