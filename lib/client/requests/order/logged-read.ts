/**
 * A get between two writes of its key must wait for the first, and the second must wait for the get. If
 * gets and writes keep alternating, each would cost a round trip. A logged read avoids that: it is a `txn`
 * with one `get`, which passes through the log between the writes.
 */
import { unpackMap } from '../../../protocol/msgpack/decode.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import { type ClientErrorReply, RaftmqError } from '../../common/error.ts';
import type { Arguments, Result, SubmitOptions } from '../../common/request.ts';
import type { CallPosition, ClientRequest } from '../pending-request.ts';

export type LoggedReadContext = {
  readonly submit: (op: string, args: Arguments, options: SubmitOptions) => Promise<Result>;
  readonly succeed: (pending: ClientRequest, result: Result) => void;
  readonly fail: (pending: ClientRequest, reply: ClientErrorReply) => void;
};

/** Whether a step of a `txn` can answer a get with these arguments. */
export function isPlainGet({ key, read = 'linearizable', ...others }: Arguments): boolean {
  return (read === 'linearizable' || read === 'lease') && Object.keys(others).length === 0;
}

/**
 * Settles the gets that are held at a position. If the cluster rejects the `txn`, they stay held.
 * @returns The size of the result, or 0 if there is none.
 */
export async function readThroughLog(
  { submit, succeed, fail }: LoggedReadContext,
  position: CallPosition,
): Promise<number> {
  const gets = [...(position.held ?? [])];
  const timeoutMs = gets.reduce((longest, { spec }) => Math.max(longest, spec.timeoutMs), 1);
  const then = [{ op: 'get', key: position.named }];
  const options = { builtIn: true, timeoutMs, isUnlimited: true, part: { position, isLast: true } };
  try {
    const [result] = (await submit('txn', { then }, options))['results'] as [Result];
    for (const [i, get] of gets.entries())
      succeed(get, { ok: true, ...(i === 0 ? result : copy(result)) });
    return pack(result).length;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    // The later writes may have been applied, so an ordinary read could now return their value.
    if (reason.outcome === 'unknown') for (const get of gets) fail(get, reason.reply);
    return 0;
  }
}

/** Each caller may change the value that it gets. */
function copy(result: Result): Result {
  const { value } = result;
  return typeof value === 'object' && !(value instanceof Raw)
    ? (unpackMap(pack(result)) as Result)
    : result;
}
