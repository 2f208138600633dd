import { partitionBySize } from '../client/multi-request.ts';

/**
 * A request that a follower forwards to the leader, or the reply to one. Items are concatenated
 * into one frame, which costs much less than a ZeroMQ frame for each. An item has this layout:
 *
 *     offset 0  u48  internal ID     6  u32  frame length     10  frame
 *
 * The integers are little-endian.
 */
export type ForwardedItem = { readonly internalId: number; readonly frame: Uint8Array };
export type ReceivedForwardedItem = { readonly internalId: number; readonly frame: Buffer };

/** The maximum number of items in a batch. Small items take far more memory once decoded. */
export const BATCH_ITEMS_MAX = 65_536;
/** Batches are split at this size to stay below the socket's limit. A larger item is sent alone. */
export const BATCH_BYTES_MAX = 1024 * 1024;
const HEADER_BYTES = 10;

export function splitIntoBatches(
  items: readonly ForwardedItem[],
): readonly (readonly ForwardedItem[])[] {
  const sizeOf = ({ frame }: ForwardedItem): number => HEADER_BYTES + frame.length;
  return partitionBySize(items, BATCH_BYTES_MAX, sizeOf, BATCH_ITEMS_MAX);
}

export function encodeItems(items: readonly ForwardedItem[]): Buffer {
  let bytes = 0;
  for (const { frame } of items) bytes += HEADER_BYTES + frame.length;
  const batch = Buffer.allocUnsafeSlow(bytes);
  let at = 0;
  for (const { internalId, frame } of items) {
    batch.writeUIntLE(internalId, at, 6);
    batch.writeUInt32LE(frame.length, at + 6);
    batch.set(frame, at + HEADER_BYTES);
    at += HEADER_BYTES + frame.length;
  }
  return batch;
}

/** Decodes a batch of exactly `count` items as views, or returns an error message. */
export function decodeItems(
  batch: Buffer,
  count: number,
): readonly ReceivedForwardedItem[] | string {
  const items: ReceivedForwardedItem[] = [];
  let at = 0;
  while (at < batch.length) {
    if (batch.length - at < HEADER_BYTES) return `item ${items.length} of the batch is truncated`;
    const internalId = batch.readUIntLE(at, 6);
    const end = at + HEADER_BYTES + batch.readUInt32LE(at + 6);
    if (end > batch.length) return `item ${items.length} of the batch is truncated`;
    if (items.length === count) return `too many items in the batch: expected ${count}`;
    items.push({ internalId, frame: batch.subarray(at + HEADER_BYTES, end) });
    at = end;
  }
  return items.length === count
    ? items
    : `wrong number of items in the batch: expected ${count}, found ${items.length}`;
}
