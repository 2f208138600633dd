import type { Payloads } from '../../raft/log/entry.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../msgpack/walk.ts';
import { FastRequest, readFastRequest } from './fast-request.ts';
import { isMap, MULTI_FRAME_BYTES_MAX } from './multi-request.ts';
import { TIMEOUT_MS_DEFAULT } from './request.ts';

/**
 * Consecutive fast-path requests (see `FastRequest`) from one frame that share their operation,
 * timeout, cluster ID and use of a session. The node handles them as one unit until it replies.
 */
export class FastPathBatch {
  readonly op: 'put' | 'get';
  readonly timeoutMs: number;
  readonly clusterId: number | null;
  readonly isInSession: boolean;
  readonly ids: number[] = [];
  /** The end of each request, in bytes from the start of the first. */
  readonly ends: number[] = [];
  /** Whether a put has the field `behind`, which needs a cluster version. */
  usesBehind = false;
  readonly #frame: Buffer;
  /** The offset of the first request in the frame. */
  readonly #start: number;
  /** The start and end offset of each get's key. */
  readonly #keyOffsets: number[];

  constructor(frame: Buffer, start: number, first: FastRequest) {
    this.op = first.isGet ? 'get' : 'put';
    this.timeoutMs = first.timeoutMs || TIMEOUT_MS_DEFAULT;
    this.clusterId = first.clusterId || null;
    this.isInSession = first.session !== 0;
    this.#frame = frame;
    this.#start = start;
    this.#keyOffsets = first.isGet ? [] : NO_KEY_OFFSETS;
  }

  /** The total size of the requests. */
  get bytes(): number {
    return this.ends.at(-1) ?? 0;
  }

  /** Returns a view of the request at `index`, as the client sent it. */
  request(index: number): Buffer {
    const start = this.#start + (index === 0 ? 0 : (this.ends[index - 1] as number));
    return viewOf(this.#frame, start, this.#start + (this.ends[index] as number));
  }

  get requests(): readonly Uint8Array[] {
    return this.ids.map((_, index) => this.request(index));
  }

  /** All requests as log entry payloads. */
  get payloads(): Payloads {
    const payload = this.#frame.subarray(this.#start, this.#start + this.bytes);
    return { payload, ends: this.ends };
  }

  /** Returns a view of the key of the get at `index`. */
  key(index: number): Buffer {
    return this.#frame.subarray(this.#keyOffsets[2 * index], this.#keyOffsets[2 * index + 1]);
  }

  /** Returns whether a request can join this batch. */
  isCompatible({ isGet, timeoutMs, clusterId, session }: FastRequest): boolean {
    return (
      isGet === (this.op === 'get') &&
      (timeoutMs || TIMEOUT_MS_DEFAULT) === this.timeoutMs &&
      (clusterId || null) === this.clusterId &&
      (session !== 0) === this.isInSession
    );
  }

  /**
   * Appends the request that directly follows the last one.
   * @param offset is subtracted from the request's offsets to make them relative to this batch's
   * frame.
   */
  add({ isGet, id, behind, keyStart, keyEnd }: FastRequest, end: number, offset = 0): void {
    this.ids.push(id);
    if (behind !== 0) this.usesBehind = true;
    this.ends.push(end - offset - this.#start);
    if (isGet) this.#keyOffsets.push(keyStart - offset, keyEnd - offset);
  }
}

/** Most frames hold one request, which then needs no view of its own. */
function viewOf(frame: Buffer, start: number, end: number): Buffer {
  return end - start === frame.length ? frame : frame.subarray(start, end);
}

const NO_KEY_OFFSETS: number[] = [];
const SCRATCH_REQUEST = new FastRequest();

function isValueTooLarge(
  { isGet, valueStart, valueEnd: end }: FastRequest,
  valueBytes: number,
): boolean {
  return !isGet && end - valueStart > valueBytes;
}

/**
 * Splits a frame into its requests, in order, and groups fast-path requests into batches. Returns
 * the frame itself if it is not a sequence of maps.
 *
 * The results are views of the frame if it has at most MULTI_FRAME_BYTES_MAX bytes. A larger frame
 * is copied in parts, so that one pending request does not retain all of it.
 */
export function splitRequests(
  frame: Buffer,
  valueBytes: number,
): readonly (FastPathBatch | Uint8Array)[] {
  const parts: (FastPathBatch | Uint8Array)[] = [];
  const isSmallFrame = frame.length <= MULTI_FRAME_BYTES_MAX;
  let buffer = isSmallFrame ? frame : frame.subarray(0, 0);
  let offset = 0;
  let batch: FastPathBatch | null = null;
  for (let at = 0, end = 0; at < frame.length; at = end) {
    end = readFastRequest(frame, at, frame.length, SCRATCH_REQUEST);
    const isFastPath = end > 0 && !isValueTooLarge(SCRATCH_REQUEST, valueBytes);
    if (!isFastPath) end = isMap(frame[at]) ? valueEnd(frame, at, MESSAGE_DEPTH_MAX) : -1;
    if (end < 0) return [frame];
    if (end - offset > buffer.length) {
      const isOnlyRequest = at === 0 && end === frame.length;
      const part = frame.subarray(at, Math.max(end, at + MULTI_FRAME_BYTES_MAX));
      buffer = isOnlyRequest ? frame : Buffer.from(part);
      offset = at;
      batch = null;
    }
    if (!isFastPath) {
      parts.push(viewOf(buffer, at - offset, end - offset));
      batch = null;
      continue;
    }
    if (batch === null || !batch.isCompatible(SCRATCH_REQUEST)) {
      batch = new FastPathBatch(buffer, at - offset, SCRATCH_REQUEST);
      parts.push(batch);
    }
    batch.add(SCRATCH_REQUEST, end, offset);
  }
  return parts.length === 0 ? [frame] : parts;
}
