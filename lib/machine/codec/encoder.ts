import { inspect, isDeepStrictEqual, types } from 'node:util';
import { pack } from '../../protocol/msgpack/encode.ts';
import { DETACHED, isDetached } from '../../util/detached.ts';
import { UnsupportedValueError } from '../../util/errors.ts';
import { findLock, type LayoutRecorder, type Lock } from './layout.ts';
import { TAG, TYPED_ARRAYS } from './tags.ts';

/** The size of a chunk. Encoding one takes a few milliseconds. */
const CHUNK_TOKENS = 8192;
const CHUNK_BYTES = 1 << 20;
/** Growing a larger map would block the event loop while its entries are rehashed. */
const IDS_PER_MAP = 1 << 19;
const PATH_STEPS_MAX = 12;
const HOLE = Symbol('hole');
const FLOAT16_INPUT =
  'a Float16Array, which only the state and results may contain; pass a Float32Array, and ' +
  'convert it in the handler';

/** The tags of consecutive tokens, and their values. */
export type Tokens = readonly [tags: readonly number[], values: readonly unknown[]];

export type EncoderOptions = {
  /** Rejects whatever decoding would lose even with the layout. Otherwise it is dropped. */
  readonly isState?: boolean;
  /** Rejects a `Float16Array`, because nodes of release 0.9.0 could not apply the command. */
  readonly isInput?: boolean;
  /** Receives the shared memory of the value, and the locks if it is the state. */
  readonly layout?: LayoutRecorder;
};

/** A container whose children are being encoded. */
type Frame = {
  readonly tag: number;
  readonly source: object;
  readonly count: number;
  /** The property names of an object, or an iterator over the keys of a map or set. */
  readonly keys: readonly PropertyKey[] | Iterator<unknown> | null;
  /** An iterator over the values of a map, which is faster than looking each one up. */
  readonly values: Iterator<unknown> | null;
  readonly lock: Lock | null;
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
  /** Whether those include a `Float16Array`. */
  hasFloat16 = false;
  readonly #rootName: string;
  readonly #isState: boolean;
  readonly #isInput: boolean;
  readonly #layout: LayoutRecorder | undefined;
  readonly #stack: Frame[];
  readonly #ids: Map<object, number>[] = [new Map()];
  #objectCount = 0;
  #tags: number[] = [];
  #values: unknown[] = [];
  #bytes = 0;

  /** @param rootName the name of the value in error messages. */
  constructor(value: unknown, rootName: string, options: EncoderOptions = {}) {
    this.#rootName = rootName;
    this.#isState = options.isState ?? false;
    this.#isInput = options.isInput ?? false;
    this.#layout = options.layout;
    this.#stack = [createFrame(TAG.array, [value], 1, null, null)];
  }

  get isDone(): boolean {
    return this.#stack.length === 0;
  }

  /** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
  nextTokens(): Tokens {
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
    return [this.#tags, this.#values];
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
    if (this.#isState && hasOwnAttributes(property, frame.lock)) {
      this.#reject('a read-only or permanent property');
    }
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
    if (this.#isState && types.isProxy(value)) this.#reject('a Proxy');
    const lock = this.#isState ? findLock(value) : null;
    if (lock !== null) this.#layout?.addLock(this.#objectCount - 1, lock);
    const prototype: object | null = Object.getPrototypeOf(value);
    const type = prototype === null ? 'Object' : findBuiltIn(prototype);
    if (type === null) this.#reject(`an instance of ${prototype?.constructor?.name || 'a class'}`);
    if (prototype === null && JSON.isRawJSON(value)) this.#reject('a result of JSON.rawJSON');
    if (type === 'Object') {
      const keys = Reflect.ownKeys(value);
      const tag = prototype === null ? TAG.objectWithoutPrototype : TAG.object;
      return this.#open(tag, value, 2 * keys.length, keys, lock);
    }
    if (Array.isArray(value)) return this.#encodeArray(value);
    if (ArrayBuffer.isView(value) || types.isArrayBuffer(value))
      return this.#encodeBinary(type, value);
    if (Reflect.ownKeys(value).length > 0) this.#reject('a built-in object with extra properties');
    if (types.isMap(value)) this.#open(TAG.map, value, 2 * value.size, value.keys());
    else if (types.isSet(value)) this.#open(TAG.set, value, value.size, value.keys());
    else if (types.isDate(value)) this.#add(TAG.date, value.getTime());
    else this.#reject(`an object that only inherits from ${type}`);
  }

  #encodeArray(array: readonly unknown[]): void {
    const isChecked = this.#isState || this.#isInput || array.length <= LISTED_ARRAY_LENGTH_MAX;
    if (isChecked && hasNamedProperty(array)) {
      // Indexes come first, so any other property is the last key.
      const name = String(Reflect.ownKeys(array).at(-1));
      const isHidden = !Object.prototype.propertyIsEnumerable.call(array, name);
      if (this.#isState || !isHidden) this.#reject(`an array with the extra property ${name}`);
    }
    this.#open(TAG.array, array, array.length, null);
  }

  #encodeBinary(type: string, value: ArrayBufferView | ArrayBuffer): void {
    if (isDetached(value)) this.#reject(DETACHED);
    if (type === 'Float16Array') {
      if (this.#isInput) this.#fail(FLOAT16_INPUT);
      this.hasFloat16 = true;
    }
    const bytes = ArrayBuffer.isView(value)
      ? Buffer.from(value.buffer, value.byteOffset, value.byteLength)
      : Buffer.from(value);
    const loss = this.#isState ? findBinaryLoss(value, bytes) : null;
    if (loss !== null) this.#reject(loss);
    this.#layout?.addBinary(this.#objectCount - 1, bytes, type === 'Buffer');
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

  #open(tag: number, source: object, count: number, keys: Frame['keys'], lock: Lock | null = null) {
    this.#add(tag, count);
    this.#stack.push(createFrame(tag, source, count, keys, lock));
  }

  #add(tag: number, value: unknown): void {
    this.#tags.push(tag);
    this.#values.push(value);
  }

  #reject(description: string): never {
    this.#fail(
      `${description}, which cannot be restored exactly; use plain objects, arrays, Map, Set, ` +
        'Date, bigint and binary data',
    );
  }

  #fail(problem: string): never {
    const steps = this.#stack.slice(1).map(formatStep);
    if (steps.length > PATH_STEPS_MAX)
      steps.splice(PATH_STEPS_MAX / 2, steps.length - PATH_STEPS_MAX, '…');
    throw new UnsupportedValueError(`${this.#rootName}${steps.join('')} is ${problem}`);
  }
}

export function packTokens([tags, values]: Tokens): Buffer {
  return pack([Buffer.from(tags), values]);
}

function createFrame(
  tag: number,
  source: object,
  count: number,
  keys: Frame['keys'],
  lock: Lock | null,
): Frame {
  const values = tag === TAG.map ? (source as Map<unknown, unknown>).values() : null;
  return { tag, source, count, keys, values, lock, position: 0, key: null };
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

const TYPES = { Object, Array, Map, Set, Date, Buffer, ArrayBuffer, ...TYPED_ARRAYS };

export type BuiltInName = keyof typeof TYPES;

const namesByPrototype = new WeakMap<object, BuiltInName | null>(
  Object.entries(TYPES).map(([name, type]) => [type.prototype, name as BuiltInName]),
);

/**
 * Returns the name of the supported type that has this prototype, or null. Each realm, such as the
 * `vm` context in which Jest runs a test, has prototypes of its own.
 */
export function findBuiltIn(prototype: object): BuiltInName | null {
  if (prototype === Object.prototype) return 'Object';
  const known = namesByPrototype.get(prototype);
  if (known !== undefined) return known;
  const type: unknown = prototype.constructor;
  const isBuiltIn =
    typeof type === 'function' &&
    type.prototype === prototype &&
    Object.hasOwn(TYPES, type.name) &&
    /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(type));
  const name = isBuiltIn ? (type.name as BuiltInName) : null;
  namesByPrototype.set(prototype, name);
  return name;
}

// The rest finds the features of an object that decoding would lose. An input or a result may have
// them, since every node gets the same copy. In the state, they would make a restored node differ.

/** This prints the named properties of an array without visiting its elements. */
const NAMED_PROPERTIES_ONLY = {
  maxArrayLength: 0,
  maxStringLength: 0,
  depth: 0,
  showHidden: true,
  customInspect: false,
  breakLength: Number.POSITIVE_INFINITY,
  compact: true,
  colors: false,
  sorted: false,
} as const;

/** Listing the keys of a longer array costs too much. */
const LISTED_ARRAY_LENGTH_MAX = 256;

function hasNamedProperty(array: readonly unknown[]): boolean {
  if (array.length <= LISTED_ARRAY_LENGTH_MAX) return Reflect.ownKeys(array).at(-1) !== 'length';
  return !/\[length\]: [\d_]+ \]$/.test(inspect(array, NAMED_PROPERTIES_ONLY));
}

/** Describes what a binary value would lose, or returns null. */
function findBinaryLoss(value: object, { buffer }: Uint8Array): string | null {
  if (types.isSharedArrayBuffer(buffer)) return 'a view of a SharedArrayBuffer';
  if ((buffer as ArrayBuffer).resizable) return 'resizable binary data';
  const hasProperty = types.isTypedArray(value)
    ? !isDeepStrictEqual(value, value.subarray())
    : Reflect.ownKeys(value).length > 0;
  return hasProperty ? 'binary data with extra properties' : null;
}

/** Returns true if a property has attributes that do not follow from the lock of its object. */
function hasOwnAttributes(property: PropertyDescriptor, lock: Lock | null): boolean {
  if (lock === 'freeze') return false;
  return !property.writable || (!property.configurable && lock !== 'seal');
}
