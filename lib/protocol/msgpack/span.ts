import { Raw } from './raw.ts';
import {
  asBuffer,
  DEPTH_MAX,
  decodeName,
  decodeUtf8,
  numberAt,
  stringStart,
  valueEnd,
} from './walk.ts';

/**
 * The position of one encoded value in a message. Parsers pass spans around instead of `Raw` values,
 * because creating a Buffer view costs more than reading a small value.
 *
 * The `read` methods return null for a value of another type, and for malformed bytes.
 */
export class Span {
  readonly source: Buffer;
  readonly start: number;
  readonly end: number;

  constructor(source: Buffer, start: number, end: number) {
    this.source = source;
    this.start = start;
    this.end = end;
  }

  static of(bytes: Uint8Array): Span {
    return new Span(asBuffer(bytes), 0, bytes.length);
  }

  get length(): number {
    return this.end - this.start;
  }

  /** The first byte, which gives the type. An empty span has the tag that msgpack never uses. */
  get tag(): number {
    return this.start < this.end ? (this.source[this.start] as number) : 0xc1;
  }

  /** Whether the value is nil or msgpackr's `undefined`. Encoders write both for omitted fields. */
  get isNil(): boolean {
    const { source, start, tag, length } = this;
    if (tag !== 0xd4) return tag === 0xc0 && length === 1;
    return length === 3 && source[start + 1] === 0 && source[start + 2] === 0;
  }

  /** The offset of the content of a str or bin, and `start` for any other value. */
  get contentStart(): number {
    const { start, tag } = this;
    if (tag >= 0xc4 && tag <= 0xc6) return start + 1 + (1 << (tag - 0xc4));
    return Math.max(start, stringStart(this.source, start));
  }

  /** Returns a view of the value. */
  toRaw(): Raw {
    return new Raw(this.source.subarray(this.start, this.end));
  }

  /** Also returns null for invalid UTF-8. */
  readString(): string | null {
    const at = stringStart(this.source, this.start);
    return at >= 0 && this.#isOneValue() ? decodeUtf8(this.source, at, this.end) : null;
  }

  /** Like `readString`, for a short string that repeats, such as the name of an operation. */
  readName(): string | null {
    const at = stringStart(this.source, this.start);
    return at >= 0 && this.#isOneValue() ? decodeName(this.source, at, this.end) : null;
  }

  /** Decodes any integer or float. An integer outside the safe range becomes a bigint. */
  readNumber(): number | bigint | null {
    const { tag } = this;
    const isNumber = tag < 0x80 || tag >= 0xe0 || (tag >= 0xca && tag <= 0xd3);
    return isNumber && this.#isOneValue() ? numberAt(this.source, this.start) : null;
  }

  /** Decodes a non-negative safe integer from any integer or float. */
  readUint(): number | null {
    const value = this.readNumber();
    // Adding 0 turns -0 into 0.
    return Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) + 0 : null;
  }

  readBoolean(): boolean | null {
    if (this.length !== 1) return null;
    return this.tag === 0xc3 ? true : this.tag === 0xc2 ? false : null;
  }

  #isOneValue(): boolean {
    return valueEnd(this.source, this.start, DEPTH_MAX, this.end) === this.end;
  }
}
