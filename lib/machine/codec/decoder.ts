import { unpack } from '../../protocol/msgpack/decode.ts';
import { type Layout, LOCKS, STEP_OBJECTS } from './layout.ts';
import { TAG, TYPED_ARRAYS } from './tags.ts';

/** A container whose children are being decoded. */
type Frame = { readonly tag: number; readonly target: object; remaining: number; key: unknown };

/** The memory that a binary value shares with others. */
type Placement = { readonly buffer: ArrayBuffer; readonly offset: number };

/** Decodes the chunks of an `ExactEncoder`. It validates them, since a client may send them. */
export class ExactDecoder {
  /** Whether the chunks so far include a `Float16Array`. */
  hasFloat16 = false;
  readonly #root: unknown[] = [];
  readonly #stack: Frame[] = [{ tag: TAG.array, target: this.#root, remaining: 1, key: null }];
  readonly #objects: object[] = [];
  readonly #placements = new Map<number, Placement>();

  /** Allocates shared memory. Call it before the first chunk. */
  share(memories: Layout['memories']): void {
    for (const { bytes, views } of memories) {
      const { buffer } = new Uint8Array(bytes as Uint8Array);
      for (let i = 0; i < views.length; i += 2) {
        this.#placements.set(views[i] as number, { buffer, offset: views[i + 1] as number });
      }
    }
  }

  /** Freezes and seals objects in steps. Call it after the last chunk. */
  *lock(locked: Layout['locked']): Generator<undefined, void> {
    for (const lock of LOCKS) {
      for (const [count, id] of locked[lock].entries()) {
        (Object[lock] as (value: unknown) => void)(this.#objects[id]);
        if ((count + 1) % STEP_OBJECTS === 0) yield;
      }
    }
  }

  /** @throws {TypeError} if the chunk is malformed. */
  addChunk(chunk: Uint8Array): void {
    const unpacked = unpack(chunk);
    check(typeof unpacked !== 'string' && Array.isArray(unpacked.value));
    const [tags, values] = unpacked.value;
    check(tags instanceof Uint8Array && Array.isArray(values) && tags.length === values.length);
    for (let i = 0; i < tags.length; i += 1) this.#addToken(tags[i] as number, values[i]);
  }

  /** @throws {TypeError} if chunks are missing. */
  finish(): unknown {
    check(this.#stack.length === 0);
    return this.#root[0];
  }

  #addToken(tag: number, content: unknown): void {
    const stack = this.#stack;
    const parent = stack[stack.length - 1];
    check(parent !== undefined);
    const value = tag === TAG.hole ? undefined : this.#create(tag, content);
    if (tag !== TAG.hole) attach(parent, value);
    else {
      check(parent.tag === TAG.array);
      (parent.target as unknown[]).length += 1;
    }
    parent.remaining -= 1;
    if (parent.remaining === 0) stack.pop();
    if (tag < TAG.array || content === 0) return;
    check(Number.isSafeInteger(content) && (content as number) > 0);
    check(tag === TAG.array || tag === TAG.set || (content as number) % 2 === 0);
    stack.push({ tag, target: value as object, remaining: content as number, key: null });
  }

  #create(tag: number, content: unknown): unknown {
    switch (tag) {
      case TAG.primitive:
        check(content === null || typeof content !== 'object');
        return content;
      case TAG.undefined:
        return undefined;
      case TAG.negativeZero:
        return -0;
      case TAG.bigint:
        check(typeof content === 'string' && /^-?[\da-f]+$/.test(content));
        return content[0] === '-' ? -BigInt(`0x${content.slice(1)}`) : BigInt(`0x${content}`);
      case TAG.utf16:
        check(content instanceof Buffer);
        return content.toString('utf16le');
      case TAG.reference:
        check(typeof content === 'number' && content in this.#objects);
        return this.#objects[content];
      default: {
        const object =
          tag === TAG.binary
            ? createBinary(content, this.#placements.get(this.#objects.length))
            : createObject(tag, content);
        if (object instanceof Float16Array) this.hasFloat16 = true;
        this.#objects.push(object);
        return object;
      }
    }
  }
}

function createObject(tag: number, content: unknown): object {
  if (tag === TAG.object) return {};
  if (tag === TAG.array) return [];
  if (tag === TAG.map) return new Map();
  if (tag === TAG.set) return new Set();
  if (tag === TAG.objectWithoutPrototype) return Object.create(null);
  check(tag === TAG.date && typeof content === 'number');
  return new Date(content);
}

type ViewType = {
  new (buffer: ArrayBuffer, offset: number, length: number): object;
  readonly BYTES_PER_ELEMENT?: number;
};

function createBinary(content: unknown, placement: Placement | undefined): object {
  check(Array.isArray(content));
  const [type, bytes] = content;
  check(bytes instanceof Uint8Array);
  const { buffer, offset } = placement ?? { buffer: new ArrayBuffer(bytes.length), offset: 0 };
  check(offset + bytes.length <= buffer.byteLength);
  new Uint8Array(buffer).set(bytes, offset);
  if (type === 'ArrayBuffer') return buffer;
  if (type === 'Buffer') return Buffer.from(buffer, offset, bytes.length);
  check(typeof type === 'string' && Object.hasOwn(TYPED_ARRAYS, type));
  const View: ViewType = TYPED_ARRAYS[type as keyof typeof TYPED_ARRAYS];
  const size = View.BYTES_PER_ELEMENT ?? 1;
  check(bytes.length % size === 0 && offset % size === 0);
  return new View(buffer, offset, bytes.length / size);
}

function attach(parent: Frame, value: unknown): void {
  const { tag, target, key } = parent;
  if (tag === TAG.array) (target as unknown[]).push(value);
  else if (tag === TAG.set) (target as Set<unknown>).add(value);
  else if (parent.remaining % 2 === 0) parent.key = value;
  else if (tag === TAG.map) (target as Map<unknown, unknown>).set(key, value);
  else {
    check(typeof key === 'string');
    // Assigning to this name would set the prototype.
    if (key !== '__proto__') (target as Record<string, unknown>)[key] = value;
    else Object.defineProperty(target, key, { value, ...ORDINARY_PROPERTY });
  }
}

const ORDINARY_PROPERTY = { configurable: true, enumerable: true, writable: true } as const;

function check(isValid: boolean): asserts isValid {
  if (!isValid) throw new TypeError('the encoded value is malformed');
}
