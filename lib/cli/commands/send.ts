import { connect } from '../../client/client.ts';
import type { ParsedArgs } from '../arguments.ts';
import { LineSender } from '../channels/line-sender.ts';
import { SEND_OPTIONS } from '../channels/options.ts';
import { parseTimeout, resolveTarget } from '../connection-options.ts';
import { forwardLines } from '../input/forward-lines.ts';
import { checkBytesOption, readValueArgument } from '../input/value-argument.ts';
import { parseOptionValues } from '../options.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { parseChannelName, rejectExtraArgument } from '../queues/queue-name.ts';

const USAGE = 'send NAME [VALUE]';

/**
 * `raftmq send`: sends one message on a channel, or one for each line of standard input.
 *
 * @returns 0 if every message was sent.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const { bytes = false } = parseOptionValues(args.options, SEND_OPTIONS);
  const [word, text, extra] = args.positionals;
  const name = parseChannelName(word, USAGE);
  rejectExtraArgument(extra, USAGE);
  checkBytesOption(bytes, text);
  const target = resolveTarget(args);
  const options = { ...target.options, ...parseTimeout(args) };
  if (text === undefined) {
    await using client = connect(options);
    return await forwardLines(new LineSender(client.channel(name)), target, false);
  }
  const value = await readValueArgument(text, bytes);
  await using client = connect({ ...options, awaitStart: false });
  try {
    await client.channel(name).send(value);
    return 0;
  } catch (reason) {
    return reportRequestFailure(reason, false, target);
  }
}
