import type { PublishOptions } from '../../client/client.ts';
import { JOB_OPTIONS } from '../../protocol/client/queue-fields.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { findCronProblem } from '../../util/cron.ts';
import { readFlags, type Values } from './field-flags.ts';

/**
 * Converts the flags of `raftmq publish` to the options of the library.
 *
 * @throws {ConfigError} if a flag requires a value, or the schedule is invalid.
 */
export function parseJobOptions(flags: Values, hasValue: boolean): PublishOptions {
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
