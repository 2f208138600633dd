import { inspect, types } from 'node:util';
import { DETACHED, isDetached } from '../../util/detached.ts';
import {
  findClassLoss,
  findExtraField,
  findFieldLoss,
  findInstanceLoss,
  findMapLoss,
  UNDEFINED_ITEM,
} from './loss.ts';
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

/** The rules of `packExact`, `pack` and `packPortable`. */
type Rules = 'exact' | 'converting' | 'portable';

/**
 * Prepares a value for msgpackr. It rejects what cannot be stored and copies the rest into plain
 * data, so getters and `toJSON` run once and msgpackr runs no application code.
 *
 * The resulting bytes must never change: replicas store encoded replies and compare their digests.
 */
export class ValueValidator {
  /** An upper bound of the encoded size of everything validated so far. */
  bytesMax = 0;
  readonly #isExact: boolean;
  readonly #isPortable: boolean;

  constructor(rules: Rules) {
    this.#isExact = rules === 'exact';
    this.#isPortable = rules === 'portable';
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
      : this.#rejectOrNull(`a ${typeof value}; leave it out`);
  }

  #rejectOrNull(description: string): null {
    if (this.#isPortable) return null;
    throw new UnsupportedValue(description);
  }

  #string(text: string): string {
    this.bytesMax += 3 * text.length;
    // `packPortable` must not throw, so it lets msgpackr write U+FFFD for a lone surrogate.
    if (this.#isPortable || text.isWellFormed()) return text;
    throw new UnsupportedValue(
      'a string with a lone surrogate, which UTF-8 cannot encode; use toWellFormed()',
    );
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
      return this.#rejectOrNull('an integer of more than 64 bits; use a string');
    }
    if (value < 0n) return value;
    const bytes = Buffer.alloc(9, 0xcf);
    bytes.writeBigUInt64BE(value, 1);
    return new Raw(bytes);
  }

  /** @param callsToJson is false for the result of `toJSON`, on which JSON does not call it again. */
  #object(value: object, depth: number, callsToJson = true): unknown {
    if (Array.isArray(value)) return this.#array(value, depth);
    const prototype: object | null = Object.getPrototypeOf(value);
    const isPlain = prototype === Object.prototype || prototype === null;
    if (prototype === null && JSON.isRawJSON(value))
      return this.#rejectOrNull('a result of JSON.rawJSON; use a string or a bigint');
    const fields = value as Fields;
    const hasToJson = callsToJson && typeof fields['toJSON'] === 'function';
    const builtIn = isPlain ? undefined : this.#builtIn(value, depth, hasToJson);
    if (builtIn !== undefined) {
      if (this.#isExact && !(value instanceof Raw)) reject(findClassLoss(value, prototype));
      return builtIn;
    }
    if (hasToJson) return this.#json(fields, depth);
    return isPlain ? this.#record(fields, depth) : this.#instance(fields, depth);
  }

  /** Handles classes that have a msgpack type, from any realm. Returns undefined for others. */
  #builtIn(value: object, depth: number, hasToJson: boolean): unknown {
    if (value instanceof Raw) return this.#raw(value.bytes);
    if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
      return this.#isExact && !types.isUint8Array(value) ? undefined : this.#binary(value);
    if (value instanceof Map || types.isMap(value))
      return this.#isExact && hasToJson ? undefined : this.#map(value, depth);
    return types.isDate(value) ? this.#date(value) : undefined;
  }

  #json(value: Fields, depth: number): unknown {
    const json: unknown = (value['toJSON'] as () => unknown)();
    if (typeof json !== 'object' || json === null || Array.isArray(json) || !('toJSON' in json))
      return this.#value(json, depth);
    // A class that returns itself has declared that its public fields are all its data.
    if (this.#isExact && json !== value) return this.#object(json, depth, false);
    const builtIn = this.#builtIn(json, depth, false);
    return builtIn === undefined ? this.#record(json as Fields, depth) : builtIn;
  }

  #instance(value: Fields, depth: number): unknown {
    const isThenable = typeof value['then'] === 'function';
    if (this.#isExact) {
      if (!isThenable) reject(findInstanceLoss(value, Object.getPrototypeOf(value)));
    } else if (value instanceof Set || types.isSet(value)) return this.#array([...value], depth);
    else if (value instanceof Error || Error.isError(value)) {
      return this.#array([value.name, value.message, value.cause], depth);
    } else if (types.isRegExp(value)) return this.#array([value.source, value.flags], depth);
    if (isThenable) return this.#rejectOrNull('a promise: is an await missing?');
    if (types.isBoxedPrimitive(value)) {
      return this.#rejectOrNull(`a boxed ${typeof value.valueOf()}; use valueOf()`);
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

  #binary(value: ArrayBufferView | ArrayBufferLike): Uint8Array | null {
    if (isDetached(value)) return this.#rejectOrNull(DETACHED);
    this.bytesMax += value.byteLength;
    if (value instanceof Uint8Array) return value;
    if (!ArrayBuffer.isView(value)) return new Uint8Array(value);
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }

  #date(date: Date): unknown {
    const millis = date.getTime();
    if (Number.isNaN(millis)) return this.#rejectOrNull('an invalid date; use null');
    if (this.#isExact) reject(findExtraField(date, 0));
    const override = timestampOverride(date);
    return override === null ? new Date(millis) : this.#raw(override);
  }

  #array(items: readonly unknown[], depth: number): unknown[] {
    checkDepth(depth);
    const copy = this.#isExact ? copyItems(items) : Array.from(items);
    let i = 0;
    try {
      for (; i < copy.length; i++) copy[i] = this.#value(copy[i], depth + 1);
    } catch (error) {
      throw addToPath(i, error);
    }
    return copy;
  }

  #map(map: ReadonlyMap<unknown, unknown>, depth: number): Map<unknown, unknown> {
    checkDepth(depth);
    if (this.#isExact) reject(findMapLoss(map));
    const copy = new Map<unknown, unknown>();
    for (const [key, value] of [...map]) {
      try {
        if (this.#isExact && (key === undefined || value === undefined)) reject(UNDEFINED_ITEM);
        const bytesMaxBefore = this.bytesMax;
        const validated = this.#value(key, depth + 1);
        if (this.#isExact && isKeyChanged(key, validated)) reject(CHANGED_KEY);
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
    if (this.#isExact) reject(findFieldLoss(record));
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

function reject(loss: string | null): void {
  if (loss !== null) throw new UnsupportedValue(loss);
}

/** Copies an array that has neither gaps nor other data. */
function copyItems(items: readonly unknown[]): unknown[] {
  if (items.includes(undefined)) {
    // biome-ignore lint/complexity/useIndexOf: `indexOf` skips the holes of a sparse array
    const index = items.findIndex((item) => item === undefined);
    throw addToPath(index, new UnsupportedValue(UNDEFINED_ITEM));
  }
  const prototype: object | null = Object.getPrototypeOf(items);
  if (prototype !== Array.prototype) reject(findClassLoss(items, prototype));
  // This also lists the extra properties, without making a string of each index.
  const copy = Object.values(items);
  if (copy.length !== items.length) reject(findExtraField(items, items.length));
  return copy;
}

const CHANGED_KEY = 'under a key of a Map that would be read back as another type; use [...map]';

/** Such a key would no longer find its entry, and could replace another one. */
function isKeyChanged(key: unknown, validated: unknown): boolean {
  if (typeof key === 'bigint') return Number.isSafeInteger(Number(key));
  return typeof key === 'object' && key !== null && (typeof validated !== 'object' || !validated);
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
  throw new UnsupportedValue(
    `circular or nested deeper than ${DEPTH_MAX} levels; refer to objects by an ID`,
  );
}

/**
 * Collects the path of the value while the stack unwinds, so valid input has no path-tracking cost.
 */
class UnsupportedValue extends Error {
  readonly reversedPath: unknown[] = [];

  describe(): string {
    const steps = this.reversedPath.toReversed().map((step, i) => {
      if (typeof step !== 'string') return `[${inspect(step, { depth: -1 })}]`;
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
