import { isInt64, readInteger } from '../../protocol/client/int64.ts';
import type { Step } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { Span } from '../../protocol/msgpack/span.ts';
import { writeInteger } from '../../protocol/typed-json/formats.ts';
import { counterOverflow, notAnInteger } from '../stored-errors.ts';

/**
 * Returns the value of a key after `increment`, in the shortest msgpack integer format.
 * @param current Undefined if the key does not exist.
 */
export function incremented(
  current: Raw | undefined,
  { key, by }: Step<'increment'>,
): Raw | ErrorReply {
  const value = current === undefined ? 0n : readInteger(Span.of(current.bytes));
  if (value === null) return notAnInteger(key.text);
  const step = by ?? 1n;
  const sum = value + step;
  return isInt64(sum) ? new Raw(writeInteger(sum)) : counterOverflow(key.text, value, step);
}
