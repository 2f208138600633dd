/** Converts the flags of `raftmq queues` to the settings of a queue. */
import type { Queue, QueueSettings } from '../../client/client.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { OptionValues } from '../options.ts';
import type { QUEUES_OPTIONS } from './options.ts';

type Flags = OptionValues<typeof QUEUES_OPTIONS>;
export type SettingChanges = Parameters<Queue['configure']>[0];

export const SETTING_FLAGS = [
  'max-attempts',
  'max-bytes',
  'backoff',
  'keep-dead',
  'keep-dead-age',
  'keep-completed',
  'keep-completed-age',
  'rate-limit',
  'rate-period',
  'max-running',
  'redeliver',
  'no-redeliver',
] as const;

/** @throws {ConfigError} if the flags do not fit together. */
export function parseSettings(flags: Flags): SettingChanges {
  if (flags.redeliver && flags['no-redeliver'])
    throwConfigError('--redeliver and --no-redeliver cannot be combined; choose one');
  return {
    maxAttempts: flags['max-attempts'],
    maxBytes: flags['max-bytes'],
    backoffMs: flags.backoff,
    keepDead: parseRetention(flags['keep-dead'], flags['keep-dead-age']),
    keepCompleted: parseRetention(flags['keep-completed'], flags['keep-completed-age']),
    rateLimit: parseRateLimit(flags),
    maxRunning: flags['max-running'] === 'none' ? null : flags['max-running'],
    redeliver: flags['no-redeliver'] ? false : flags.redeliver,
  };
}

/** As in the library, the two limits are one setting, so a limit that is not given is removed. */
function parseRetention(
  count: number | 'all' | undefined,
  ageMs: number | undefined,
): QueueSettings['keepDead'] {
  if (count === undefined && ageMs === undefined) return undefined;
  return { ...(typeof count === 'number' && { count }), ...(ageMs !== undefined && { ageMs }) };
}

/** The period has no default, because changing only the count of an hourly limit would then multiply it. */
function parseRateLimit(flags: Flags): SettingChanges['rateLimit'] {
  const { 'rate-limit': count, 'rate-period': periodMs } = flags;
  if (typeof count === 'number' && periodMs !== undefined) return { count, periodMs };
  if (typeof count === 'number')
    throwConfigError(
      '--rate-limit N requires --rate-period MS, such as 1000 for N jobs per second',
    );
  if (periodMs !== undefined) throwConfigError('--rate-period requires --rate-limit N');
  return count === 'none' ? null : undefined;
}
