import { types } from 'node:util';
import { DETACHED, isDetached } from '../../util/detached.ts';
import { encode, Uint64 } from './packr.ts';
import { Raw } from './raw.ts';
import { timestampOverride } from './timestamp.ts';
import { DEPTH_MAX, valueEnd } from './walk.ts';

type Fields = Record<string, unknown>;

/**
 * The maximum size of a value, excluding its variable-length content. The worst case is a 96-bit
 * timestamp.
 */
const VALUE_OVERHEAD_BYTES = 15;
/** msgpackr would write -0 as the integer 0. */
const NEGATIVE_ZERO = new Raw(Buffer.from('cb8000000000000000', 'hex'));

/**
 * Prepares a value for msgpackr. It rejects what cannot be stored and copies the rest into plain
 * data, so getters and `toJSON` run once and msgpackr runs no application code.
 *
 * The resulting bytes must never change: replicas store encoded replies and compare their digests.
 */
export class ValueValidator {
  /** An upper bound of the encoded size of everything validated so far. */
  bytesMax = 0;
  readonly #isPortable: boolean;

  /** @param isPortable whether to apply the rules of `packPortable` instead of those of `pack`. */
  constructor(isPortable: boolean) {
    this.#isPortable = isPortable;
  }

  /** Returns the copy to encode, or throws a RangeError with the path of an unsupported value. */
  validate(value: unknown, depth: number): unknown {
    try {
      return this.#value(value, depth);
    } catch (error) {
      throw error instanceof UnsupportedValue ? new RangeError(error.describe()) : error;
    }
  }

  #value(value: unknown, depth: number): unknown {
    this.bytesMax += VALUE_OVERHEAD_BYTES;
    if (typeof value === 'string') return this.#string(value);
    if (typeof value === 'number') return this.#number(value);
    if (typeof value === 'boolean') return value;
    if (value === null || value === undefined) return null;
    if (typeof value === 'object') return this.#object(value, depth);
    return typeof value === 'bigint'
      ? this.#bigint(value)
      : this.#rejectOrNull(`a ${typeof value}`);
  }

  #rejectOrNull(description: string): null {
    if (this.#isPortable) return null;
    throw new UnsupportedValue(description);
  }

  #string(text: string): string {
    this.bytesMax += 3 * text.length;
    // `packPortable` must not throw, so it lets msgpackr write U+FFFD for a lone surrogate.
    if (this.#isPortable || text.isWellFormed()) return text;
    throw new UnsupportedValue('a string with a lone surrogate, which UTF-8 cannot encode');
  }

  #number(value: number): unknown {
    if (value === 0) return Object.is(value, -0) ? NEGATIVE_ZERO : 0;
    const isWide = value > 0xffff_ffff || value < -0x8000_0000;
    if (!isWide || this.#isPortable || !Number.isSafeInteger(value)) return value;
    return value < 0 ? BigInt(value) : new Uint64(value);
  }

  #bigint(value: bigint): unknown {
    if (Number.isSafeInteger(Number(value))) return this.#number(Number(value));
    if (value < -(2n ** 63n) || value >= 2n ** 64n) {
      return this.#rejectOrNull('an integer of more than 64 bits');
    }
    if (value < 0n) return value;
    const bytes = Buffer.alloc(9, 0xcf);
    bytes.writeBigUInt64BE(value, 1);
    return new Raw(bytes);
  }

  #object(value: object, depth: number): unknown {
    if (Array.isArray(value)) return this.#array(value, depth);
    const prototype: unknown = Object.getPrototypeOf(value);
    const isPlain = prototype === Object.prototype || prototype === null;
    if (prototype === null && JSON.isRawJSON(value))
      return this.#rejectOrNull('a result of JSON.rawJSON');
    const builtIn = isPlain ? undefined : this.#builtIn(value, depth);
    if (builtIn !== undefined) return builtIn;
    const fields = value as Fields;
    if (typeof fields['toJSON'] === 'function') return this.#json(fields, depth);
    return isPlain ? this.#record(fields, depth) : this.#instance(fields, depth);
  }

  /** Handles classes that have a msgpack type, from any realm. Returns undefined for others. */
  #builtIn(value: object, depth: number): unknown {
    if (ArrayBuffer.isView(value)) return this.#binary(value);
    if (value instanceof Raw) return this.#raw(value.bytes);
    if (types.isAnyArrayBuffer(value)) return this.#binary(value);
    if (value instanceof Map || types.isMap(value)) return this.#map(value, depth);
    return types.isDate(value) ? this.#date(value) : undefined;
  }

  /** As in JSON, `toJSON` is not called again on its own result. */
  #json(value: Fields, depth: number): unknown {
    const json: unknown = (value['toJSON'] as () => unknown)();
    const isObject = typeof json === 'object' && json !== null && !Array.isArray(json);
    if (!isObject || !('toJSON' in json)) return this.#value(json, depth);
    const builtIn = this.#builtIn(json, depth);
    return builtIn === undefined ? this.#record(json as Fields, depth) : builtIn;
  }

  #instance(value: Fields, depth: number): unknown {
    if (value instanceof Set || types.isSet(value)) return this.#array([...value], depth);
    if (value instanceof Error || Error.isError(value)) {
      return this.#array([value.name, value.message, value.cause], depth);
    }
    if (types.isRegExp(value)) return this.#array([value.source, value.flags], depth);
    if (typeof value['then'] === 'function')
      return this.#rejectOrNull('a promise: is an await missing?');
    if (types.isBoxedPrimitive(value)) {
      return this.#rejectOrNull(`a boxed ${typeof value.valueOf()}`);
    }
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if (kind !== 'Object' && Object.keys(value).length === 0) {
      return this.#rejectOrNull(`an object of type ${kind}, which has no enumerable properties`);
    }
    return this.#record(value, depth);
  }

  #raw(bytes: Uint8Array): unknown {
    // Anything but exactly one value would corrupt the message around it.
    if (!this.#isPortable && valueEnd(bytes, 0) !== bytes.length) {
      return this.#rejectOrNull('a Raw that does not contain exactly one msgpack value');
    }
    this.bytesMax += bytes.length;
    return new Raw(bytes);
  }

  /** A typed array is stored as its bytes; the element type is not kept. */
  #binary(value: ArrayBufferView | ArrayBufferLike): Uint8Array | null {
    if (isDetached(value)) return this.#rejectOrNull(DETACHED);
    this.bytesMax += value.byteLength;
    if (value instanceof Uint8Array) return value;
    if (!ArrayBuffer.isView(value)) return new Uint8Array(value);
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }

  #date(date: Date): unknown {
    const millis = date.getTime();
    if (Number.isNaN(millis)) return this.#rejectOrNull('an invalid date');
    const override = timestampOverride(date);
    return override === null ? new Date(millis) : this.#raw(override);
  }

  #array(items: readonly unknown[], depth: number): unknown[] {
    checkDepth(depth);
    const { length } = items;
    const copy: unknown[] = new Array(length);
    let i = 0;
    try {
      for (; i < length; i++) copy[i] = this.#value(items[i], depth + 1);
    } catch (error) {
      throw addToPath(i, error);
    }
    return copy;
  }

  #map(map: ReadonlyMap<unknown, unknown>, depth: number): Map<unknown, unknown> {
    checkDepth(depth);
    const copy = new Map<unknown, unknown>();
    for (const [key, value] of [...map]) {
      try {
        const bytesMaxBefore = this.bytesMax;
        const validated = this.#value(key, depth + 1);
        // Distinct keys such as 1 and 1n can become equal here, and neither entry may be dropped.
        const uniqueKey = copy.has(validated)
          ? new Raw(encode(validated, this.bytesMax - bytesMaxBefore))
          : validated;
        copy.set(uniqueKey, this.#value(value, depth + 1));
      } catch (error) {
        throw addToPath(key, error);
      }
    }
    return copy;
  }

  #record(record: Fields, depth: number): unknown {
    checkDepth(depth);
    const bytesMaxBefore = this.bytesMax;
    const names = Object.keys(record);
    const copy: Fields = {};
    let count = 0;
    let name = '';
    try {
      for (name of names) {
        const value = record[name];
        if (value === undefined || (name === 'toJSON' && typeof value === 'function')) continue;
        this.bytesMax += VALUE_OVERHEAD_BYTES;
        this.#string(name);
        const validated = this.#value(value, depth + 1);
        if (name !== '__proto__') copy[name] = validated;
        else Object.defineProperty(copy, name, { value: validated, enumerable: true });
        count++;
      }
    } catch (error) {
      throw addToPath(name, error);
    }
    if (mapHeaderBytes(count) === mapHeaderBytes(names.length)) return copy;
    return withWideHeader(encode(copy, this.bytesMax - bytesMaxBefore), count, names.length);
  }
}

function mapHeaderBytes(count: number): number {
  return count < 16 ? 1 : count < 0x1_0000 ? 3 : 5;
}

/**
 * Rewrites the header of `map` with the width that it would need if no field had been omitted.
 * Nodes of every version encode maps this way, and their bytes must match.
 */
function withWideHeader(map: Buffer, count: number, countWithOmitted: number): Raw {
  const width = mapHeaderBytes(countWithOmitted);
  const header = Buffer.alloc(width, width === 3 ? 0xde : 0xdf);
  header.writeUIntBE(count, 1, width - 1);
  return new Raw(Buffer.concat([header, map.subarray(mapHeaderBytes(count))]));
}

function checkDepth(depth: number): void {
  if (depth < DEPTH_MAX) return;
  throw new UnsupportedValue(`circular or nested deeper than ${DEPTH_MAX} levels`);
}

/**
 * Collects the path of the value while the stack unwinds, so valid input has no path-tracking cost.
 */
class UnsupportedValue extends Error {
  readonly reversedPath: unknown[] = [];

  describe(): string {
    const steps = this.reversedPath.toReversed().map((step, i) => {
      if (typeof step !== 'string') return `[${String(step)}]`;
      if (!/^[\w$]{1,40}$/.test(step)) return `[${JSON.stringify(step.slice(0, 40))}]`;
      return i === 0 ? step : `.${step}`;
    });
    const path = steps.length > 12 ? `${steps.slice(0, 12).join('')}…` : steps.join('');
    return `${path || 'the value'} is ${this.message}`;
  }
}

function addToPath(step: unknown, error: unknown): unknown {
  if (error instanceof UnsupportedValue) error.reversedPath.push(step);
  return error;
}
