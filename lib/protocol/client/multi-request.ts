import { MESSAGE_DEPTH_MAX, valueEnd } from '../msgpack/walk.ts';

/**
 * Multi-request frames hold several requests or replies, one map after another. They exist because
 * the overhead of a ZeroMQ frame is about as high as the cost of handling a small request.
 */

/** Frames are filled up to this size. A larger request or reply is sent alone, without a copy. */
export const MULTI_FRAME_BYTES_MAX = 64 * 1024;

/**
 * Splits a frame into its maps, or returns the frame itself if it is not a sequence of maps. The
 * maps of a frame above MULTI_FRAME_BYTES_MAX are copied, so that one request does not retain all
 * of it.
 */
export function splitMaps(frame: Uint8Array): readonly Uint8Array[] {
  let end = valueEnd(frame, 0, MESSAGE_DEPTH_MAX);
  if (end < 0 || end === frame.length) return [frame];
  const isSmallFrame = frame.length <= MULTI_FRAME_BYTES_MAX;
  const maps: Uint8Array[] = [];
  for (let start = 0; isMap(frame[start]); end = valueEnd(frame, start, MESSAGE_DEPTH_MAX)) {
    if (end < 0) return [frame];
    maps.push(isSmallFrame ? frame.subarray(start, end) : Buffer.from(frame.subarray(start, end)));
    if (end === frame.length) return maps;
    start = end;
  }
  return [frame];
}

/**
 * The most requests that a node accepts in one frame. Each costs several hundred bytes of memory until
 * it is answered, so a frame of 16 million empty maps would exhaust the heap.
 */
export const FRAME_REQUESTS_MAX = 2 ** 18;

/** Whether `frame` starts with more than FRAME_REQUESTS_MAX maps. It allocates nothing. */
export function hasTooManyMaps(frame: Uint8Array): boolean {
  if (frame.length <= FRAME_REQUESTS_MAX) return false;
  let start = 0;
  for (let count = 0; count <= FRAME_REQUESTS_MAX; count += 1) {
    if (!isMap(frame[start])) return false;
    start = valueEnd(frame, start, MESSAGE_DEPTH_MAX);
    if (start < 0) return false;
  }
  return true;
}

export function isMap(tag: number | undefined): boolean {
  return tag !== undefined && ((tag & 0xf0) === 0x80 || tag === 0xde || tag === 0xdf);
}

/** Concatenates encoded maps, in order, into as few frames as their sizes allow. */
export function packFrames(maps: readonly Uint8Array[]): Uint8Array[] {
  const parts = partitionBySize(maps, MULTI_FRAME_BYTES_MAX, ({ length }) => length);
  return parts.map((part) => (part.length === 1 ? (part[0] as Uint8Array) : Buffer.concat(part)));
}

/**
 * Splits a list into parts of at most `bytesMax` bytes and `itemsMax` items. An item above
 * `bytesMax` gets a part of its own.
 */
export function partitionBySize<Item>(
  items: readonly Item[],
  bytesMax: number,
  sizeOf: (item: Item) => number,
  itemsMax = Number.POSITIVE_INFINITY,
): readonly (readonly Item[])[] {
  const parts: Item[][] = [];
  let part: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    const size = sizeOf(item);
    if (part.length === 0 || bytes + size > bytesMax || part.length === itemsMax) {
      part = [];
      parts.push(part);
      bytes = 0;
    }
    part.push(item);
    bytes += size;
  }
  return parts;
}
