import { FRAME_REQUESTS_MAX, isMap } from '../../protocol/client/multi-request.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../../protocol/msgpack/walk.ts';
import type { ClientMessage } from '../../transport/network.ts';

/** What the parts of a message share. The form of the replies depends on the whole message. */
export type WholeMessage = { readonly requestCount: number; readonly isMultiRequest: boolean };

/** A client's message, or some consecutive requests of one if `whole` is set. */
export type MessagePart = ClientMessage & { readonly whole?: WholeMessage };

export type PartSize = { requests: number; bytes: number };
export type MeasuredPart = PartSize & { readonly message: MessagePart };

/**
 * Divides a message between requests. A part ends with the request that reaches either limit, and a
 * message of one part is returned as it is.
 */
export function divideMessage(message: ClientMessage, max: Readonly<PartSize>): MeasuredPart[] {
  const parts: (PartSize & { readonly frames: Buffer[] })[] = [];
  let part: (typeof parts)[number] | null = null;
  let requestCount = 0;
  for (const frame of message.frames) {
    let start = 0;
    for (const end of findRequestEnds(frame)) {
      if (part === null) {
        part = { requests: 0, bytes: 0, frames: [] };
        parts.push(part);
      }
      part.requests += 1;
      requestCount += 1;
      const isFull: boolean =
        part.requests >= max.requests || part.bytes + end - start >= max.bytes;
      if (!isFull && end < frame.length) continue;
      // The copy keeps a pending request from retaining the whole frame.
      const isWhole = end - start === frame.length;
      part.frames.push(isWhole ? frame : Buffer.from(frame.subarray(start, end)));
      part.bytes += end - start;
      start = end;
      if (isFull) part = null;
    }
  }
  const whole = { requestCount, isMultiRequest: requestCount > message.frames.length };
  return parts.map(({ requests, bytes, frames }) => ({
    requests,
    bytes,
    message: parts.length === 1 ? message : { client: message.client, frames, whole },
  }));
}

/** A frame that will be rejected as a whole counts as one request. */
function findRequestEnds(frame: Buffer): readonly number[] {
  const ends: number[] = [];
  for (let at = 0; at < frame.length || ends.length === 0; ) {
    at = isMap(frame[at]) ? valueEnd(frame, at, MESSAGE_DEPTH_MAX) : -1;
    if (at < 0 || ends.push(at) > FRAME_REQUESTS_MAX) return [frame.length];
  }
  return ends;
}
