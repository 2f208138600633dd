import {
  FRAME_REQUESTS_MAX,
  isMap,
  MULTI_FRAME_BYTES_MAX,
} from '../../protocol/client/multi-request.ts';
import { SESSION_WINDOW } from '../../protocol/client/request.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../../protocol/msgpack/walk.ts';
import { type ClientMessage, toRouteKey } from '../../transport/network.ts';

/**
 * A burst ends once it reaches one of these limits, which bounds the size of a turn. A larger message
 * is admitted in parts. The writes that a session may have outstanding fit into one.
 */
const BURST_MAX = { messages: 256, requests: SESSION_WINDOW, bytes: 2 << 20 } as const;
/** The limit on the messages of all clients that wait for a burst. */
const QUEUE_BYTES_MAX = 64 << 20;
/** A client may queue this much even when the queue is full. It is the client library's window. */
const RESERVED_BYTES = 4 << 20;
/** The approximate memory that a frame needs in addition to its contents. */
const FRAME_OVERHEAD_BYTES = 200;

type ClientQueue = {
  readonly messages: ClientMessage[];
  /** The remaining parts of the first message, once its turn has come. */
  parts: MeasuredPart[];
  bytes: number;
};

/** The messages to admit now, and those for which there is no room. */
export type Intake = {
  readonly burst: readonly MessagePart[];
  readonly rejected: readonly ClientMessage[];
};

const NONE: readonly ClientMessage[] = [];

/**
 * Holds the client messages that arrive faster than the request handler admits them. Left in the
 * socket, they would be limited only in number. Clients take turns, so one cannot delay the others.
 */
export class IntakeQueue {
  /** By routing ID, in the order in which the clients are served. */
  readonly #queues = new Map<string, ClientQueue>();
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** Adds received messages. If others are already waiting, the burst is left to `takeBurst`. */
  add(messages: readonly ClientMessage[]): Intake {
    const wasEmpty = this.isEmpty;
    if (wasEmpty && fitsInBurst(messages)) return { burst: messages, rejected: NONE };
    const rejected = messages.filter((message) => !this.#enqueue(message));
    return { burst: wasEmpty ? this.takeBurst() : NONE, rejected };
  }

  takeBurst(): readonly MessagePart[] {
    const burst: MessagePart[] = [];
    let [requests, bytes] = [0, 0];
    // A `Map` iterator also visits the entries that are added again.
    for (const [key, queue] of this.#queues) {
      const part = this.#takePart(queue);
      this.#queues.delete(key);
      if (queue.messages.length > 0) this.#queues.set(key, queue);
      requests += part.requests;
      bytes += part.bytes;
      if (burst.push(part.message) === BURST_MAX.messages) break;
      if (requests >= BURST_MAX.requests || bytes >= BURST_MAX.bytes) break;
    }
    return burst;
  }

  #takePart(queue: ClientQueue): MeasuredPart {
    if (queue.parts.length === 0) queue.parts = divideMessage(queue.messages[0] as ClientMessage);
    if (queue.parts.length === 1) {
      const bytes = sizeOf(queue.messages.shift() as ClientMessage);
      queue.bytes -= bytes;
      this.#bytes -= bytes;
    }
    return queue.parts.shift() as MeasuredPart;
  }

  #enqueue(message: ClientMessage): boolean {
    const key = toRouteKey(message.client);
    const queue = this.#queues.get(key) ?? { messages: [], parts: [], bytes: 0 };
    if (this.#bytes >= QUEUE_BYTES_MAX && queue.bytes >= RESERVED_BYTES) return false;
    const bytes = sizeOf(message);
    queue.messages.push(message);
    queue.bytes += bytes;
    this.#bytes += bytes;
    this.#queues.set(key, queue);
    return true;
  }
}

/** Whether the messages are so small that counting their requests would not pay. */
function fitsInBurst(messages: readonly ClientMessage[]): boolean {
  let [bytes, frameCount] = [0, 0];
  for (const { frames } of messages) {
    frameCount += frames.length;
    for (const { length } of frames) bytes += length;
  }
  return bytes <= MULTI_FRAME_BYTES_MAX && frameCount <= BURST_MAX.messages;
}

function sizeOf({ frames }: ClientMessage): number {
  let bytes = 0;
  for (const { length } of frames) bytes += length + FRAME_OVERHEAD_BYTES;
  return bytes;
}

/** What the parts of a message share. The form of the replies depends on the whole message. */
export type WholeMessage = { readonly requestCount: number; readonly isMultiRequest: boolean };

/** A client's message, or some consecutive requests of one if `whole` is set. */
export type MessagePart = ClientMessage & { readonly whole?: WholeMessage };

type PartSize = { requests: number; bytes: number };
type MeasuredPart = PartSize & { readonly message: MessagePart };

/**
 * Divides a message between requests. A part ends with the request that reaches either limit, and a
 * message of one part is returned as it is.
 */
function divideMessage(message: ClientMessage): MeasuredPart[] {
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
        part.requests >= BURST_MAX.requests || part.bytes + end - start >= BURST_MAX.bytes;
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
  for (let at = 0; at < frame.length || ends.length === 0;) {
    at = isMap(frame[at]) ? valueEnd(frame, at, MESSAGE_DEPTH_MAX) : -1;
    if (at < 0 || ends.push(at) > FRAME_REQUESTS_MAX) return [frame.length];
  }
  return ends;
}
