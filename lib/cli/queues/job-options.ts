import type { PublishOptions } from '../../client/client.ts';
import { JOB_OPTIONS } from '../../protocol/client/queue-fields.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { findCronProblem } from '../../util/cron.ts';
import { readFlags, type Values } from './field-flags.ts';

/** Each of these says when the job becomes ready. */
const TIMINGS = ['delay', 'at', 'cron', 'every'] as const;
const KEYS = ['key', 'unique'] as const;

/**
 * Converts the flags of `raftmq publish` to the options of the library.
 *
 * @throws {ConfigError} if the flags do not fit together.
 */
export function parseJobOptions(flags: Values, hasValue: boolean): PublishOptions {
  const options = readFlags(JOB_OPTIONS, flags) as PublishOptions;
  const { result, wait } = flags;
  chooseOne(flags, TIMINGS);
  const keyFlag = chooseOne(flags, KEYS);
  if (options.replace && !keyFlag) throwConfigError('--replace requires --key KEY or --unique KEY');
  if (options.replace && options.group !== undefined)
    throwConfigError(
      '--replace cannot be combined with --group; remove the job, and publish it again',
    );
  if (keyFlag && !hasValue)
    throwConfigError(`--${keyFlag} requires VALUE, because the key belongs to one job`);
  if (options.repeat) checkRepeat(options.repeat, options.key);
  if (wait !== undefined && !result) throwConfigError('--wait requires --result');
  if (result && !hasValue)
    throwConfigError('--result requires VALUE, because it waits for one job');
  if (result && options.repeat)
    throwConfigError(
      '--result cannot be combined with --cron or --every, because a repeating job has no single result',
    );
  return options;
}

function chooseOne(flags: Values, names: readonly string[]): string | undefined {
  const [first, second] = names.filter((name) => flags[name] !== undefined);
  if (second) throwConfigError(`--${first} and --${second} cannot be combined; choose one`);
  return first;
}

function checkRepeat({ cron, timeZone }: Values, key: string | undefined): void {
  if (timeZone !== undefined && cron === undefined)
    throwConfigError('--time-zone requires --cron EXPRESSION');
  if (key === undefined) {
    const flag = cron === undefined ? '--every' : '--cron';
    throwConfigError(`${flag} requires --key KEY, by which the job can be replaced or removed`);
  }
  const problem = cron === undefined ? null : findCronProblem(cron, timeZone);
  // The message starts with the library's name for the option.
  if (problem !== null) throwConfigError(`--${problem.replace(/^timeZone/, 'time-zone')}`);
}
