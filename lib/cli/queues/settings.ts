/** Converts the flags of `raftmq queues` to the settings of a queue. */
import type { Queue } from '../../client/client.ts';
import { QUEUE_SETTINGS } from '../../protocol/client/queue-fields.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { readFlags, type Values } from './field-flags.ts';
import { parseName } from './queue-name.ts';

export type SettingChanges = Parameters<Queue['configure']>[0];

/** The settings other than `redeliver`, which a second flag turns off. */
const { redeliver: _, ...SETTINGS } = QUEUE_SETTINGS;

/** @throws {ConfigError} if the flags do not fit together, or do not fit the queue. */
export function parseSettings(flags: Values, queue: string | undefined): SettingChanges {
  const { redeliver, 'no-redeliver': isOff } = flags;
  for (const scope of ['', '-per-group'])
    checkRateLimit(flags, `rate-limit${scope}`, `rate-period${scope}`);
  const target = flags['dead-letter-queue'];
  if (typeof target === 'string' && target !== 'none' && parseName('queue', target) === queue)
    throwConfigError('--dead-letter-queue names the queue itself; name another queue');
  return { ...readFlags(SETTINGS, flags), redeliver: isOff ? false : redeliver } as SettingChanges;
}

/** The period has no default, because changing only the count of an hourly limit would then multiply it. */
function checkRateLimit(flags: Values, count: string, period: string): void {
  const [hasCount, hasPeriod] = [typeof flags[count] === 'number', flags[period] !== undefined];
  if (hasCount && !hasPeriod)
    throwConfigError(`--${count} N requires --${period} MS, such as 1000 for N jobs per second`);
  if (!hasCount && hasPeriod) throwConfigError(`--${period} requires --${count} N`);
}
