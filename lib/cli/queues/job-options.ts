import type { PublishOptions } from '../../client/client.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { findCronProblem } from '../../util/cron.ts';
import type { OptionValues } from '../options.ts';
import type { PUBLISH_OPTIONS } from './options.ts';

type Flags = OptionValues<typeof PUBLISH_OPTIONS>;

/** Each of these says when the job becomes ready. */
const TIMINGS = ['delay', 'at', 'cron', 'every'] as const;
const KEYS = ['key', 'unique'] as const;

/**
 * Converts the flags of `raftmq publish` to the options of the library.
 *
 * @throws {ConfigError} if the flags do not fit together.
 */
export function parseJobOptions(flags: Flags, hasValue: boolean): PublishOptions {
  const { delay: delayMs, at, priority, once, unique, key, replace } = flags;
  chooseOne(flags, TIMINGS);
  const keyFlag = chooseOne(flags, KEYS);
  if (replace && !keyFlag) throwConfigError('--replace requires --key KEY or --unique KEY');
  if (keyFlag && !hasValue)
    throwConfigError(`--${keyFlag} requires VALUE, because the key belongs to one job`);
  const [maxAttempts, repeat] = [flags['max-attempts'], parseRepeat(flags)];
  if (flags.wait !== undefined && !flags.result) throwConfigError('--wait requires --result');
  if (flags.result && !hasValue)
    throwConfigError('--result requires VALUE, because it waits for one job');
  if (flags.result && repeat)
    throwConfigError(
      '--result cannot be combined with --cron or --every, because a repeating job has no single result',
    );
  return { delayMs, at, priority, once, unique, key, replace, maxAttempts, repeat };
}

function chooseOne(flags: Flags, names: readonly (keyof Flags)[]): string | undefined {
  const [first, second] = names.filter((name) => flags[name] !== undefined);
  if (second) throwConfigError(`--${first} and --${second} cannot be combined; choose one`);
  return first;
}

function parseRepeat(flags: Flags): PublishOptions['repeat'] {
  const { cron, 'time-zone': timeZone, every: everyMs, key } = flags;
  if (timeZone !== undefined && cron === undefined)
    throwConfigError('--time-zone requires --cron EXPRESSION');
  if (key === undefined && (cron ?? everyMs) !== undefined) {
    const flag = cron === undefined ? '--every' : '--cron';
    throwConfigError(`${flag} requires --key KEY, by which the job can be replaced or removed`);
  }
  if (cron === undefined) return everyMs === undefined ? undefined : { everyMs };
  const problem = findCronProblem(cron, timeZone);
  // The message starts with the library's name for the option.
  if (problem !== null) throwConfigError(`--${problem.replace(/^timeZone/, 'time-zone')}`);
  return timeZone === undefined ? { cron } : { cron, timeZone };
}
