import { types } from 'node:util';
import { Raw } from './raw.ts';
import { originalTimestamp } from './timestamp.ts';
import { DEPTH_MAX, valueEnd } from './walk.ts';

/**
 * Writes msgpack; Raw values are embedded as they are. What msgpack has no type for is taken as
 * JSON takes it, a Set as its items, an Error as name, message and cause.
 * @returns bytes that are never reused, so they may be sent without a copy.
 * @throws {RangeError} that names the place of what msgpack cannot say, or is nested deeper than
 * DEPTH_MAX.
 */
export function pack(value: unknown): Buffer {
  return write([value], false);
}

/** The same of a map that is packed in part: behind `head`, which ends with a name, comes all else that is in it. */
export function packBehind(head: Uint8Array, rest: readonly unknown[]): Buffer {
  return write(rest, false, head);
}

/**
 * The same for whoever may read it: whole numbers of more than 32 bits are float64, which msgpackr
 * does not read as BigInts. An answer has to leave whatever it says, so what has no meaning in
 * msgpack is nil.
 */
export function packForAll(value: unknown): Buffer {
  return write([value], true);
}

/** Messages are written one after another into chunks; what is written is never written again. */
const CHUNK_BYTES = 16 * 1024;
let chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
/** Where the message that is being written starts, and where it ends so far. */
let start = 0;
let size = 0;
let isForAll = false;
let isWriting = false;

function write(
  values: readonly unknown[],
  forAll: boolean,
  head: Uint8Array | null = null,
): Buffer {
  if (isWriting) return writeWithin(values, forAll, head);
  isWriting = true;
  isForAll = forAll;
  start = size;
  try {
    if (head !== null) putBytes(head);
    for (let i = 0; i < values.length; i++) put(values[i], head === null ? 0 : 1);
    return chunk.subarray(start, size);
  } catch (reason) {
    throw reason instanceof Unwritable ? new RangeError(reason.describe()) : reason;
  } finally {
    isWriting = false;
    if (chunk.length > CHUNK_BYTES) renewChunk(); // small messages must not keep the memory of a large one
  }
}

/** A getter or a `toJSON` of what is being written may write something itself. */
function writeWithin(...asked: Parameters<typeof write>): Buffer {
  const outer = { chunk, start, size, isForAll };
  renewChunk();
  isWriting = false;
  try {
    return write(...asked);
  } finally {
    ({ chunk, start, size, isForAll } = outer);
    isWriting = true;
  }
}

function renewChunk(): void {
  chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  size = 0;
}

/** Makes room for `bytes` more; a message that does not fit any more moves to a new chunk. */
function need(bytes: number): void {
  if (size + bytes <= chunk.length) return;
  const used = size - start;
  const larger = Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, (used + bytes) * 2));
  chunk.copy(larger, 0, start, size);
  chunk = larger;
  start = 0;
  size = used;
}

function put(value: unknown, depth: number): void {
  switch (typeof value) {
    case 'string':
      return putString(value);
    case 'number':
      return putNumber(value);
    case 'boolean':
      return putTag(value ? 0xc3 : 0xc2);
    case 'bigint':
      return putBigInt(value);
    case 'object':
      return value === null ? putTag(0xc0) : putObject(value, depth);
    case 'undefined':
      return putTag(0xc0);
    default:
      return refuse(`a ${typeof value}`);
  }
}

function putObject(value: object, depth: number): void {
  if (Array.isArray(value)) return putArray(value, depth);
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = prototype === Object.prototype || prototype === null;
  if (!isPlain && putKnown(value, depth)) return;
  const record = value as Record<string, unknown>;
  if (typeof record['toJSON'] === 'function') putAsJson(record, depth);
  else if (isPlain) putRecord(record, depth);
  else putInstance(record, depth);
}

/** What msgpack has a type for. The engine is asked too: other realms have other classes. */
function putKnown(value: object, depth: number): boolean {
  if (value instanceof Raw) putRaw(value);
  else if (ArrayBuffer.isView(value)) putBin(value);
  else if (types.isAnyArrayBuffer(value)) putBin(new Uint8Array(value));
  else if (value instanceof Map || types.isMap(value)) putMap(value, depth);
  else if (types.isDate(value)) putDate(value);
  else return false;
  return true;
}

/** What `toJSON` returns is not asked for its own, as in JSON. */
function putAsJson(value: Record<string, unknown>, depth: number): void {
  const json: unknown = (value['toJSON'] as () => unknown)();
  const isObject = typeof json === 'object' && json !== null && !Array.isArray(json);
  if (!isObject || !('toJSON' in json)) put(json, depth);
  else if (!putKnown(json, depth)) putRecord(json as Record<string, unknown>, depth);
}

function putInstance(value: Record<string, unknown>, depth: number): void {
  if (value instanceof Set || types.isSet(value)) return putArray([...value], depth);
  if (value instanceof Error || types.isNativeError(value)) {
    return putArray([value.name, value.message, value.cause], depth);
  }
  if (types.isRegExp(value)) return putArray([value.source, value.flags], depth);
  if (typeof value['then'] === 'function') return refuse('a promise: is an await missing?');
  if (types.isBoxedPrimitive(value)) return refuse(`an object around a ${typeof value.valueOf()}`);
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  if (kind !== 'Object' && Object.keys(value).length === 0) {
    return refuse(`an object of the kind ${kind}, which shows nothing of what it holds`);
  }
  putRecord(value, depth);
}

function refuse(what: string): void {
  if (!isForAll) throw new Unwritable(what);
  putTag(0xc0);
}

class Unwritable extends Error {
  readonly #steps: unknown[] = [];

  within(step: unknown): this {
    this.#steps.push(step);
    return this;
  }

  describe(): string {
    const steps = this.#steps.reverse().map((step, i) => {
      if (typeof step !== 'string') return `[${String(step)}]`;
      if (!/^[\w$]{1,40}$/.test(step)) return `[${JSON.stringify(step.slice(0, 40))}]`;
      return i === 0 ? step : `.${step}`;
    });
    const place = steps.length > 12 ? `${steps.slice(0, 12).join('')}…` : steps.join('');
    return `${place || 'the value'} is ${this.message}`;
  }
}

function within(step: unknown, reason: unknown): unknown {
  return reason instanceof Unwritable ? reason.within(step) : reason;
}

/** Any view of memory is its bytes; what kind of numbers they are is not kept. */
function putBin(view: ArrayBufferView): void {
  putLength(view.byteLength, -1, 0, 0xc4);
  const isBytes = view instanceof Uint8Array;
  putBytes(isBytes ? view : new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
}

function putRaw({ bytes }: Raw): void {
  // one that holds more or less than a value would change what stands around it
  if (!isForAll && valueEnd(bytes, 0) !== bytes.length) return refuse('a Raw of no msgpack value');
  putBytes(bytes);
}

/** In the shape that msgpackr gives it. */
function putDate(date: Date): void {
  const millis = date.getTime();
  if (Number.isNaN(millis)) return refuse('an invalid date');
  const original = originalTimestamp(date);
  if (original !== null) return putBytes(original);
  const seconds = Math.floor(millis / 1000);
  const nanos = (millis - seconds * 1000) * 1e6;
  need(15);
  if (seconds < 0 || seconds > 0xffff_ffff) {
    putTagged(0xc7, 12, 1);
    putTagged(0xff, nanos, 4);
    size = chunk.writeBigInt64BE(BigInt(seconds), size);
    return;
  }
  chunk[size++] = nanos === 0 ? 0xd6 : 0xd7;
  if (nanos === 0) return putTagged(0xff, seconds, 4);
  putTagged(0xff, nanos * 4, 4);
  putWide(seconds, 4);
}

/** @throws {Unwritable} if what stands in something so deep cannot be written. */
function checkDepth(depth: number): void {
  if (depth < DEPTH_MAX) return;
  throw new Unwritable(`a value nested deeper than ${DEPTH_MAX} levels, or holding itself`);
}

function putArray(items: readonly unknown[], depth: number): void {
  checkDepth(depth);
  const { length } = items;
  putLength(length, 0x90, 15, 0xdb);
  let i = 0;
  try {
    for (; i < length; i++) put(items[i], depth + 1);
  } catch (reason) {
    throw within(i, reason);
  }
}

function putMap(map: ReadonlyMap<unknown, unknown>, depth: number): void {
  checkDepth(depth);
  const members = [...map];
  putLength(members.length, 0x80, 15, 0xdd);
  for (const [key, value] of members) {
    try {
      put(key, depth + 1);
      put(value, depth + 1);
    } catch (reason) {
      throw within(key, reason);
    }
  }
}

/** Each member is read once: a getter need not say the same twice. */
function putRecord(record: Record<string, unknown>, depth: number): void {
  checkDepth(depth);
  const names = Object.keys(record);
  const header = size - start;
  putLength(names.length, 0x80, 15, 0xdd);
  let count = 0;
  let name = '';
  try {
    for (name of names) {
      const value = record[name];
      if (value === undefined || (name === 'toJSON' && typeof value === 'function')) continue;
      putString(name);
      put(value, depth + 1);
      count++;
    }
  } catch (reason) {
    throw within(name, reason);
  }
  if (count === names.length) return;
  // the header keeps its width
  if (names.length <= 15) chunk[start + header] = 0x80 | count;
  else chunk.writeUIntBE(count, start + header + 1, names.length < 0x1_0000 ? 2 : 4);
}

function putTag(tag: number): void {
  need(1);
  chunk[size++] = tag;
}

function putBytes(bytes: Uint8Array): void {
  need(bytes.length);
  chunk.set(bytes, size);
  size += bytes.length;
}

/** The header of something counted; the tags for 16 and 32 bits follow `tag8`. */
function putLength(count: number, fix: number, fixMax: number, tag8: number): void {
  need(5);
  if (count <= fixMax && fix >= 0) chunk[size++] = fix | count;
  else if (count < 0x100 && (tag8 === 0xc4 || tag8 === 0xd9)) putTagged(tag8, count, 1);
  else if (count < 0x1_0000) putTagged(tag8 + 1, count, 2);
  else putTagged(tag8 + 2, count, 4);
}

function putString(text: string): void {
  const { length } = text;
  if (length < 32 && putShortAscii(text)) return;
  if (length >= 32 && length < 0x100) {
    // as a rule a character takes one byte, and asking first would take as long as writing
    need(2 + 3 * length);
    if (chunk.write(text, size + 2, 3 * length, 'utf8') === length) {
      putTagged(0xd9, length, 1);
      size += length;
      return;
    }
  }
  const bytes = Buffer.byteLength(text);
  if (bytes !== text.length && !isForAll && !text.isWellFormed()) {
    throw new Unwritable('text with half a character (a lone surrogate)');
  }
  putLength(bytes, 0xa0, 31, 0xd9);
  need(bytes);
  size += chunk.write(text, size, bytes, 'utf8');
}

/** @returns false, with nothing written, if `text` is not ASCII. */
function putShortAscii(text: string): boolean {
  const { length } = text;
  need(1 + length);
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return false;
    chunk[size + 1 + i] = code;
  }
  chunk[size] = 0xa0 | length;
  size += 1 + length;
  return true;
}

function putNumber(value: number): void {
  need(9);
  if (value > 0 && (value | 0) === value) return putUint(value);
  const isWide = value > 0xffff_ffff || value < -0x8000_0000;
  if ((isWide && isForAll) || !Number.isSafeInteger(value) || Object.is(value, -0)) {
    chunk[size] = 0xcb;
    chunk.writeDoubleBE(value, size + 1);
    size += 9;
  } else if (value >= 0) putUint(value);
  else putNegative(value);
}

function putUint(value: number): void {
  if (value < 0x80) chunk[size++] = value;
  else if (value < 0x100) putTagged(0xcc, value, 1);
  else if (value < 0x1_0000) putTagged(0xcd, value, 2);
  else if (value < TWO_32) putTagged(0xce, value, 4);
  else put64(0xcf, value);
}

function putNegative(value: number): void {
  if (value >= -0x20) chunk[size++] = value;
  else if (value >= -0x80) putTagged(0xd0, value, 1);
  else if (value >= -0x8000) putTagged(0xd1, value, 2);
  else if (value >= -0x8000_0000) putTagged(0xd2, value, 4);
  else put64(0xd3, value);
}

const TWO_32 = 0x1_0000_0000;

function put64(tag: number, value: number): void {
  const high = Math.floor(value / TWO_32);
  putTagged(tag, high, 4);
  putWide(value - high * TWO_32, 4);
}

/** There must be room for it. */
function putTagged(tag: number, value: number, bytes: number): void {
  chunk[size++] = tag;
  putWide(value, bytes);
}

/** The lowest `bytes` of an integer, the highest of them first. */
function putWide(value: number, bytes: number): void {
  for (let shift = 8 * (bytes - 1); shift >= 0; shift -= 8) chunk[size++] = value >> shift;
}

function putBigInt(value: bigint): void {
  if (value >= Number.MIN_SAFE_INTEGER && value <= Number.MAX_SAFE_INTEGER) {
    return putNumber(Number(value));
  }
  if (BigInt.asIntN(64, value) !== value && BigInt.asUintN(64, value) !== value) {
    return refuse('an integer of more than 64 bits');
  }
  need(9);
  chunk[size] = value < 0n ? 0xd3 : 0xcf;
  size =
    value < 0n ? chunk.writeBigInt64BE(value, size + 1) : chunk.writeBigUInt64BE(value, size + 1);
}
