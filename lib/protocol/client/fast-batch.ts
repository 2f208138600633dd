import type { Payloads } from '../../raft/log/entry.ts';
import { DEPTH_MAX_AROUND, valueEnd } from '../msgpack/walk.ts';
import { PlainRequest, readPlain } from './fast-request.ts';
import { isMap, PACKED_BYTES_MAX } from './multi-request.ts';
import { TIMEOUT_MS_DEFAULT } from './request.ts';

/** Plain puts, or gets, that came together and are alike. They stay together up to the reply. */
export class PlainRun {
  readonly op: 'put' | 'get';
  readonly timeoutMs: number;
  readonly history: number | null;
  readonly isInSession: boolean;
  readonly ids: number[] = [];
  readonly #frame: Buffer;
  /** Where the first begins; and how many bytes behind that each one ends. */
  readonly #start: number;
  readonly #ends: number[] = [];
  /** Where the key of each get begins and ends. */
  readonly #keys: number[];

  constructor(frame: Buffer, start: number, first: PlainRequest) {
    this.op = first.isGet ? 'get' : 'put';
    this.timeoutMs = first.timeoutMs || TIMEOUT_MS_DEFAULT;
    this.history = first.history || null;
    this.isInSession = first.session !== 0;
    this.#frame = frame;
    this.#start = start;
    this.#keys = first.isGet ? [] : NO_KEYS;
  }

  get bytes(): number {
    return this.#ends.at(-1) ?? 0;
  }

  /** The request at `place`, as the client sent it: a view. */
  request(place: number): Buffer {
    const start = this.#start + (place === 0 ? 0 : (this.#ends[place - 1] as number));
    return this.#frame.subarray(start, this.#start + (this.#ends[place] as number));
  }

  get requests(): readonly Uint8Array[] {
    return this.ids.map((_, place) => this.request(place));
  }

  /** The end of each request, in bytes from the start of the first. */
  get ends(): readonly number[] {
    return this.#ends;
  }

  /** All of them, as the log takes them. */
  get payloads(): Payloads {
    const payload = this.#frame.subarray(this.#start, this.#start + this.bytes);
    return { payload, ends: this.#ends };
  }

  /** The key that the get at `place` asks for: a view. */
  key(place: number): Buffer {
    return this.#frame.subarray(this.#keys[2 * place], this.#keys[2 * place + 1]);
  }

  /** Whether `one` is like those that are here. */
  isLike({ isGet, timeoutMs, history, session }: PlainRequest): boolean {
    return (
      isGet === (this.op === 'get') &&
      (timeoutMs || TIMEOUT_MS_DEFAULT) === this.timeoutMs &&
      (history || null) === this.history &&
      (session !== 0) === this.isInSession
    );
  }

  /** Takes the one that begins where the last one ends. `offset`: how far the places in it are from ours. */
  add({ isGet, id, keyStart, keyEnd }: PlainRequest, end: number, offset = 0): void {
    this.ids.push(id);
    this.#ends.push(end - offset - this.#start);
    if (isGet) this.#keys.push(keyStart - offset, keyEnd - offset);
  }
}

const NO_KEYS: number[] = [];
const ONE = new PlainRequest();

function isLarge({ isGet, valueStart, valueEnd: end }: PlainRequest, valueBytes: number): boolean {
  return !isGet && end - valueStart > valueBytes;
}

/**
 * The requests of a frame in their order, plain ones in runs; the frame itself if it is anything
 * but maps. They are views of a frame of ours, and copies of a larger one.
 */
export function requestsIn(frame: Buffer, valueBytes: number): readonly (PlainRun | Uint8Array)[] {
  const parts: (PlainRun | Uint8Array)[] = [];
  const isOurs = frame.length <= PACKED_BYTES_MAX;
  let memory = isOurs ? frame : frame.subarray(0, 0);
  let offset = 0;
  let run: PlainRun | null = null;
  for (let at = 0, end = 0; at < frame.length; at = end) {
    end = readPlain(frame, at, frame.length, ONE);
    const isPlain = end > 0 && !isLarge(ONE, valueBytes);
    if (!isPlain) end = isMap(frame[at]) ? valueEnd(frame, at, DEPTH_MAX_AROUND) : -1;
    if (end < 0) return [frame];
    if (end - offset > memory.length) {
      const isAlone = at === 0 && end === frame.length;
      const part = frame.subarray(at, Math.max(end, at + PACKED_BYTES_MAX));
      memory = isAlone ? frame : Buffer.from(part);
      offset = at;
      run = null;
    }
    if (!isPlain) {
      parts.push(memory.subarray(at - offset, end - offset));
      run = null;
      continue;
    }
    if (run === null || !run.isLike(ONE)) {
      run = new PlainRun(memory, at - offset, ONE);
      parts.push(run);
    }
    run.add(ONE, end, offset);
  }
  return parts.length === 0 ? [frame] : parts;
}
