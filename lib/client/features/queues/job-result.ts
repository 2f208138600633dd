/** Prepares the results of jobs for their acknowledgement. A result that cannot be stored becomes an error text. */

import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { Span } from '../../../protocol/msgpack/span.ts';
import { encodeValue } from '../../calls/validate.ts';
import { RaftmqError } from '../../common/error.ts';
import { describeReason } from './reason.ts';

/** An item of `results` in `queue.ack`. The settler replaces the value if the cluster rejects it. */
export type OutgoingResult = { readonly id: number; value?: Raw | undefined; error?: string };

/** A handler returns this if it has succeeded, but cannot supply its result. */
export class UnavailableResult extends Error {}

const ERROR_BYTES_MAX = 512;
/** Covers the other fields of an item, and the text of `dropValue`. */
const ITEM_BYTES = 96;

/** @param bytesMax The limit that the take has reported. */
export function encodeResult(id: number, result: unknown, bytesMax: number): OutgoingResult {
  if (result instanceof UnavailableResult) return { id, error: result.message };
  try {
    const value = encodeValue('queue.ack', result);
    if (value.bytes.length <= bytesMax) return { id, value };
    const { end, contentStart } = Span.of(value.bytes);
    if (end - contentStart <= bytesMax) return { id, value };
    const error = `the result has ${end - contentStart} bytes, but the limit is ${bytesMax} (client.valueBytes); store it elsewhere, and return a reference`;
    return { id, error };
  } catch (reason) {
    const cause = reason instanceof RaftmqError ? nameResult(reason.reply.message) : reason;
    return { id, error: describeReason(cause, ERROR_BYTES_MAX) };
  }
}

/** The errors of `encodeValue` speak of an argument named `value`, which readers take for the job's value. */
function nameResult(message: string): string {
  return message.replace('the arguments', 'the result').replace(/(^|: )value\b/, '$1result');
}

/** Returns the most that a result adds to a request. */
export function measureResult({ value, error = '' }: OutgoingResult): number {
  return ITEM_BYTES + (value?.bytes.length ?? Buffer.byteLength(error));
}

export function dropValue(result: OutgoingResult, code: string): void {
  result.value = undefined;
  result.error ??= `the acknowledgement with the result was rejected with ${code}`;
}
