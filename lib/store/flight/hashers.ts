import type { Without } from '../../wire/fields.ts';

/**
 * Building blocks of the turn digest (digest.ts). The arithmetic is part of recording format 7: a change here
 * makes existing recordings fail verification.
 */

/** Reduces a value to a number. A hasher runs after every turn, so its cost must not grow with the log. */
export type Hasher<T> = (value: T) => number;

/** Values that `record` hashes without a hasher. */
type Scalar = number | boolean | null | undefined;

/** A field's weight, with a hasher unless the field is a scalar. Null leaves the field out of the digest. */
type Field<T> =
  | null
  | ([T] extends [Scalar] ? number : readonly [weight: number, hasher: Hasher<Exclude<T, Scalar>>]);

type Fields<T> = { readonly [Name in keyof T]-?: Field<T[Name]> };

const FACTOR = 0x9e3779b1;
const TRUE = 0x5bd1e995;
const NULL = -1;
const float = new Float64Array(1);
const halves = new Int32Array(float.buffer);

/** Mixes all 64 bits of `value` into a 32-bit hash. */
export function mix(hash: number, value: number): number {
  float[0] = value;
  const half = Math.imul(hash ^ (halves[0] as number), FACTOR);
  const whole = Math.imul(half ^ (half >>> 15) ^ (halves[1] as number), FACTOR);
  return whole ^ (whole >>> 13);
}

export function scalar(value: Scalar): number {
  if (typeof value === 'number') return value;
  if (value === null) return NULL;
  return value === true ? TRUE : 0;
}

/** The hash of a string, given the weight that stands for it. */
export function stringHash(weight: number): number {
  return Math.imul(weight, FACTOR);
}

/** Hashes an object as the weighted sum of its fields. The compiler requires an entry for every field. */
export function record<T extends object>(fields: NoInfer<Fields<T>>): Hasher<T> {
  type Entry = number | readonly [number, Hasher<unknown>] | null;
  const hashed = Object.entries(fields as Record<string, Entry>).flatMap(([name, field]) => {
    if (field === null) return [];
    const [weight, hasher] = typeof field === 'number' ? [field, null] : field;
    return [{ name: name as keyof T, weight, hasher: hasher as Hasher<unknown> }];
  });
  return (object) => {
    let sum = 0;
    for (let i = 0; i < hashed.length; i += 1) {
      const { name, weight, hasher } = hashed[i] as (typeof hashed)[number];
      const value = object[name];
      if (typeof value === 'number') sum = (sum + mix(weight, value)) | 0;
      else if (value === null) sum = (sum + weight * NULL) | 0;
      else if (value === true) sum = (sum + Math.imul(weight, TRUE)) | 0;
      else if (value !== false && value !== undefined)
        sum = (sum + Math.imul(weight, hasher(value))) | 0;
    }
    return sum;
  };
}

/** Hashes a string of a closed set by its weight. */
export function word<T extends string>(weights: Readonly<Record<T, number>>): Hasher<T> {
  return (value) => stringHash(weights[value]);
}

/** For each member of a union: the weight of its tag, and the hasher of its other fields. */
type Variants<T extends Record<Key, string>, Key extends string> = {
  readonly [Tag in T[Key]]: readonly [
    weight: number,
    hasher: Hasher<Without<Extract<T, Record<Key, Tag>>, Key>>,
  ];
};

/** Hashes a discriminated union. `keyWeight` is the weight of the field that holds the tag. */
export function variant<T extends Record<Key, string>, Key extends string>(
  key: Key,
  keyWeight: number,
  variants: Variants<T, Key>,
): Hasher<T> {
  const byTag = new Map(
    Object.entries<readonly [number, Hasher<never>]>(variants).map(([tag, [weight, hasher]]) => [
      tag,
      { tagHash: Math.imul(keyWeight, stringHash(weight)), hasher },
    ]),
  );
  return (value) => {
    const { tagHash, hasher } = byTag.get(value[key]) as { tagHash: number; hasher: Hasher<T> };
    return (tagHash + hasher(value)) | 0;
  };
}

export function list<T>(hasher: Hasher<T>): Hasher<readonly T[]> {
  return (values) => {
    let hash = values.length;
    for (let i = 0; i < values.length; i += 1) hash = mix(hash, hasher(values[i] as T));
    return hash;
  };
}

export function map<T>(hasher: Hasher<T>): Hasher<ReadonlyMap<number, T>> {
  return (values) => {
    let hash = values.size;
    for (const pair of values) hash = mix(hash + pair[0], hasher(pair[1]));
    return hash;
  };
}

/** Hashes a list of numbers, which can be long, by its length and its last item. */
export function numbers(values: readonly number[]): number {
  const { length } = values;
  return length === 0 ? 0 : mix(length, values[length - 1] as number);
}

/** Hashes entries or bytes by their count, because a recording does not store their content. */
export function count({ length }: { readonly length: number }): number {
  return length;
}
