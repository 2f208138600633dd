/**
 * Encodes inputs and results. Data that msgpack can represent is sent as ordinary msgpack, so that
 * clients in any language can use it. Anything else is sent as the chunks of an `ExactEncoder`.
 */

import { ExactDecoder } from './decoder.ts';
import type { ValueDigest } from './digest.ts';
import { type EncoderOptions, ExactEncoder, findBuiltIn, packTokens } from './encoder.ts';
import type { Layout } from './layout.ts';

/** Deeper or larger values use the exact codec, which also handles cycles. */
const PLAIN_DEPTH_MAX = 24;
const PLAIN_ITEMS_MAX = 100_000;

/** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
export function encodeExact(
  value: unknown,
  name: string,
  options?: EncoderOptions & { readonly digest?: ValueDigest },
): Buffer[] {
  const encoder = new ExactEncoder(value, name, options);
  const chunks: Buffer[] = [];
  while (!encoder.isDone) {
    const tokens = encoder.nextTokens();
    options?.digest?.add(tokens);
    chunks.push(packTokens(tokens));
  }
  return chunks;
}

/**
 * @param isInput also rejects what an encoder with that option rejects.
 * @throws {TypeError} if the chunks are malformed.
 */
export function decodeExact(chunks: unknown, memories: Layout['memories'] = [], isInput = false) {
  if (!Array.isArray(chunks) || !chunks.every((chunk) => chunk instanceof Uint8Array)) {
    throw new TypeError('an exact value must be an array of binary chunks');
  }
  const decoder = new ExactDecoder();
  decoder.share(memories);
  for (const chunk of chunks) decoder.addChunk(chunk);
  if (isInput && decoder.hasFloat16) throw new TypeError('an input cannot contain a Float16Array');
  return decoder.finish();
}

let remainingItems = 0;
let hasNaN = false;

/** Returns whether msgpack restores the value as it is. */
export function isPlain(value: unknown): boolean {
  return classify(value) !== 'exact';
}

/** Returns the encoding that a value needs, and whether a plain value contains NaN. */
export function classify(value: unknown): 'plain' | 'plainWithNaN' | 'exact' {
  remainingItems = PLAIN_ITEMS_MAX;
  hasNaN = false;
  if (!isPlainAt(value, 0)) return 'exact';
  return hasNaN ? 'plainWithNaN' : 'plain';
}

function isPlainAt(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return value.isWellFormed();
  if (typeof value === 'number') {
    if (Number.isNaN(value)) hasNaN = true;
    return !Object.is(value, -0);
  }
  if (typeof value === 'boolean' || value === null) return true;
  if (typeof value !== 'object' || depth > PLAIN_DEPTH_MAX) return false;
  const prototype: object | null = Object.getPrototypeOf(value);
  const type = prototype && findBuiltIn(prototype);
  if (type === 'Buffer') return true;
  if (type === 'Array') {
    for (const item of value as unknown[]) {
      if (--remainingItems < 0 || !isPlainAt(item, depth + 1)) return false;
    }
    return true;
  }
  if (type !== 'Object') return false;
  for (const key in value) {
    if (--remainingItems < 0 || !key.isWellFormed()) return false;
    if (!isPlainAt((value as Record<string, unknown>)[key], depth + 1)) return false;
  }
  return true;
}
