import { type Client, connect } from '../../client/client.ts';
import { printable } from '../../util/characters.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { readLines } from '../../util/decode.ts';
import type { ParsedArgs } from '../arguments.ts';
import { parseTimeout, resolveTarget, type Target } from '../connection-options.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { parseOptionValues } from '../options.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { parseJobOptions } from '../queues/job-options.ts';
import { LineBatches } from '../queues/line-batches.ts';
import { LinePublisher, type PublishSpec } from '../queues/line-publisher.ts';
import { PUBLISH_OPTIONS } from '../queues/options.ts';
import { parseQueueName, rejectExtraArgument } from '../queues/queue-name.ts';
import { readValue } from '../stdin-value.ts';
import { BufferedOutput, printLine, warn } from '../terminal.ts';
import { parseJobValue } from '../tokenizer.ts';

const USAGE = 'publish QUEUE [VALUE]';

/**
 * `raftmq publish`: adds one job to a queue, or one for each line of standard input.
 *
 * @returns 0 if every job was published.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const values = parseOptionValues(args.options, PUBLISH_OPTIONS);
  const { bytes = false, json = false } = values;
  const [name, text, extra] = args.positionals;
  const queue = parseQueueName(name, USAGE);
  rejectExtraArgument(extra, USAGE);
  if (bytes && text !== '-') {
    throwConfigError('--bytes requires - as VALUE, to read the value from standard input');
  }
  const jobOptions = parseJobOptions(values, text !== undefined);
  const target = resolveTarget(args);
  const options = { ...target.options, ...parseTimeout(args) };
  if (text === undefined) {
    await using client = connect(options);
    const { delay, at, priority, once, 'max-attempts': maxAttempts } = values;
    const spec = { queue, delay, at, priority: priority || undefined, once, maxAttempts };
    return await publishLines(client, target, spec, json);
  }
  const value =
    text === '-'
      ? await readValue(bytes, parseJobValue)
      : parseJobValue({ text, quote: '', column: 1 });
  await using client = connect({ ...options, awaitStart: false });
  try {
    const { id, added } = await client.queue(queue).publish(value, jobOptions);
    const hasKey = (values.key ?? values.unique) !== undefined;
    printLine(json ? JSON.stringify({ id, ...(hasKey && { added }) }) : `${id}`);
    return 0;
  } catch (reason) {
    return reportRequestFailure(reason, json, target);
  }
}

async function publishLines(
  client: Client,
  target: Target,
  spec: PublishSpec,
  isJson: boolean,
): Promise<number> {
  if (process.stdin.isTTY) warn('Enter one value per line, and Ctrl-D to finish.');
  const output = new BufferedOutput();
  const publisher = new LinePublisher(client, spec, async (lines, ids) => {
    const format = (id: number, i: number) => JSON.stringify({ id, line: lines[i]?.number });
    await output.line((isJson ? ids.map(format) : ids).join('\n'));
    await output.flush();
  });
  const batches = new LineBatches(readLines(process.stdin), publisher.linesMax);
  let failureCode = 1;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      failureCode = exitCodeOf(signal);
      batches.cancel(`stopped by ${signal}`);
    });
  }
  // Other commands succeed if their reader leaves, but here that would hide unpublished lines.
  const onOutputError = ({ message }: Error): void => {
    warn(`raftmq: cannot print the IDs: ${message}\nraftmq: ${publisher.describeProgress()}`);
    process.exit(1);
  };
  process.stdout.prependListener('error', onOutputError);
  try {
    for (let lines = await batches.take(); lines.length > 0; lines = await batches.take()) {
      await publisher.publish(lines);
    }
    if (batches.problem === null) return 0;
    warn(`raftmq: ${printable(batches.problem)}`);
  } catch (reason) {
    reportRequestFailure(reason, isJson, target);
  } finally {
    process.stdout.off('error', onOutputError);
  }
  warn(`raftmq: ${publisher.describeProgress()}`);
  return failureCode;
}
