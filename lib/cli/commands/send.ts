import { type Channel, connect, RaftmqError } from '../../client/client.ts';
import { resolveTarget } from '../connection-options.ts';
import { describeProgress, forwardLines, type LineSink } from '../input/forward-lines.ts';
import type { Line } from '../input/line-batches.ts';
import { checkBytesOption, readValueArgument } from '../input/value-argument.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { parseName } from '../queues/queue-name.ts';
import type { SEND } from '../syntax/channels.ts';
import type { ParsedArgs } from '../syntax/types.ts';

/**
 * `raftmq send`: sends one message on a channel, or one for each line of standard input.
 *
 * @returns 0 if every message was sent.
 */
export async function run(args: ParsedArgs<typeof SEND>): Promise<number> {
  const [word, text] = args.positionals;
  const name = parseName('channel', word);
  checkBytesOption(args.options, text);
  const target = resolveTarget(args);
  const options = { ...target.options, timeoutMs: args.options.timeout };
  if (text === undefined) {
    await using client = connect(options);
    return await forwardLines(new LineSender(client.channel(name)), target, args.options);
  }
  const value = await readValueArgument(text, args.options);
  await using client = connect({ ...options, awaitStart: false });
  try {
    await client.channel(name).send(value);
    return 0;
  } catch (reason) {
    return reportRequestFailure(reason, false, target);
  }
}

/**
 * Sends the lines of a batch together, and the next batch only if all of them were sent. It uses
 * `Channel.send` instead of atomic requests, because only that keeps the order across a failover.
 */
export class LineSender implements LineSink {
  readonly linesMax = 1000;
  readonly #channel: Pick<Channel, 'send'>;
  #lastSent = 0;
  /** The last line that was or may have been sent, although it or an earlier one has failed. */
  #lastUncertain: number | null = null;

  constructor(channel: Pick<Channel, 'send'>) {
    this.#channel = channel;
  }

  async publish(lines: readonly Line[]): Promise<void> {
    const results = await Promise.allSettled(lines.map(({ value }) => this.#channel.send(value)));
    let failure: PromiseRejectedResult | null = null;
    for (const [i, result] of results.entries()) {
      const { number } = lines[i] as Line;
      if (result.status === 'rejected') failure ??= result;
      if (failure === null) this.#lastSent = number;
      else if (mayHaveSent(result)) this.#lastUncertain = number;
    }
    if (failure !== null) throw failure.reason;
  }

  describeProgress(): string {
    return describeProgress('sent', this.#lastSent, this.#lastUncertain);
  }
}

function mayHaveSent(result: PromiseSettledResult<unknown>): boolean {
  if (result.status === 'fulfilled') return true;
  return !(result.reason instanceof RaftmqError) || result.reason.outcome !== 'rejected';
}
