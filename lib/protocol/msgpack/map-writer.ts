/** The size of the name and the value of a number, if the name has up to 14 characters. */
const FIELD_BYTES_MAX = 24;
const FIELDS_MAX = 15;

/**
 * Writes a map of up to 15 fields whose values are numbers or already encoded. For a small message,
 * that takes a fraction of the time that validation and msgpackr need, above all in a new process.
 * Names must be ASCII. As in `packPortable`, integers above 32 bits become float64.
 */
export class MapWriter {
  readonly #bytes: Buffer;
  #at = 1;
  #count = 0;

  /** @param encodedBytes The total size of everything that will be passed to `encoded` and `append`. */
  constructor(encodedBytes: number) {
    this.#bytes = Buffer.allocUnsafe(1 + FIELDS_MAX * FIELD_BYTES_MAX + encodedBytes);
  }

  /** Omits the field if `value` is null. */
  number(name: string, value: number | null): this {
    if (value === null) return this;
    const bytes = this.#name(name);
    this.#at = writeNumber(bytes, this.#at, value);
    return this;
  }

  /** Sets the field to true, or omits it. */
  flag(name: string, isSet: boolean): this {
    if (isSet) this.#name(name)[this.#at++] = 0xc3;
    return this;
  }

  /** Writes a string of up to 255 bytes, which count toward `encodedBytes`. */
  text(name: string, value: string): this {
    this.#at = writeShortString(this.#name(name), this.#at, value);
    return this;
  }

  encoded(name: string, value: Uint8Array): this {
    this.#name(name);
    return this.append(value);
  }

  /** Continues the value of the last field, as with the next item of a list. */
  append(value: Uint8Array): this {
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
    return this;
  }

  finish(): Buffer {
    this.#bytes[0] = 0x80 | this.#count;
    return this.#bytes.subarray(0, this.#at);
  }

  #name(name: string): Buffer {
    this.#at = writeName(this.#bytes, this.#at, name);
    this.#count += 1;
    return this.#bytes;
  }
}

/** Writes a list, as `MapWriter` writes a map. */
export class ListWriter {
  /** The size of a number, which exceeds that of any header. */
  static readonly ITEM_BYTES_MAX = 9;
  readonly #bytes: Buffer;
  #at: number;

  /** @param itemBytes An upper bound on the total size of the `count` items. */
  constructor(count: number, itemBytes: number) {
    this.#bytes = Buffer.allocUnsafe(5 + itemBytes);
    this.#bytes[0] = 0xdd;
    this.#at = this.#bytes.writeUInt32BE(count, 1);
  }

  /** Starts an item that is a list of the next `count` values, of which there are up to 15. */
  tuple(count: number): this {
    this.#bytes[this.#at++] = 0x90 | count;
    return this;
  }

  /** Starts an item that is a map of up to 15 fields, each of which is a `field` and a value. */
  record(count: number): this {
    this.#bytes[this.#at++] = 0x80 | count;
    return this;
  }

  field(name: string): this {
    this.#at = writeName(this.#bytes, this.#at, name);
    return this;
  }

  number(value: number | null): this {
    if (value === null) this.#bytes[this.#at++] = 0xc0;
    else this.#at = writeNumber(this.#bytes, this.#at, value);
    return this;
  }

  /** Writes a string of up to 255 bytes. */
  name(value: string): this {
    this.#at = writeShortString(this.#bytes, this.#at, value);
    return this;
  }

  /** Writes a string of up to 65,535 bytes. */
  text(value: string): this {
    const length = this.#bytes.write(value, this.#at + 3);
    this.#bytes[this.#at] = 0xda;
    this.#at = this.#bytes.writeUInt16BE(length, this.#at + 1) + length;
    return this;
  }

  encoded(value: Uint8Array): this {
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
    return this;
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.#at);
  }
}

function writeName(bytes: Buffer, at: number, name: string): number {
  bytes[at] = 0xa0 | name.length;
  for (let i = 0; i < name.length; i += 1) bytes[at + 1 + i] = name.charCodeAt(i);
  return at + 1 + name.length;
}

function writeNumber(bytes: Buffer, at: number, value: number): number {
  const isUint32 = value >>> 0 === value;
  bytes[at] = isUint32 ? 0xce : 0xcb;
  return isUint32 ? bytes.writeUInt32BE(value, at + 1) : bytes.writeDoubleBE(value, at + 1);
}

function writeShortString(bytes: Buffer, at: number, value: string): number {
  const length = bytes.write(value, at + 2);
  bytes[at] = 0xd9;
  bytes[at + 1] = length;
  return at + 2 + length;
}

/** Returns the header of a list of up to 65,535 items. */
export function listHeader(count: number): Uint8Array {
  return Uint8Array.of(0xdc, count >> 8, count & 0xff);
}
