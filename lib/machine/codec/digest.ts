import { checksum } from '../../util/checksum.ts';
import { ExactEncoder, type Tokens } from './encoder.ts';
import { standardizeNaNs } from './float-bytes.ts';
import { TAG } from './tags.ts';

/** A longer string is faster to hash as bytes. */
const SHORT_STRING_LENGTH = 128;
/** The hash of an object while its children are visited, which a cycle refers to. */
const OPEN_OBJECT = 0x2545f491;

type Frame = { readonly id: number; remaining: number; hash: number };

/**
 * Hashes the tokens of a value. An object has the same hash whether it is shared or copied. Handlers
 * may store a constant of their module many times, and a node that was restored from a snapshot then
 * holds both the constant and a copy of it, although its state is equal to that of the others.
 *
 * Nodes exchange these hashes and store them (replay-check.ts), so the function must not change.
 */
export class ValueDigest {
  readonly #hashes: number[] = [];
  readonly #stack: Frame[] = [];
  #sum = 0;

  /** The hash of the value, once all its tokens have been added. */
  get sum(): number {
    return this.#sum >>> 0;
  }

  add([tags, values]: Tokens): void {
    const hashes = this.#hashes;
    for (let i = 0; i < tags.length; i += 1) {
      const [tag, value] = [tags[i] as number, values[i]];
      const hash =
        tag === TAG.reference ? (hashes[value as number] as number) : hashToken(tag, value);
      if (tag >= TAG.array && value !== 0) {
        this.#stack.push({ id: hashes.push(OPEN_OBJECT) - 1, remaining: value as number, hash });
        continue;
      }
      if (tag >= TAG.array || tag === TAG.date || tag === TAG.binary) hashes.push(hash);
      this.#addChild(hash);
    }
  }

  #addChild(childHash: number): void {
    const stack = this.#stack;
    let hash = childHash;
    while (stack.length > 0) {
      const frame = stack[stack.length - 1] as Frame;
      frame.hash = combine(frame.hash, hash);
      frame.remaining -= 1;
      if (frame.remaining > 0) return;
      hash = this.#hashes[frame.id] = frame.hash;
      stack.pop();
    }
    this.#sum = hash;
  }
}

/**
 * Returns the hash of a state and its size in tokens, without yielding.
 *
 * @throws {UnsupportedValueError} with the path of a value that cannot be restored.
 */
export function digestNow(state: unknown): { readonly sum: number; readonly tokens: number } {
  const encoder = new ExactEncoder(state, 'state', { isState: true });
  const digest = new ValueDigest();
  while (!encoder.isDone) digest.add(encoder.nextTokens());
  return { sum: digest.sum, tokens: encoder.tokens };
}

function hashToken(tag: number, value: unknown): number {
  if (typeof value === 'string') return hashString(tag + 16, value);
  if (typeof value === 'number') return hashNumber(tag + 32, value);
  if (value instanceof Uint8Array) return combine(tag, checksum(value));
  if (Array.isArray(value))
    return combine(hashString(tag, value[0]), checksum(standardizeNaNs(value[0], value[1])));
  return combine(tag, value === null ? 1 : value ? 2 : 3);
}

function hashString(seed: number, text: string): number {
  if (text.length > SHORT_STRING_LENGTH) return combine(seed, checksum(Buffer.from(text)));
  let hash = combine(seed, text.length);
  for (let i = 0; i < text.length; i += 1) hash = combine(hash, text.charCodeAt(i));
  return hash;
}

const NUMBER_BITS = new DataView(new ArrayBuffer(8));

/** NaN has many bit patterns, which a snapshot does not preserve. */
export function hashNumber(seed: number, value: number): number {
  if (Number.isNaN(value)) return combine(seed, -1);
  NUMBER_BITS.setFloat64(0, value);
  return combine(combine(seed, NUMBER_BITS.getInt32(0)), NUMBER_BITS.getInt32(4));
}

/** A change to only one of the two arguments always changes the result. */
export function combine(hash: number, value: number): number {
  const mixed = Math.imul((Math.imul(hash, 0x9e3779b1) + value) | 0, 0x85ebca6b);
  return mixed ^ (mixed >>> 15);
}
