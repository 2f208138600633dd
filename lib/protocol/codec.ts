import type { EntryId } from '../raft/types.ts';
import { shown } from './quote.ts';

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
export type Shape<T> = {
  put(fields: unknown[], value: T): void;
  /**
   * @param into what a record adds its members to: it may be a part of something larger.
   * @throws {FieldFault} if there is none.
   */
  take(fields: Fields, into?: object): T;
};

export type ValueOf<S> = S extends Shape<infer T> ? T : never;

/** What is wrong with fields, in a sentence. */
export class FieldFault extends TypeError {}

export class Fields {
  /** Of the recording that they are from. */
  readonly format: number;
  /** The bytes that come with them, until they are taken. */
  run: Buffer | undefined;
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
    run?: Buffer,
  ) {
    this.#items = items;
    this.#next = from;
    this.run = run;
    this.format = format;
  }

  get left(): number {
    return this.#items.length - this.#next;
  }

  next(): unknown {
    return this.#items[this.#next++];
  }

  takeRun(): Buffer | undefined {
    const { run } = this;
    this.run = undefined;
    return run;
  }
}

export function fieldsIn<T>(shape: Shape<T>, value: T): readonly unknown[] {
  const fields: unknown[] = [];
  shape.put(fields, value);
  return fields;
}

/** The value that all of `fields` are. @throws {FieldFault} */
export function valueIn<T>(shape: Shape<T>, fields: Fields): T {
  const value = shape.take(fields);
  if (fields.left > 0) throw new FieldFault(`${fields.left} fields too many`);
  if (fields.run) throw new FieldFault('a run where none belongs');
  return value;
}

/** The same, or what is wrong. */
export function valueOrFault<T>(shape: Shape<T>, fields: Fields): T | string {
  try {
    return valueIn(shape, fields);
  } catch (reason) {
    if (reason instanceof FieldFault) return reason.message;
    throw reason;
  }
}

function one<T>(isSound: (value: unknown) => boolean, must: string): Shape<T> {
  return {
    put: (fields, value) => void fields.push(value),
    take(fields) {
      const value = fields.next();
      if (isSound(value)) return value as T;
      throw new FieldFault(`${fields.name} is not ${must}`);
    },
  };
}

export function isUint(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

export function whole(min: number, max = Number.MAX_SAFE_INTEGER): Shape<number> {
  const isWithin = (value: unknown): boolean => isUint(value) && value >= min && value <= max;
  return one(isWithin, `an integer from ${min} to ${max}`);
}

/** Largest term to believe from a peer: an election every 30 ms for a thousand years. */
const TERM_MAX = 2 ** 40;
const INDEX_MAX = 2 ** 48 - 1;
export const NODE_MAX = 2 ** 31 - 1;

/** In fractions; Infinity and -Infinity are after and before all others. */
export const number = one<number>(
  (value) => typeof value === 'number' && !Number.isNaN(value),
  'a number',
);
export const flag = one<boolean>((value) => typeof value === 'boolean', 'true or false');
export const bytes: Shape<Uint8Array> = one((value) => value instanceof Uint8Array, 'bytes');
/** Servers speak in terms from 1 on; who has never voted is in term 0. */
export const term = whole(1, TERM_MAX);
export const termOrNone = whole(0, TERM_MAX);
export const index = whole(0, INDEX_MAX);
export const node = whole(1, NODE_MAX);
export const token = whole(0);
export const u32 = whole(0, 0xffff_ffff);

export function text(lengthMax: number): Shape<string> {
  const isText = (value: unknown) => typeof value === 'string' && value.length <= lengthMax;
  return one(isText, `a text of at most ${lengthMax} characters`);
}

/** For a member that is left out unless it is true. */
export const ifTrue: Shape<true> = {
  put: (fields, value) => void fields.push(value === true),
  take: (fields) => (flag.take(fields) || undefined) as true,
};

/** @param absent the number that stands for null. */
export function nullAs(shape: Shape<number>, absent: number): Shape<number | null> {
  return {
    put: (fields, value) => void fields.push(value ?? absent),
    take(fields) {
      const value = shape.take(fields);
      return value === absent ? null : value;
    },
  };
}

/** Nobody is node 0. */
export const nodeOrNobody = nullAs(number, 0);
export const millisOrNever = nullAs(number, Number.POSITIVE_INFINITY);

export function word<T extends string>(...words: readonly T[]): Shape<T> {
  const place = whole(0, words.length - 1);
  return {
    put: (fields, value) => void fields.push(words.indexOf(value)),
    take: (fields) => words[place.take(fields)] as T,
  };
}

export function orNull<T>(shape: Shape<T>): Shape<T | null> {
  return {
    put(fields, value) {
      fields.push(value !== null);
      if (value !== null) shape.put(fields, value);
    },
    take: (fields) => (flag.take(fields) ? shape.take(fields) : null),
  };
}

export function list<T>(shape: Shape<T>): Shape<T[]> {
  return {
    put(fields, values) {
      fields.push(values.length);
      for (const value of values) shape.put(fields, value);
    },
    take(fields) {
      const length = index.take(fields);
      if (length > fields.left)
        throw new FieldFault(`${fields.name} has more items than there are`);
      return Array.from({ length }, () => shape.take(fields));
    },
  };
}

export function map<K, V>(key: Shape<K>, value: Shape<V>): Shape<Map<K, V>> {
  const pairs = list(record<[K, V]>([key, value]));
  return {
    put: (fields, values) => pairs.put(fields, [...values]),
    take: (fields) => new Map(pairs.take(fields)),
  };
}

type Shapes<T> = { readonly [Name in keyof T]-?: Shape<T[Name]> };

export function record<T extends object>(shapes: Shapes<T>): Shape<T> {
  const names = Object.keys(shapes) as (keyof T & string)[];
  const inOrder = Object.values<Shape<unknown>>(shapes);
  return {
    put(fields, value) {
      for (let i = 0; i < names.length; i += 1) {
        inOrder[i]?.put(fields, value[names[i] as keyof T]);
      }
    },
    take(fields, into = {}) {
      const taken = into as Record<string, unknown>;
      for (let i = 0; i < names.length; i += 1) {
        const name = names[i] as string;
        fields.name = name;
        const value = (inOrder[i] as Shape<unknown>).take(fields);
        if (value !== undefined) taken[name] = value;
      }
      return taken as T;
    },
  };
}

/** @param faultIn what is wrong with a value, or null. */
export function checked<T>(shape: Shape<T>, faultIn: (value: T) => string | null): Shape<T> {
  return {
    ...shape,
    take(fields, into) {
      const value = shape.take(fields, into);
      const fault = faultIn(value);
      if (fault === null) return value;
      throw new FieldFault(fault);
    },
  };
}

/** The place before the first entry has neither. */
export const entryId = checked<EntryId>(record({ index, term: termOrNone }), (id) =>
  (id.index === 0) === (id.term === 0) ? null : 'an entry has an index or a term, but not both',
);

/** A shape for each of several types that the member `Key` tells apart, without that. */
export type Variants<T extends Record<Key, string>, Key extends string> = {
  readonly [Name in T[Key]]: Shape<Without<Extract<T, Record<Key, Name>>, Key>>;
};
export type Without<T, Key extends string> = T extends unknown ? Omit<T, Key> : never;

/** One of these: what stands for it, its place among them unless `codes` has others, and its fields. */
export function variant<T extends Record<Key, string>, Key extends string>(
  key: Key,
  variants: Variants<T, Key>,
  codes?: Readonly<Record<T[Key], unknown>>,
): Shape<T> {
  const names = Object.keys(variants) as T[Key][];
  const places = Object.fromEntries(names.map((name, place) => [name, place]));
  const codeOf = codes ?? (places as Readonly<Record<T[Key], unknown>>);
  const byCode = new Map(names.map((name) => [codeOf[name], name]));
  return {
    put(fields, value) {
      const name = value[key];
      fields.push(codeOf[name]);
      variants[name].put(fields, value as never);
    },
    take(fields, into = {}) {
      const code = fields.next();
      const name = byCode.get(code);
      if (name === undefined) throw new FieldFault(`an unknown ${key}, ${shown(code)}`);
      (into as Record<string, unknown>)[key] = name;
      return variants[name].take(fields, into) as unknown as T;
    },
  };
}

/** In a recording that is older than `format` there is none, and it is `otherwise`. */
export function since<T>(format: number, shape: Shape<T>, otherwise: T): Shape<T> {
  return {
    ...shape,
    take: (fields) => (fields.format < format ? otherwise : shape.take(fields)),
  };
}

/** Before `format` there was something else in front of it, which means nothing any more. */
export function after<T>(format: number, gone: Shape<unknown>, shape: Shape<T>): Shape<T> {
  return {
    ...shape,
    take(fields) {
      if (fields.format < format) gone.take(fields);
      return shape.take(fields);
    },
  };
}

/** Ends a list of fields, unless it is `otherwise`, or left out. */
export function last<T>(shape: Shape<T>, otherwise?: T): Shape<T> {
  return {
    put: (fields, value) => void (value !== otherwise && shape.put(fields, value)),
    take: (fields) => (fields.left > 0 ? shape.take(fields) : (otherwise as T)),
  };
}
