import type { EntryId } from '../raft/types.ts';
import { quote } from './quote.ts';

/**
 * How values of one type stand in mail between nodes, and in recordings: as fields, one behind the other in
 * a flat list. Shapes are made of others, so that writing and reading follow from the same words, in the
 * order of the fields:
 *
 *     import * as is from './codec.ts';
 *     const BEAT: is.Shape<Beat> = is.record({ round: is.index, sentAt: is.number });
 *
 * A shape that lacks a member of its type does not compile.
 */
export type Codec<T> = {
  encode(fields: unknown[], value: T): void;
  /**
   * @param into what a record adds its members to: it may be a part of something larger.
   * @throws {FieldFault} if there is none.
   */
  decode(fields: FieldReader, into?: object): T;
};

export type ValueOf<S> = S extends Codec<infer T> ? T : never;

/** What is wrong with fields, in a sentence. */
export class FieldError extends TypeError {}

export class FieldReader {
  /** Of the recording that they are from. */
  readonly format: number;
  /** The bytes that come with them, until they are taken. */
  body: Buffer | undefined;
  /** Longest record to believe there. */
  recordBytesMax = Number.POSITIVE_INFINITY;
  /** What is taken at the moment. */
  name = 'a field';
  readonly #items: readonly unknown[];
  #next: number;

  constructor(
    items: readonly unknown[],
    format = Number.POSITIVE_INFINITY,
    from = 0,
    body?: Buffer,
  ) {
    this.#items = items;
    this.#next = from;
    this.body = body;
    this.format = format;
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

/** The value that all of `fields` are. @throws {FieldFault} */
export function decodeFields<T>(codec: Codec<T>, fields: FieldReader): T {
  const value = codec.decode(fields);
  if (fields.remaining > 0) throw new FieldError(`unexpected extra fields: ${fields.remaining}`);
  if (fields.body) throw new FieldError('unexpected body frame');
  return value;
}

/** The same, or what is wrong. */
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

/** Largest term to believe from a peer: an election every 30 ms for a thousand years. */
const TERM_MAX = 2 ** 40;
const INDEX_MAX = 2 ** 48 - 1;
export const NODE_MAX = 2 ** 31 - 1;

/** In fractions; Infinity and -Infinity are after and before all others. */
export const number = scalar<number>(
  (value) => typeof value === 'number' && !Number.isNaN(value),
  'a number',
);
export const boolean = scalar<boolean>((value) => typeof value === 'boolean', 'true or false');
export const bytes: Codec<Uint8Array> = scalar((value) => value instanceof Uint8Array, 'bytes');
/** Servers speak in terms from 1 on; who has never voted is in term 0. */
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

/** For a member that is left out unless it is true. */
export const ifTrue: Codec<true> = {
  encode: (fields, value) => void fields.push(value === true),
  decode: (fields) => (boolean.decode(fields) || undefined) as true,
};

/** @param absent the number that stands for null. */
export function nullAs(codec: Codec<number>, sentinel: number): Codec<number | null> {
  return {
    encode: (fields, value) => void fields.push(value ?? sentinel),
    decode(fields) {
      const value = codec.decode(fields);
      return value === sentinel ? null : value;
    },
  };
}

/** Nobody is node 0. */
export const nodeOrNull = nullAs(number, 0);
export const millisOrNull = nullAs(number, Number.POSITIVE_INFINITY);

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
  const pairs = list(record<[K, V]>([key, value]));
  return {
    encode: (fields, values) => pairs.encode(fields, [...values]),
    decode: (fields) => new Map(pairs.decode(fields)),
  };
}

type Codecs<T> = { readonly [Name in keyof T]-?: Codec<T[Name]> };

export function record<T extends object>(codecs: Codecs<T>): Codec<T> {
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

/** @param faultIn what is wrong with a value, or null. */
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

/** The place before the first entry has neither. */
export const entryId = checked<EntryId>(record({ index, term: termOrNone }), (id) =>
  (id.index === 0) === (id.term === 0)
    ? null
    : 'the index and term of an entry must both be zero or both be positive',
);

/** A shape for each of several types that the member `Key` tells apart, without that. */
export type Variants<T extends Record<Key, string>, Key extends string> = {
  readonly [Name in T[Key]]: Codec<Without<Extract<T, Record<Key, Name>>, Key>>;
};
export type Without<T, Key extends string> = T extends unknown ? Omit<T, Key> : never;

/** One of these: what stands for it, its place among them unless `codes` has others, and its fields. */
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

/** In a recording that is older than `format` there is none, and it is `otherwise`. */
export function since<T>(format: number, codec: Codec<T>, defaultValue: T): Codec<T> {
  return {
    ...codec,
    decode: (fields) => (fields.format < format ? defaultValue : codec.decode(fields)),
  };
}

/** Before `format` there was something else in front of it, which means nothing any more. */
export function afterRemovedField<T>(
  format: number,
  removed: Codec<unknown>,
  codec: Codec<T>,
): Codec<T> {
  return {
    ...codec,
    decode(fields) {
      if (fields.format < format) removed.decode(fields);
      return codec.decode(fields);
    },
  };
}

/** Ends a list of fields, unless it is `otherwise`, or left out. */
export function trailing<T>(codec: Codec<T>, defaultValue?: T): Codec<T> {
  return {
    encode: (fields, value) => void (value !== defaultValue && codec.encode(fields, value)),
    decode: (fields) => (fields.remaining > 0 ? codec.decode(fields) : (defaultValue as T)),
  };
}
