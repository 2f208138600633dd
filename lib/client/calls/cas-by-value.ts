import { packExact } from '../../protocol/msgpack/encode.ts';
import { COMPARED_BYTES_MAX } from '../../protocol/msgpack/equal.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { attempt } from '../../util/attempt.ts';
import type * as Op from '../common/operations.ts';

/** The requests that `casByValue` makes, bound to one key and to the caller's options. */
export type CasRequests<Value> = {
  /** @param isLast Lets later calls for the key be sent right behind this request. */
  cas(expect: Op.Expect, value: unknown, isLast?: boolean): Promise<Op.CasResult<Value>>;
  /** Whether a later call has been sent, so that no further request could take effect before it. */
  isFollowed(): boolean;
  get(): Promise<Op.GetResult<unknown> | Op.MissingKeyResult>;
  /** Throws if the call may not try again. */
  onConflict(): void;
};

/**
 * Runs a `cas` that expects an array or a map. A node compares large values byte by byte, and
 * another encoder may have stored the same value in other bytes (float32, wider headers, another
 * order of integer-like keys). If the node reports a mismatch although its value decodes to the
 * expected one, the swap is repeated on the condition of that value's rev. Later calls for the key wait
 * for that only if the expected value is too large for the node to compare its meaning.
 */
export async function casByValue<Value>(
  requests: CasRequests<Value>,
  expect: { readonly value: unknown },
  value: unknown,
): Promise<Op.CasResult<Value>> {
  // Both are encoded once, because the caller may change them while a request is in flight.
  const expected = tryPack(expect.value);
  const next = tryPack(value);
  // The ordinary request reports an invalid argument with its path.
  if (expected === null || next === null) return requests.cas(expect, value);
  const byValue = { ...expect, value: new Raw(expected) };
  const isExpected = (stored: unknown): boolean => tryPack(stored)?.equals(expected) === true;
  // Large binary data has only one encoding.
  const isConclusive = expected.length <= COMPARED_BYTES_MAX || ArrayBuffer.isView(expect.value);
  for (; ; requests.onConflict()) {
    const result = await requests.cas(byValue, new Raw(next), isConclusive);
    if (result.swapped || requests.isFollowed() || !isExpected(result.current)) return result;
    const stored = await requests.get();
    if (!stored.found || !isExpected(stored.value)) continue;
    const byRev = await requests.cas({ rev: stored.rev }, new Raw(next));
    if (byRev.swapped) return byRev;
  }
}

/** Whether `expect` names a value that encoders can write in different bytes at any size. */
export function expectsContainer(expect: Op.Expect): expect is { readonly value: object } {
  const value = (expect as { readonly value?: unknown } | null | undefined)?.value;
  return typeof value === 'object' && value !== null && !(value instanceof Raw);
}

/** Returns null for a value that cannot be encoded. */
export function tryPack(value: unknown): Buffer | null {
  return attempt(() => (value === undefined ? null : packExact(value)));
}
