import { partsOf } from '../client/multi-request.ts';

/**
 * Many frames in one: what a follower forwards to the leader, and the leader's answers. One run of
 * bytes costs a fifth of as many ZeroMQ frames (measured: 25 against 145 µs for 64 frames of 150
 * bytes, both sides). Each item is
 *
 *     offset 0  u48  token     6  u32  length of the frame     10  the frame
 *
 * with little-endian numbers.
 */
export type Item = { readonly token: number; readonly frame: Uint8Array };
export type ReceivedItem = { readonly token: number; readonly frame: Buffer };

/** Most items in one run: more are refused, since small ones take far more memory once read. */
export const ITEMS_IN_RUN_MAX = 65_536;
/** A run ends once it is so long; one item always fits. Sockets refuse messages beyond a limit. */
export const RUN_BYTES_MAX = 1024 * 1024;
const HEADER_BYTES = 10;

export function runsOf(items: readonly Item[]): readonly (readonly Item[])[] {
  const bytesOf = ({ frame }: Item): number => HEADER_BYTES + frame.length;
  return partsOf(items, RUN_BYTES_MAX, bytesOf, ITEMS_IN_RUN_MAX);
}

export function encodeItems(items: readonly Item[]): Buffer {
  let bytes = 0;
  for (const { frame } of items) bytes += HEADER_BYTES + frame.length;
  const run = Buffer.allocUnsafeSlow(bytes);
  let at = 0;
  for (const { token, frame } of items) {
    run.writeUIntLE(token, at, 6);
    run.writeUInt32LE(frame.length, at + 6);
    run.set(frame, at + HEADER_BYTES);
    at += HEADER_BYTES + frame.length;
  }
  return run;
}

/** Reads a run of exactly `count` items, as views, or says what is wrong. */
export function decodeItems(run: Buffer, count: number): readonly ReceivedItem[] | string {
  const items: ReceivedItem[] = [];
  let at = 0;
  while (at < run.length) {
    if (run.length - at < HEADER_BYTES) return `item ${items.length} of the run is cut short`;
    const token = run.readUIntLE(at, 6);
    const end = at + HEADER_BYTES + run.readUInt32LE(at + 6);
    if (end > run.length) return `item ${items.length} of the run is cut short`;
    if (items.length === count) return `more than ${count} items in the run`;
    items.push({ token, frame: run.subarray(at + HEADER_BYTES, end) });
    at = end;
  }
  return items.length === count ? items : `${items.length} items in a run of ${count}`;
}
