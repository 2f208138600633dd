import { RaftmqError } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { adviceFor, type Target } from '../connection-options.ts';
import { formatFailure } from '../format/reply.ts';
import { paintFor, printLine, warn } from '../terminal.ts';

/**
 * Prints a failed request as the request commands do, and returns the exit code.
 *
 * @throws `reason`, unless it is a `RaftmqError`.
 */
export function reportRequestFailure(reason: unknown, isJson: boolean, target: Target): number {
  if (!(reason instanceof RaftmqError)) throw reason;
  if (isJson) printLine(toJson(reason.reply));
  else
    warn(
      formatFailure(reason.reply, paintFor(process.stderr)).head + adviceFor(target, reason.code),
    );
  return 1;
}
