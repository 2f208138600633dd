/**
 * Building blocks of the turn digest (digest.ts). An object's hash is a sum, and each function that
 * takes a `weight` returns one field's contribution to it. The arithmetic is part of recording
 * format 7 and must not change.
 */

type Hasher<T> = (value: T) => number;
type Scalar = number | boolean | null | undefined;

const FACTOR = 0x9e3779b1;
const TRUE_HASH = 0x5bd1e995;
const NULL_HASH = -1;
const float = new Float64Array(1);
const halves = new Int32Array(float.buffer);

/**
 * Mixes all 64 bits of `value` into a 32-bit hash. To hash a numeric field, pass its weight as
 * `hash`.
 */
export function mix(hash: number, value: number): number {
  float[0] = value;
  const half = Math.imul(hash ^ (halves[0] as number), FACTOR);
  const full = Math.imul(half ^ (half >>> 15) ^ (halves[1] as number), FACTOR);
  return full ^ (full >>> 13);
}

export function hashScalar(value: Scalar): number {
  if (typeof value === 'number') return value;
  if (value === null) return NULL_HASH;
  return value === true ? TRUE_HASH : 0;
}

/**
 * Hashes a string, given a number that stands for it: the length of a human-readable text, or the
 * weight of a tag such as a message kind.
 */
export function hashString(code: number): number {
  return Math.imul(code, FACTOR);
}

export function scalar(weight: number, value: Scalar): number {
  return typeof value === 'number' ? mix(weight, value) : Math.imul(weight, hashScalar(value));
}

export function tag(weight: number, tagWeight: number): number {
  return Math.imul(weight, hashString(tagWeight));
}

export function object<T>(weight: number, value: T | null | undefined, hasher: Hasher<T>): number {
  if (value === undefined) return 0;
  return Math.imul(weight, value === null ? NULL_HASH : hasher(value));
}

export function list<T>(weight: number, values: readonly T[], hasher: Hasher<T>): number {
  let hash = values.length;
  for (let i = 0; i < values.length; i += 1) hash = mix(hash, hasher(values[i] as T));
  return Math.imul(weight, hash);
}

export function map<T>(weight: number, values: ReadonlyMap<number, T>, hasher: Hasher<T>): number {
  let hash = values.size;
  for (const pair of values) hash = mix(hash + pair[0], hasher(pair[1]));
  return Math.imul(weight, hash);
}

/** Hashes only the length and the last item of a list of numbers, because the list can be long. */
export function numbers(weight: number, values: readonly number[]): number {
  const { length } = values;
  return length === 0 ? 0 : Math.imul(weight, mix(length, values[length - 1] as number));
}
