import { type Client, connect, type PublishOptions } from '../../client/client.ts';
import { QUICK_CLOSE } from '../../client/common/internal-options.ts';
import { JOB_OPTIONS } from '../../protocol/client/queue-fields.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { findCronProblem } from '../../util/cron.ts';
import { resolveTarget, type Target } from '../connection-options.ts';
import { forwardLines, type LineFormat } from '../input/forward-lines.ts';
import { checkBytesOption, readValueArgument } from '../input/value-argument.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { readFlags, type Values } from '../queues/field-flags.ts';
import { LinePublisher, type PublishSpec } from '../queues/line-publisher.ts';
import { parseName } from '../queues/queue-name.ts';
import { checkKeepsResults, printResult } from '../queues/result.ts';
import type { PUBLISH } from '../syntax/queues.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, printLine, warn } from '../terminal.ts';

/**
 * `raftmq publish`: adds one job to a queue, or one for each line of standard input.
 *
 * @returns 0 if every job was published, and with `--result`, if the job has completed.
 */
export async function run(args: ParsedArgs<typeof PUBLISH>): Promise<number> {
  const { options: flags } = args;
  const { json = false, timeout: timeoutMs } = flags;
  const [name, text] = args.positionals;
  const queue = parseName('queue', name);
  checkBytesOption(flags, text);
  const jobOptions = parseJobOptions(flags, text !== undefined);
  const target = resolveTarget(args);
  const options = { ...target.options, [QUICK_CLOSE]: true, timeoutMs };
  if (text === undefined) {
    await using client = connect(options);
    const { delayMs: delay, at, priority, ...others } = jobOptions;
    const spec = { queue, delay, at, priority: priority || undefined, ...others };
    return await publishLines(client, target, spec, flags);
  }
  const value = await readValueArgument(text, flags);
  await using client = connect({ ...options, awaitStart: false });
  try {
    if (flags.result && !(await checkKeepsResults(client.queue(queue)))) return 1;
    const { id, added } = await client.queue(queue).publish(value, jobOptions);
    const hasKey = (jobOptions.key ?? jobOptions.unique) !== undefined;
    const job = { id, ...(hasKey && { added }) };
    if (flags.result) return await printResult(client.queue(queue), job, flags, target);
    printLine(json ? JSON.stringify(job) : `${id}`);
    return 0;
  } catch (reason) {
    return reportRequestFailure(reason, json, target);
  }
}

async function publishLines(
  client: Client,
  target: Target,
  spec: PublishSpec,
  format: LineFormat,
): Promise<number> {
  const output = new BufferedOutput();
  const publisher = new LinePublisher(client, spec, async (lines, ids) => {
    const toJson = (id: number, i: number) => JSON.stringify({ id, line: lines[i]?.number });
    await output.line((format.json ? ids.map(toJson) : ids).join('\n'));
    await output.flush();
  });
  // The input may have no end, so the command stops, and says which lines it has published.
  const onOutputError = ({ message }: Error): void => {
    publisher.skipped.flush();
    warn(`raftmq: cannot print the IDs: ${message}\nraftmq: ${publisher.describeProgress()}`);
    process.exit(1);
  };
  process.stdout.prependListener('error', onOutputError);
  try {
    return await forwardLines(publisher, target, format);
  } finally {
    publisher.skipped.flush();
    process.stdout.off('error', onOutputError);
  }
}

/**
 * Converts the flags of `raftmq publish` to the options of the library.
 *
 * @throws {ConfigError} if a flag requires a value, or the schedule is invalid.
 */
function parseJobOptions(flags: Values, hasValue: boolean): PublishOptions {
  const options = readFlags(JOB_OPTIONS, flags) as PublishOptions;
  const single = ['key', 'unique', 'result'].find((flag) => flag in flags);
  if (single && !hasValue)
    throwConfigError(`--${single} requires VALUE, because it concerns one job`);
  if (options.replace && options.group !== undefined && !options.repeat)
    throwConfigError("option '--replace' cannot be used with '--group', unless the job repeats");
  const { cron, timeZone } = options.repeat ?? {};
  const problem = cron === undefined ? null : findCronProblem(cron, timeZone);
  if (problem !== null) throwConfigError(problem);
  return options;
}
