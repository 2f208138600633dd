import { pack } from '../../protocol/msgpack/encode.ts';
import { UnsupportedValueError } from '../../util/errors.ts';
import { TAG, TYPED_ARRAYS } from './tags.ts';

/** The size of a chunk. Encoding one takes a few milliseconds. */
const CHUNK_TOKENS = 8192;
const CHUNK_BYTES = 1 << 20;
/** Listing the keys of a longer array, to find properties that are not elements, costs too much. */
const INSPECTED_ARRAY_LENGTH_MAX = 256;
/** Growing a larger map would block the event loop while its entries are rehashed. */
const IDS_PER_MAP = 1 << 19;
const PATH_STEPS_MAX = 12;
const HOLE = Symbol('hole');

const BINARY_TYPES: ReadonlyMap<unknown, string> = new Map(
  Object.entries({ ...TYPED_ARRAYS, Buffer, ArrayBuffer }).map(([name, type]) => [
    type.prototype,
    name,
  ]),
);

/** A container whose children are being encoded. */
type Frame = {
  readonly tag: number;
  readonly source: object;
  readonly count: number;
  /** The property names of an object, or an iterator over the keys of a map or set. */
  readonly keys: readonly PropertyKey[] | Iterator<unknown> | null;
  /** An iterator over the values of a map, which is faster than looking each one up. */
  readonly values: Iterator<unknown> | null;
  position: number;
  key: unknown;
};

/**
 * Encodes a value in chunks, so that `ExactDecoder` restores it exactly, including shared objects
 * and cycles. The value must not change until the last chunk is encoded.
 */
export class ExactEncoder {
  /** The number of tokens encoded so far. */
  tokens = 0;
  readonly #rootName: string;
  readonly #stack: Frame[];
  readonly #ids: Map<object, number>[] = [new Map()];
  #objectCount = 0;
  #tags: number[] = [];
  #values: unknown[] = [];
  #bytes = 0;

  /** @param rootName the name of the value in error messages. */
  constructor(value: unknown, rootName: string) {
    this.#rootName = rootName;
    this.#stack = [
      { tag: TAG.array, source: [value], count: 1, keys: null, values: null, position: 0, key: 0 },
    ];
  }

  get isDone(): boolean {
    return this.#stack.length === 0;
  }

  /** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
  nextChunk(): Buffer {
    const stack = this.#stack;
    this.#tags = [];
    this.#values = [];
    this.#bytes = 0;
    while (stack.length > 0) {
      const frame = stack[stack.length - 1] as Frame;
      if (frame.position === frame.count) stack.pop();
      else if (this.#tags.length === CHUNK_TOKENS || this.#bytes >= CHUNK_BYTES) break;
      else this.#encode(this.#nextChild(frame));
    }
    this.tokens += this.#tags.length;
    return pack([Buffer.from(this.#tags), this.#values]);
  }

  #nextChild(frame: Frame): unknown {
    const { tag, source, keys } = frame;
    const position = frame.position++;
    if (tag === TAG.array) {
      frame.key = position;
      return position in source ? (source as unknown[])[position] : HOLE;
    }
    if (tag === TAG.set || position % 2 === 0) {
      frame.key = Array.isArray(keys)
        ? keys[position / 2]
        : (keys as Iterator<unknown>).next().value;
      return frame.key;
    }
    if (frame.values) return frame.values.next().value;
    const property = Object.getOwnPropertyDescriptor(source, frame.key as string);
    if (property?.get || property?.set) this.#reject('a getter or setter');
    if (!property?.enumerable) this.#reject('a property that is not enumerable');
    return property.value;
  }

  #encode(value: unknown): void {
    switch (typeof value) {
      case 'string':
        this.#bytes += value.length;
        if (value.isWellFormed()) return this.#add(TAG.primitive, value);
        return this.#add(TAG.utf16, Buffer.from(value, 'utf16le'));
      case 'number':
        if (Object.is(value, -0)) return this.#add(TAG.negativeZero, 0);
        return this.#add(TAG.primitive, value);
      case 'boolean':
        return this.#add(TAG.primitive, value);
      case 'undefined':
        return this.#add(TAG.undefined, 0);
      case 'bigint':
        return this.#add(TAG.bigint, value.toString(16));
      case 'object':
        return value === null ? this.#add(TAG.primitive, null) : this.#encodeObject(value);
      default:
        return value === HOLE ? this.#add(TAG.hole, 0) : this.#reject(`a ${typeof value}`);
    }
  }

  #encodeObject(value: object): void {
    const id = this.#findOrRegister(value);
    if (id !== null) return this.#add(TAG.reference, id);
    const prototype: object | null = Object.getPrototypeOf(value);
    if (prototype === Object.prototype || prototype === null) {
      const keys = Reflect.ownKeys(value);
      const tag = prototype === null ? TAG.objectWithoutPrototype : TAG.object;
      return this.#open(tag, value, 2 * keys.length, keys);
    }
    if (prototype === Array.prototype) return this.#encodeArray(value as unknown[]);
    const binaryType = BINARY_TYPES.get(prototype);
    if (binaryType !== undefined) return this.#encodeBinary(binaryType, value);
    if (
      prototype !== Map.prototype &&
      prototype !== Set.prototype &&
      prototype !== Date.prototype
    ) {
      this.#reject(`an instance of ${prototype.constructor?.name || 'a class'}`);
    }
    if (Reflect.ownKeys(value).length > 0) this.#reject('a built-in object with extra properties');
    if (value instanceof Map) this.#open(TAG.map, value, 2 * value.size, value.keys());
    else if (value instanceof Set) this.#open(TAG.set, value, value.size, value.keys());
    else this.#add(TAG.date, (value as Date).getTime());
  }

  #encodeArray(array: readonly unknown[]): void {
    if (array.length <= INSPECTED_ARRAY_LENGTH_MAX) {
      // Indexes come first, so any other property is the last key.
      const lastKey = Object.keys(array).at(-1) ?? '0';
      if (!/^\d+$/.test(lastKey)) this.#reject(`an array with the extra property ${lastKey}`);
    }
    this.#open(TAG.array, array, array.length, null);
  }

  #encodeBinary(type: string, value: object): void {
    const bytes = ArrayBuffer.isView(value)
      ? Buffer.from(value.buffer, value.byteOffset, value.byteLength)
      : Buffer.from(value as ArrayBuffer);
    this.#bytes += bytes.length;
    this.#add(TAG.binary, [type, bytes]);
  }

  /** Returns the ID of an object that was encoded before. Otherwise assigns one and returns null. */
  #findOrRegister(value: object): number | null {
    for (const ids of this.#ids) {
      const id = ids.get(value);
      if (id !== undefined) return id;
    }
    const newest = this.#ids[this.#ids.length - 1] as Map<object, number>;
    if (newest.set(value, this.#objectCount++).size === IDS_PER_MAP) this.#ids.push(new Map());
    return null;
  }

  #open(tag: number, source: object, count: number, keys: Frame['keys']): void {
    this.#add(tag, count);
    const values = source instanceof Map ? source.values() : null;
    this.#stack.push({ tag, source, count, keys, values, position: 0, key: null });
  }

  #add(tag: number, value: unknown): void {
    this.#tags.push(tag);
    this.#values.push(value);
  }

  #reject(description: string): never {
    const steps = this.#stack.slice(1).map(formatStep);
    if (steps.length > PATH_STEPS_MAX)
      steps.splice(PATH_STEPS_MAX / 2, steps.length - PATH_STEPS_MAX, '…');
    throw new UnsupportedValueError(
      `${this.#rootName}${steps.join('')} is ${description}, which cannot be restored exactly; use ` +
        'plain objects, arrays, Map, Set, Date, bigint and binary data',
    );
  }
}

function formatStep({ tag, key, position }: Frame): string {
  if (tag === TAG.array) return `[${key}]`;
  if (tag === TAG.set) return `.values()[${position - 1}]`;
  if (tag === TAG.map && (position % 2 === 1 || typeof key === 'object')) {
    return `.${position % 2 === 1 ? 'keys' : 'values'}()[${Math.floor((position - 1) / 2)}]`;
  }
  const literal = typeof key === 'string' ? JSON.stringify(key.slice(0, 64)) : String(key);
  if (tag === TAG.map) return `.get(${literal})`;
  return typeof key === 'string' && /^[a-z_$][\w$]{0,63}$/i.test(key) ? `.${key}` : `[${literal}]`;
}
