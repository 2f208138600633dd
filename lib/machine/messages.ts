/** The fields of `call` and `query` requests and their replies (docs/state-machines.md). */
import { unpack } from '../protocol/msgpack/decode.ts';
import { pack, packNamed } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { readString } from '../protocol/msgpack/scan.ts';
import { checksum, checksumRange } from '../util/checksum.ts';
import { ValueDigest } from './codec/digest.ts';
import { classify, decodeExact, encodeExact, isPlain } from './codec/values.ts';
import { Rejection } from './rejection.ts';

export type Fields = { readonly [field: string]: unknown };

/** @throws {UnsupportedValueError} with the path of a value that cannot be restored. */
export function encodeInput(input: unknown): Fields {
  if (input === undefined) return {};
  return isPlain(input)
    ? { input }
    : { exactInput: encodeExact(input, 'input', { isInput: true }) };
}

/** @throws {TypeError} if the input is malformed, or could not be stored in a snapshot. */
export function decodeInput(args: ReadonlyMap<string, Raw>): unknown {
  const [exact, raw] = [args.get('exactInput'), args.get('input')];
  return toInput(exact ? { exactInput: decodeRaw(exact) } : { input: raw && decodeRaw(raw) });
}

/** Like `decodeInput`, for a request whose fields are already decoded. */
export function toInput({ input, exactInput }: Fields): unknown {
  if (exactInput !== undefined) return decodeExact(exactInput, [], true);
  if (input === undefined) return undefined;
  // Clients in other languages can send what a snapshot would alter, such as the nanoseconds of a
  // timestamp. A restored node must have the same state as the others.
  return isPlain(input) ? input : decodeExact(encodeExact(input, 'input'));
}

/** Returns '' if the argument is missing or not a string. */
export function readText(raw: Raw | undefined): string {
  return (raw && readString(raw)) ?? '';
}

export function decodeRaw({ bytes }: Pick<Raw, 'bytes'>): unknown {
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

/**
 * An outcome with a checksum that is equal on all nodes, which its bytes need not be. A plain value
 * with NaN has none: its checksum would cover the bits of the NaN, which depend on the processor, the
 * release of V8, and how far V8 has optimized the handler.
 */
export type SummedOutcome = Outcome & { readonly sum: number | null };

const NO_RESULT: SummedOutcome = { field: null, bytes: Buffer.alloc(0), sum: 1 };

/**
 * @param isQuery also rejects symbol keys and named properties of arrays in a plain value. The outcome of a
 *   command omits them instead, because it must be the same on nodes of every release.
 * @throws {UnsupportedValueError | RangeError} with the path of a value that cannot be restored.
 */
export function encodeResult(result: unknown, isQuery = false): SummedOutcome {
  if (result === undefined) return NO_RESULT;
  const kind = classify(result);
  if (kind !== 'exact') {
    const bytes = isQuery ? packNamed('result', result) : pack(result);
    const sum = kind === 'plain' ? checksumRange(bytes, 0, bytes.length) : null;
    return { field: 'result', bytes, sum };
  }
  const digest = new ValueDigest();
  const bytes = pack(encodeExact(result, 'result', { digest }));
  return { field: 'exactResult', bytes, sum: digest.sum };
}

export function encodeRejection({
  code,
  details,
}: Pick<Rejection, 'code' | 'details'>): SummedOutcome {
  const digest = new ValueDigest();
  const kind = details === undefined ? 'plain' : classify(details);
  if (kind === 'exact') {
    const exactDetails = encodeExact(details, 'details', { digest });
    const bytes = pack({ code: String(code), exactDetails });
    return { field: 'rejected', bytes, sum: checksum(Buffer.from(String(code)), digest.sum) };
  }
  const bytes = pack({ code: String(code), details });
  return { field: 'rejected', bytes, sum: kind === 'plain' ? checksum(bytes, digest.sum) : null };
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
