import { FastPathBatch, splitRequests } from '../../protocol/client/fast-batch.ts';
import {
  FRAME_REQUESTS_MAX,
  hasTooManyMaps,
  MULTI_FRAME_BYTES_MAX,
  splitMaps,
} from '../../protocol/client/multi-request.ts';
import type { InvalidRequest, RequestId } from '../../protocol/client/request.ts';
import { errorReply, readRequestId } from '../../protocol/client/request.ts';
import { asBuffer, MESSAGE_DEPTH_MAX, valueEnd } from '../../protocol/msgpack/walk.ts';
import { totalLength } from '../../transport/retained-bytes.ts';
import { attempt } from '../../util/attempt.ts';
import type { RequestContext } from '../requests/responder.ts';

/** A fast-path batch, one request that is not parsed yet, or one that is already rejected. */
export type FramePart = FastPathBatch | Uint8Array | InvalidRequest;

const TOO_MANY_REQUESTS: InvalidRequest = {
  id: null,
  refusal: errorReply(
    'TOO_LARGE',
    `the frame holds more than ${FRAME_REQUESTS_MAX} requests, so all of them were rejected; ` +
      'send smaller frames',
  ),
};

/** Splits the frames of a client's message into their requests. */
export function splitFrames(
  context: RequestContext,
  frames: readonly Buffer[],
): readonly FramePart[] {
  if (frames.length === 1) return splitFrame(context, frames[0] as Buffer);
  const batched = batchAcrossFrames(context, frames);
  if (batched) return batched;
  const parts: FramePart[] = [];
  // `flatMap` takes longer than parsing a small request.
  for (const frame of frames) for (const part of splitFrame(context, frame)) parts.push(part);
  return parts;
}

/**
 * Treats frames of one request each as a multi-request frame, because a batch costs the node little more
 * than a single request. Returns null if they are too large for that, or any holds something else.
 */
function batchAcrossFrames(
  { limits }: RequestContext,
  frames: readonly Buffer[],
): readonly FramePart[] | null {
  const bytes = totalLength(frames);
  if (bytes > MULTI_FRAME_BYTES_MAX) return null;
  try {
    const parts = splitRequests(Buffer.concat(frames, bytes), limits.valueBytes);
    return hasSameBoundaries(parts, frames) ? parts : null;
  } catch {
    // `splitFrame` finds the request that throws, and reports it.
    return null;
  }
}

function splitFrame(context: RequestContext, frame: Buffer): readonly FramePart[] {
  if (hasTooManyMaps(frame)) return [TOO_MANY_REQUESTS];
  try {
    return splitRequests(frame, context.limits.valueBytes);
  } catch {
    // Parsing the requests one by one finds the one that throws, and reports it.
    return splitMaps(frame).map((request) => parseAlone(context, request));
  }
}

/** Returns exactly one request for each forwarded item, in fast-path batches where possible. */
export function splitForwarded(
  context: RequestContext,
  items: readonly Uint8Array[],
): readonly FramePart[] {
  const joined = Buffer.concat(items);
  try {
    const parts = hasTooManyMaps(joined) ? [] : splitRequests(joined, context.limits.valueBytes);
    return hasSameBoundaries(parts, items) ? parts : items;
  } catch {
    return items.map((item) => parseAlone(context, item));
  }
}

function parseAlone({ limits, exceptions }: RequestContext, request: Uint8Array): FramePart {
  try {
    // The state machine runs this parser again when it applies the entry, so a request that makes
    // the parser throw must not reach the log.
    if (!hasTooManyMaps(request)) splitRequests(asBuffer(request), limits.valueBytes);
    return request;
  } catch (error) {
    return { id: recoverId(request), refusal: exceptions.report(error, null) };
  }
}

/**
 * Returns true if each parsed request is exactly one item. Otherwise a truncated item could be
 * completed by the bytes of the next one.
 */
function hasSameBoundaries(
  parts: readonly (FastPathBatch | Uint8Array)[],
  items: readonly Uint8Array[],
): boolean {
  let itemIndex = 0;
  for (const part of parts) {
    let start = 0;
    for (const end of part instanceof FastPathBatch ? part.ends : [part.length]) {
      if (items[itemIndex++]?.length !== end - start) return false;
      start = end;
    }
  }
  return itemIndex === items.length;
}

/** Returns the IDs of the requests in a message, or null if there are more than `countMax`. */
export function readIds(frames: readonly Buffer[], countMax: number): (RequestId | null)[] | null {
  const ids: (RequestId | null)[] = [];
  for (const frame of frames) {
    let start = 0;
    do {
      const found = valueEnd(frame, start, MESSAGE_DEPTH_MAX);
      const end = found < 0 ? frame.length : found;
      if (ids.push(recoverId(frame.subarray(start, end))) > countMax) return null;
      start = end;
    } while (start < frame.length);
  }
  return ids;
}

/** Returns the ID of a request that made a parser throw, or null if reading the ID throws too. */
export function recoverId(request: Uint8Array): RequestId | null {
  return attempt(() => readRequestId(request));
}
