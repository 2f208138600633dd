import { type Header, readHeader } from './header.ts';
import { u32 } from './walk.ts';

/**
 * The msgpack timestamp extension. A Date holds milliseconds and a timestamp holds nanoseconds, so
 * a decoded Date keeps its original bytes whenever encoding its time would give different ones.
 * @see https://github.com/msgpack/msgpack/blob/master/spec.md#timestamp-extension-type
 */

/** Whole seconds since 1970, rounded down, and the nanoseconds after them (0 to 999,999,999). */
export type ExactTime = { readonly seconds: number; readonly nanoseconds: number };

const TIMESTAMP_TYPE = 0xff;
const TWO_POW_32 = 0x1_0000_0000;
export const NANOSECONDS_PER_SECOND = 1_000_000_000n;

/** Returns the nanoseconds since 1970 of an extension that is a timestamp, and otherwise null. */
export function readTimestamp(source: Buffer, header: Header): bigint | null {
  const time = readFields(source, header);
  return time && BigInt(time.seconds) * NANOSECONDS_PER_SECOND + BigInt(time.nanoseconds);
}

/** Decodes one complete extension. Returns null unless it is a timestamp that a Date can hold. */
export function decodeTimestamp(extension: Buffer): Date | null {
  const time = readTime(extension);
  if (time === null) return null;
  const date = new Date(time.seconds * 1000 + Math.floor(time.nanoseconds / 1e6));
  if (Number.isNaN(date.getTime())) return null;
  if (!isDefaultEncoding(extension, time)) SharedDecodedDate.attach(date, extension);
  return date;
}

/** Returns the bytes to write for a valid Date, or null if msgpackr writes the right ones. */
export function timestampOverride(date: Date): Buffer | null {
  const original = SharedDecodedDate.bytesOf(date);
  const millis = date.getTime();
  if (original !== null || millis < TWO_POW_32 * 1000 || millis >= 4 * TWO_POW_32 * 1000)
    return original;
  // Nodes of every version write the years 2106 to 2514 in 96 bits; msgpackr would use 64.
  const { seconds, nanoseconds } = exactTime(date);
  const bytes = Buffer.alloc(15, Uint8Array.of(0xc7, 12, TIMESTAMP_TYPE));
  bytes.writeUInt32BE(nanoseconds, 3);
  bytes.writeBigInt64BE(BigInt(seconds), 7);
  return bytes;
}

/** Returns the time of a valid Date, with the full precision of the timestamp it was decoded from. */
export function exactTime(date: Date): ExactTime {
  const original = SharedDecodedDate.bytesOf(date);
  const time = original && readTime(original);
  if (time) {
    // The nanoseconds field can hold more than a second, although the spec forbids that.
    const carry = Math.floor(time.nanoseconds / 1e9);
    return { seconds: time.seconds + carry, nanoseconds: time.nanoseconds % 1e9 };
  }
  const seconds = Math.floor(date.getTime() / 1000);
  return { seconds, nanoseconds: (date.getTime() - seconds * 1000) * 1e6 };
}

function readTime(extension: Buffer): ExactTime | null {
  const time = readFields(extension, readHeader(extension, 0));
  return time && { seconds: Number(time.seconds), nanoseconds: time.nanoseconds };
}

/** Parses the three formats of a timestamp. Returns null for any other extension. */
function readFields(
  source: Buffer,
  { start, length }: Header,
): { readonly seconds: number | bigint; readonly nanoseconds: number } | null {
  if (source[start - 1] !== TIMESTAMP_TYPE) return null;
  const firstWord = u32(source, start);
  switch (length) {
    case 4:
      return { seconds: firstWord, nanoseconds: 0 };
    case 8:
      return {
        seconds: (firstWord & 3) * TWO_POW_32 + u32(source, start + 4),
        nanoseconds: firstWord >>> 2,
      };
    case 12:
      return { seconds: source.readBigInt64BE(start + 4), nanoseconds: firstWord };
    default:
      return null;
  }
}

/** Whether `pack` writes these same bytes for a new Date of this time. */
function isDefaultEncoding(extension: Buffer, { seconds, nanoseconds }: ExactTime): boolean {
  if (nanoseconds % 1e6 !== 0 || nanoseconds >= 1e9) return false;
  if (seconds < 0 || seconds >= TWO_POW_32) return extension[0] === 0xc7 && extension[1] === 12;
  return extension[0] === (nanoseconds === 0 ? 0xd6 : 0xd7);
}

/** A base class that returns its argument, so a subclass adds its private fields to that object. */
class ExistingObject {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: this is the purpose of the class
    return object;
  }
}

/**
 * Private fields on an ordinary Date. Its prototype and properties stay as they are, so equality
 * checks see a plain Date. A WeakMap would do the same, but slows down with millions of entries.
 */
class DecodedDate extends ExistingObject {
  readonly #millis: number;
  /**
   * The original encoding, as Latin-1 text. A small Buffer would retain its whole allocation pool.
   */
  readonly #bytes: string;

  private constructor(date: Date, extension: Buffer) {
    super(date);
    this.#millis = date.getTime();
    this.#bytes = extension.toString('latin1');
  }

  static attach(date: Date, extension: Buffer): void {
    new DecodedDate(date, extension);
  }

  static bytesOf(date: Date): Buffer | null {
    const isUnchanged = #millis in date && date.#millis === date.getTime();
    return isUnchanged ? Buffer.from(date.#bytes, 'latin1') : null;
  }
}

/**
 * Only the class that added a private field can read it. All copies of raftmq in a program therefore
 * use the class of the first one, so the signatures of its methods must not change.
 */
const SHARED_KEY = Symbol.for('raftmq.DecodedDate');
const globals = globalThis as { [SHARED_KEY]?: typeof DecodedDate };
globals[SHARED_KEY] ??= DecodedDate;
const SharedDecodedDate: typeof DecodedDate = globals[SHARED_KEY];
