import { connect, RaftmqError } from '../../client/client.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import { tryParse } from '../../util/config-errors.ts';
import { resolveTarget, warnIfUnreachable } from '../connection-options.ts';
import { onStopSignal } from '../processes.ts';
import { parseName } from '../queues/queue-name.ts';
import type { SUBSCRIBE } from '../syntax/channels.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, warn } from '../terminal.ts';
import { parseValue } from '../tokenizer.ts';

/**
 * `raftmq subscribe`: prints one line for each message of a channel, until Ctrl-C. A slow reader
 * loses messages, which the command reports as a gap on standard error.
 *
 * @returns 0 after a stop signal, or 1 if the subscription failed.
 */
export async function run(args: ParsedArgs<typeof SUBSCRIBE>): Promise<number> {
  const name = parseName('channel', args.positionals[0]);
  const format = args.options.json ? toJson : formatMessage;
  const target = resolveTarget(args);
  await using client = connect(target.options);
  const output = new BufferedOutput();
  const onGap = (): void => {
    // The warning must follow the earlier messages if both streams go to one terminal or file.
    void output.flush();
    warn('raftmq: gap: messages may have been missed here');
  };
  const subscription = client.channel(name).subscribe({ onGap });
  onStopSignal(() => subscription.close());
  warnIfUnreachable(client, target);
  // The client warns about a timeout. Any other error ends the stream, and is reported below.
  subscription.ready.then(
    () => warn(`raftmq: subscribed to ${toJson(name)}`),
    () => {},
  );
  try {
    for await (const value of subscription) {
      await output.line(format(value));
      await output.flushSoon();
    }
    return 0;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    void output.flush();
    warn(printable(reason.message));
    return 1;
  } finally {
    await output.flush();
  }
}

/** Formats a string as plain text if it would be parsed as the same string. */
function formatMessage(value: unknown): string {
  const isPrintable =
    typeof value === 'string' && value.trim() !== '' && printable(value) === value;
  return isPrintable && tryParse([], () => parseValue(value)) === value ? value : toText(value);
}
