/** The rules for the options of a job, which `Queue.publish` and the steps of a transaction share. */

import { isDate } from 'node:util/types';
import { GROUP_EXCLUDES_REPLACE } from '../../protocol/client/queue-conflicts.ts';
import { DELAY_MS_MAX, EPOCH_MS_MAX, type WireRepeat } from '../../protocol/client/queue-fields.ts';
import { findCronProblem } from '../../util/cron.ts';
import { describeValue } from '../../util/describe-value.ts';
import { findUnknownOptions } from '../common/options.ts';
import type { Arguments } from '../common/request.ts';

/** What to do instead of using an option of BullMQ, by the name of that option. */
export type Hints = ReadonlyMap<string, string>;

export const JOB_HINTS: Hints = new Map([
  ['jobId', 'use key, which is free again when the job has ended, or once, which lasts 24 hours'],
  [
    'attempts',
    'use maxAttempts, and configure({ redeliver: true }) if an interrupted job must run again',
  ],
  ['backoff', 'set it for the queue with configure({ backoffMs })'],
  ['backoffMs', 'set it for the queue with configure({ backoffMs })'],
  ['deduplication', 'use key, unique or once'],
  [
    'removeOnComplete',
    'use configure({ keepCompleted }), without which an acknowledged job is removed',
  ],
  ['removeOnFail', 'set it for the queue with configure({ keepDead })'],
]);
const CRON_HINTS: Hints = new Map([
  ['pattern', 'use cron'],
  ['tz', 'use timeZone'],
]);

/** As epoch seconds, these are the years 2001 to 5138. As milliseconds, they end in 1973. */
const EPOCH_SECONDS = { min: 1e9, max: 1e11 };

export function findHint(options: object, hints: Hints): string | null {
  for (const name in options) {
    const hint = hints.get(name);
    if (hint && (options as Arguments)[name] !== undefined)
      return `unknown option ${name}; ${hint}`;
  }
  return null;
}

/** Checks `at`, and the options that need or exclude each other. */
export function findJobProblem(options: Arguments): string | null {
  const { delayMs, at, key, unique, replace, repeat, group } = options;
  if (delayMs != null && at != null) return 'specify either delayMs or at, not both';
  if (key != null && unique != null) return 'specify either key or unique, not both';
  if (replace && key == null && unique == null)
    return 'replace needs the key of the job to replace; set unique or key';
  if (replace && group != null && repeat == null) return GROUP_EXCLUDES_REPLACE;
  if (repeat != null && key == null)
    return 'repeat needs a key with which to replace or remove the job; set key';
  if (repeat != null && (delayMs != null || at != null))
    return 'a repeating job waits for its first tick; omit delayMs and at';
  return at == null ? null : findTimeProblem(at);
}

function findTimeProblem(at: unknown): string | null {
  if (typeof at === 'number' && at >= EPOCH_SECONDS.min && at < EPOCH_SECONDS.max)
    return `at must be a Date or epoch milliseconds, but ${at} seems to be in seconds; multiply it by 1000`;
  const ms = isDate(at) ? at.getTime() : typeof at === 'bigint' ? Number(at) : at;
  if (typeof ms === 'number' && Number.isFinite(ms) && ms <= EPOCH_MS_MAX) return null;
  const found = isDate(at) ? String(at) : describeValue(at);
  return `at must be a Date or epoch milliseconds up to ${EPOCH_MS_MAX}, found ${found}`;
}

/** Converts a valid `at`. */
export function toWireTime(at: unknown): number {
  return Math.max(0, Math.ceil(Number(at)));
}

export function findRepeatProblem(repeat: Arguments): string | null {
  const [unknownOption] = findUnknownOptions(repeat, ['cron', 'timeZone', 'everyMs']);
  if (unknownOption !== undefined) return findHint(repeat, CRON_HINTS) ?? unknownOption;
  const { cron, timeZone, everyMs } = repeat;
  if ((cron == null) === (everyMs == null)) return 'specify either cron or everyMs';
  if (cron != null) return findCronProblem(cron, timeZone ?? undefined);
  if (timeZone != null) return 'timeZone applies only to cron; omit it';
  const ms = Number.isInteger(everyMs) ? (everyMs as number) : 0;
  if (ms >= 1 && ms <= DELAY_MS_MAX) return null;
  return `everyMs must be an integer from 1 to ${DELAY_MS_MAX}, found ${describeValue(everyMs)}`;
}

/** Returns `replace` for a repeating job. Cluster version 10 does not imply it, and rejects it with a group. */
export function toWireReplace({ replace, group }: Arguments): boolean | undefined {
  return (replace as boolean | undefined) ?? (group == null || undefined);
}

/** Converts a valid `repeat`. The result is a copy, so later changes to the original have no effect. */
export function toWireRepeat({ cron, timeZone, everyMs }: Arguments): WireRepeat {
  if (cron == null) return { every: everyMs as number };
  return (timeZone == null ? { cron } : { cron, timeZone }) as WireRepeat;
}
