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
    if (value >>> 0 === value) {
      bytes[this.#at] = 0xce;
      this.#at = bytes.writeUInt32BE(value, this.#at + 1);
    } else {
      bytes[this.#at] = 0xcb;
      this.#at = bytes.writeDoubleBE(value, this.#at + 1);
    }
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
    const bytes = this.#bytes;
    let at = this.#at;
    bytes[at++] = 0xa0 | name.length;
    for (let i = 0; i < name.length; i += 1) bytes[at++] = name.charCodeAt(i);
    this.#at = at;
    this.#count += 1;
    return bytes;
  }
}

/** Returns the header of a list of up to 65,535 items. */
export function listHeader(count: number): Uint8Array {
  return Uint8Array.of(0xdc, count >> 8, count & 0xff);
}
