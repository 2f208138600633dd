import type { EntryId } from '../raft/types.ts';
import { quote } from './quote.ts';

/**
 * Encodes values of one type as a flat list of fields, for peer messages and flight recordings.
 * Codecs are composed from smaller ones, so one definition determines both encoding and decoding.
 * Fields are positional: their order in the definition is part of the format.
 *
 *     import * as is from './codec.ts';
 *     const PING: is.Codec<Ping> = is.struct({ round: is.index, sentAt: is.number });
 *
 * A struct codec that omits a property of its type does not compile.
 */
export type Codec<T> = {
  encode(fields: unknown[], value: T): void;
  /**
   * Reads one value from `fields`.
   * @param into the object to which a struct adds its properties, if it is part of a larger value.
   * @throws {FieldError} if the fields are not a valid value.
   */
  decode(fields: FieldReader, into?: object): T;
};

export type ValueOf<S> = S extends Codec<infer T> ? T : never;

/** Thrown when a field is missing or invalid. */
export class FieldError extends TypeError {}

export class FieldReader {
  /** The body frame that accompanies the fields, until a codec consumes it. */
  body: Buffer | undefined;
  /** The size of the largest log record to accept in the body. */
  recordBytesMax = Number.POSITIVE_INFINITY;
  /** The name of the field that is being decoded, for error messages. */
  name = 'a field';
  readonly #items: readonly unknown[];
  #next: number;

  constructor(items: readonly unknown[], startIndex = 0, body?: Buffer) {
    this.#items = items;
    this.#next = startIndex;
    this.body = body;
  }

  get remaining(): number {
    return this.#items.length - this.#next;
  }

  next(): unknown {
    return this.#items[this.#next++];
  }

  takeBody(): Buffer | undefined {
    const { body } = this;
    this.body = undefined;
    return body;
  }
}

export function encodeFields<T>(codec: Codec<T>, value: T): readonly unknown[] {
  const fields: unknown[] = [];
  codec.encode(fields, value);
  return fields;
}

/**
 * Decodes a value that must consume all fields and the body.
 * @throws {FieldError} if a field is invalid or anything is left over.
 */
export function decodeFields<T>(codec: Codec<T>, fields: FieldReader): T {
  const value = codec.decode(fields);
  if (fields.remaining > 0) throw new FieldError(`unexpected extra fields: ${fields.remaining}`);
  if (fields.body) throw new FieldError('unexpected body frame');
  return value;
}

/** Like `decodeFields`, but returns the error message instead of throwing. */
export function tryDecodeFields<T>(codec: Codec<T>, fields: FieldReader): T | string {
  try {
    return decodeFields(codec, fields);
  } catch (error) {
    if (error instanceof FieldError) return error.message;
    throw error;
  }
}

function scalar<T>(isValid: (value: unknown) => boolean, expected: string): Codec<T> {
  return {
    encode: (fields, value) => void fields.push(value),
    decode(fields) {
      const value = fields.next();
      if (isValid(value)) return value as T;
      throw new FieldError(`${fields.name} is not ${expected}`);
    },
  };
}

export function isUint(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Codec<number> {
  const isInRange = (value: unknown): boolean => isUint(value) && value >= min && value <= max;
  return scalar(isInRange, `an integer from ${min} to ${max}`);
}

/** The largest term accepted from a peer: enough for an election every 30 ms for 1,000 years. */
const TERM_MAX = 2 ** 40;
const INDEX_MAX = 2 ** 48 - 1;
export const NODE_MAX = 2 ** 31 - 1;

/** Any number except NaN, including fractions and infinities. */
export const number = scalar<number>(
  (value) => typeof value === 'number' && !Number.isNaN(value),
  'a number',
);
export const boolean = scalar<boolean>((value) => typeof value === 'boolean', 'true or false');
export const bytes: Codec<Uint8Array> = scalar((value) => value instanceof Uint8Array, 'bytes');
/** Terms in messages start at 1. Only a node that has never seen an election is in term 0. */
export const term = integer(1, TERM_MAX);
export const termOrNone = integer(0, TERM_MAX);
export const index = integer(0, INDEX_MAX);
export const node = integer(1, NODE_MAX);
export const safeUint = integer(0);
export const u32 = integer(0, 0xffff_ffff);

export function string(lengthMax: number): Codec<string> {
  const isString = (value: unknown) => typeof value === 'string' && value.length <= lengthMax;
  return scalar(isString, `a string of at most ${lengthMax} characters`);
}

/** A boolean for an optional property that is either true or absent. */
export const ifTrue: Codec<true> = {
  encode: (fields, value) => void fields.push(value === true),
  decode: (fields) => (boolean.decode(fields) || undefined) as true,
};

/** A nullable number. `sentinel` is the number that represents null. */
export function nullAs(codec: Codec<number>, sentinel: number): Codec<number | null> {
  return {
    encode: (fields, value) => void fields.push(value ?? sentinel),
    decode(fields) {
      const value = codec.decode(fields);
      return value === sentinel ? null : value;
    },
  };
}

/** Encodes null as 0, which is never a node ID. */
export const nodeOrNull = nullAs(number, 0);
export const millisOrNull = nullAs(number, Number.POSITIVE_INFINITY);

/** One of a fixed list of strings, encoded as its position in the list. */
export function oneOf<T extends string>(...values: readonly T[]): Codec<T> {
  const position = integer(0, values.length - 1);
  return {
    encode: (fields, value) => void fields.push(values.indexOf(value)),
    decode: (fields) => values[position.decode(fields)] as T,
  };
}

export function orNull<T>(codec: Codec<T>): Codec<T | null> {
  return {
    encode(fields, value) {
      fields.push(value !== null);
      if (value !== null) codec.encode(fields, value);
    },
    decode: (fields) => (boolean.decode(fields) ? codec.decode(fields) : null),
  };
}

export function list<T>(codec: Codec<T>): Codec<T[]> {
  return {
    encode(fields, values) {
      fields.push(values.length);
      for (const value of values) codec.encode(fields, value);
    },
    decode(fields) {
      const length = index.decode(fields);
      if (length > fields.remaining)
        throw new FieldError(`the length of ${fields.name} exceeds the number of remaining fields`);
      return Array.from({ length }, () => codec.decode(fields));
    },
  };
}

export function map<K, V>(key: Codec<K>, value: Codec<V>): Codec<Map<K, V>> {
  const pairs = list(struct<[K, V]>([key, value]));
  return {
    encode: (fields, values) => pairs.encode(fields, [...values]),
    decode: (fields) => new Map(pairs.decode(fields)),
  };
}

type Codecs<T> = { readonly [Name in keyof T]-?: Codec<T[Name]> };

export function struct<T extends object>(codecs: Codecs<T>): Codec<T> {
  const names = Object.keys(codecs) as (keyof T & string)[];
  const orderedCodecs = Object.values<Codec<unknown>>(codecs);
  return {
    encode(fields, value) {
      for (let i = 0; i < names.length; i += 1) {
        orderedCodecs[i]?.encode(fields, value[names[i] as keyof T]);
      }
    },
    decode(fields, into = {}) {
      const result = into as Record<string, unknown>;
      for (let i = 0; i < names.length; i += 1) {
        const name = names[i] as string;
        fields.name = name;
        const value = (orderedCodecs[i] as Codec<unknown>).decode(fields);
        if (value !== undefined) result[name] = value;
      }
      return result as T;
    },
  };
}

/** Adds validation to a codec. `validate` returns an error message, or null for a valid value. */
export function checked<T>(codec: Codec<T>, validate: (value: T) => string | null): Codec<T> {
  return {
    ...codec,
    decode(fields, into) {
      const value = codec.decode(fields, into);
      const error = validate(value);
      if (error === null) return value;
      throw new FieldError(error);
    },
  };
}

/** An index and a term. Both are 0 for the position before the first entry. */
export const entryId = checked<EntryId>(struct({ index, term: termOrNone }), (id) =>
  (id.index === 0) === (id.term === 0)
    ? null
    : 'the index and term of an entry must both be zero or both be positive',
);

/** One codec for each member of a union, excluding the discriminant `Key`. */
export type Variants<T extends Record<Key, string>, Key extends string> = {
  readonly [Name in T[Key]]: Codec<Without<Extract<T, Record<Key, Name>>, Key>>;
};
export type Without<T, Key extends string> = T extends unknown ? Omit<T, Key> : never;

/**
 * A discriminated union, encoded as a code followed by the variant's fields. The code is the
 * variant's position in `variants`, unless `codes` is given.
 */
export function variant<T extends Record<Key, string>, Key extends string>(
  key: Key,
  variants: Variants<T, Key>,
  codes?: Readonly<Record<T[Key], unknown>>,
): Codec<T> {
  const names = Object.keys(variants) as T[Key][];
  const positions = Object.fromEntries(names.map((name, position) => [name, position]));
  const codeByName = codes ?? (positions as Readonly<Record<T[Key], unknown>>);
  const byCode = new Map(names.map((name) => [codeByName[name], name]));
  return {
    encode(fields, value) {
      const name = value[key];
      fields.push(codeByName[name]);
      variants[name].encode(fields, value as never);
    },
    decode(fields, into = {}) {
      const code = fields.next();
      const name = byCode.get(code);
      if (name === undefined) throw new FieldError(`unknown ${key} ${quote(code)}`);
      (into as Record<string, unknown>)[key] = name;
      return variants[name].decode(fields, into) as unknown as T;
    },
  };
}

/** An optional last field, which is omitted if it equals `defaultValue`. */
export function trailing<T>(codec: Codec<T>, defaultValue?: T): Codec<T> {
  return {
    encode: (fields, value) => void (value !== defaultValue && codec.encode(fields, value)),
    decode: (fields) => (fields.remaining > 0 ? codec.decode(fields) : (defaultValue as T)),
  };
}
