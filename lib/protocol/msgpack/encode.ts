import { appendFast, packFlat } from './fast-write.ts';
import { findFieldLoss } from './loss.ts';
import { encode } from './packr.ts';
import { ValueValidator } from './validate.ts';

/**
 * Like `pack`, for data that holds a user's value (docs/library.md, "Values").
 * @throws {RangeError} also with the path of a part that would lose its contents or its type.
 */
export function packExact(value: unknown): Buffer {
  const validator = new ValueValidator('exact');
  return encode(validator.validate(value, 0), validator.bytesMax);
}

/** Like `packExact`, and faster for the plain object of a small request. */
export function packRequest(fields: Readonly<Record<string, unknown>>): Buffer {
  return (findFieldLoss(fields) === null && packFlat(fields, false)) || packExact(fields);
}

/** Like `packPortable`, and faster for the plain object of a small reply. */
export function packReply(fields: Readonly<Record<string, unknown>>): Buffer {
  return packFlat(fields, true) ?? packPortable(fields);
}

/** Like `packExact`, with `name` at the start of the path in an error. The name has under 32 ASCII letters. */
export function packNamed(name: string, value: unknown): Buffer {
  return packExact({ [name]: value }).subarray(2 + name.length);
}

/**
 * Encodes raftmq's own data as msgpack. Raw values are embedded unchanged. Types that msgpack lacks
 * follow JSON's rules, a Set becomes its items, and an Error becomes its name, message and cause.
 * @returns bytes that are never reused, so they may be sent without a copy.
 * @throws {RangeError} with the path of a value that cannot be encoded or is nested too deeply.
 */
export function pack(value: unknown): Buffer {
  const validator = new ValueValidator('converting');
  return encode(validator.validate(value, 0), validator.bytesMax);
}

/** Appends up to 15 keys and values to `head`, the encoded beginning of a map, as `packExact` would. */
export function packAfter(head: Uint8Array, rest: readonly unknown[]): Buffer {
  const fastResult = appendFast(head, rest);
  if (fastResult !== null) return fastResult;
  const validator = new ValueValidator('exact');
  const items = rest.map((item) => validator.validate(item, 1));
  // An array of up to 15 items has a one-byte header, which `encode` replaces with `head`.
  return encode(items, validator.bytesMax, head);
}

/**
 * Encodes a reply or an event. Safe integers above 32 bits are float64, so that JavaScript clients
 * read numbers instead of bigints. A reply must always be sent, so unsupported values become nil.
 */
export function packPortable(value: unknown): Buffer {
  const validator = new ValueValidator('portable');
  return encode(validator.validate(value, 0), validator.bytesMax);
}
