/** The fields of the operations `call` and `query`, and of their replies (docs/embedding.md). */
import { unpack } from '../protocol/msgpack/decode.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { decodeExact, encodeExact, isPlain } from './codec/values.ts';
import { Rejection } from './rejection.ts';

export type Fields = { readonly [field: string]: unknown };

/** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
export function encodeInput(input: unknown): Fields {
  if (input === undefined) return {};
  return isPlain(input) ? { input } : { exactInput: encodeExact(input, 'input') };
}

/** @throws {TypeError} if the input is malformed, or could not be stored in a snapshot. */
export function decodeInput(args: ReadonlyMap<string, Raw>): unknown {
  const [exact, raw] = [args.get('exactInput'), args.get('input')];
  return toInput(exact ? { exactInput: decodeRaw(exact) } : { input: raw && decodeRaw(raw) });
}

/** Like `decodeInput`, for a request whose fields are already decoded. */
export function toInput({ input, exactInput }: Fields): unknown {
  if (exactInput !== undefined) return decodeExact(exactInput);
  if (input === undefined) return undefined;
  // Clients in other languages can send what a snapshot would alter, such as the nanoseconds of a
  // timestamp. A restored node must have the same state as the others.
  return isPlain(input) ? input : decodeExact(encodeExact(input, 'input'));
}

export function decodeRaw({ bytes }: Raw): unknown {
  const unpacked = unpack(bytes);
  if (typeof unpacked === 'string') throw new TypeError(unpacked);
  return unpacked.value;
}

/**
 * The outcome of a handler: a field of the reply and its encoded value. It is encoded at once,
 * because a result may be part of the state, which the next command changes.
 */
export type Outcome = {
  readonly field: 'result' | 'exactResult' | 'rejected' | 'failed' | null;
  readonly bytes: Uint8Array;
};

const NO_RESULT: Outcome = { field: null, bytes: Buffer.alloc(0) };

/** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
export function encodeResult(result: unknown): Outcome {
  if (result === undefined) return NO_RESULT;
  if (isPlain(result)) return { field: 'result', bytes: pack(result) };
  return { field: 'exactResult', bytes: pack(encodeExact(result, 'result')) };
}

export function encodeRejection({ code, details }: Pick<Rejection, 'code' | 'details'>): Outcome {
  const isInline = details === undefined || isPlain(details);
  const fields = isInline ? { details } : { exactDetails: encodeExact(details, 'details') };
  return { field: 'rejected', bytes: pack({ code: String(code), ...fields }) };
}

/** Returns the reply for an outcome other than `failed`. */
export function toReply({ field, bytes }: Outcome, index: number): Fields & { readonly ok: true } {
  if (field === 'result') return { ok: true, result: new Raw(bytes), index };
  return field === null ? { ok: true, index } : { ok: true, [field]: new Raw(bytes), index };
}

/** @throws {Rejection} if the handler rejected the call. */
export function decodeResult({ result, exactResult, rejected }: Fields): unknown {
  if (rejected === undefined) return exactResult === undefined ? result : decodeExact(exactResult);
  const { code, details, exactDetails } = rejected as Fields;
  throw new Rejection(
    String(code),
    exactDetails === undefined ? details : decodeExact(exactDetails),
  );
}
