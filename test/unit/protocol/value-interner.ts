import { type Header, readHeader } from '../../../lib/protocol/msgpack/header.ts';
import { readTimestamp } from '../../../lib/protocol/msgpack/timestamp.ts';
import {
  asBuffer,
  MESSAGE_DEPTH_MAX,
  numberAt,
  valueEnd,
} from '../../../lib/protocol/msgpack/walk.ts';

/**
 * Assigns IDs to msgpack values so that two values get the same ID exactly if they are equal under
 * the rules of cluster version 4 (see `sameValue`). Earlier releases compare values this way, so
 * it is the reference for the results of their log entries.
 *
 * An array or map is described by the IDs of its items, not by their content, so each byte is read
 * once at any depth. Map entries are sorted by key ID, which makes the total cost O(n log n).
 */
export class ValueInterner {
  readonly #ids = new Map<string, number>();
  #source: Buffer = Buffer.alloc(0);
  #at = 0;

  /** Returns the ID of a value, or null if `bytes` are not exactly one msgpack value. */
  intern(bytes: Uint8Array): number | null {
    if (valueEnd(bytes, 0, MESSAGE_DEPTH_MAX) !== bytes.length) return null;
    this.#source = asBuffer(bytes);
    this.#at = 0;
    return this.#internNext();
  }

  #internNext(): number {
    const description = this.#describeNext();
    const existingId = this.#ids.get(description);
    if (existingId !== undefined) return existingId;
    this.#ids.set(description, this.#ids.size);
    return this.#ids.size - 1;
  }

  #describeNext(): string {
    const at = this.#at;
    const header = readHeader(this.#source, at);
    this.#at = header.start;
    if (header.type === 'array') return this.#describeArray(header.length);
    if (header.type === 'map') return this.#describeMap(header.length);
    this.#at += header.length;
    return describeScalar(this.#source, at, header);
  }

  #describeArray(length: number): string {
    return `array ${Array.from({ length }, () => this.#internNext()).join()}`;
  }

  #describeMap(length: number): string {
    const entries = new Map<number, number>();
    for (let i = 0; i < length; i++) entries.set(this.#internNext(), this.#internNext());
    return `map ${[...entries].sort(([a], [b]) => a - b).join()}`;
  }
}

function describeScalar(source: Buffer, at: number, header: Header): string {
  const { type, start, length } = header;
  if (type === 'int' || type === 'float') {
    const number = numberAt(source, at);
    // A float above 2^53 prints with rounded digits, so only a bigint gives its exact value.
    const isLarge = Number.isInteger(number) && !Number.isSafeInteger(number);
    return `number ${isLarge ? BigInt(number) : number}`;
  }
  const end = start + length;
  if (type === 'str' || type === 'bin') return `${type} ${source.toString('latin1', start, end)}`;
  const time = type === 'ext' ? readTimestamp(source, header) : null;
  return time === null ? `raw ${source.toString('latin1', at, end)}` : `time ${time}`;
}
