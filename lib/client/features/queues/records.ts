/** Gives the replies about queues and jobs the names that the library uses. */
import type { QueueSummary } from '../../../storage/queue-hooks.ts';
import type { WireRepeat } from '../../calls/job-options.ts';
import type { JobRecord, QueueInfo, QueueSettings } from './types.ts';

export type WireRecord<Value> = Omit<JobRecord<Value>, 'repeat' | 'replacement'> & {
  readonly repeat?: WireRepeat;
  readonly replacement?: { readonly value: Value; readonly repeat?: WireRepeat };
};

export function toJobRecord<Value>(record: WireRecord<Value>): JobRecord<Value> {
  const replacement = record.replacement && { replacement: renameInterval(record.replacement) };
  return { ...renameInterval(record), ...replacement } as JobRecord<Value>;
}

function renameInterval(fields: { readonly repeat?: WireRepeat }): object {
  const { repeat } = fields;
  return repeat && 'every' in repeat ? { ...fields, repeat: { everyMs: repeat.every } } : fields;
}

export function toQueueSettings(summary: QueueSummary): QueueSettings {
  const { maxAttempts, maxBytes, backoff: backoffMs, keepDead, redeliver } = summary;
  const settings = { maxAttempts, maxBytes, backoffMs, ...(redeliver && { redeliver }) };
  return {
    ...settings,
    ...toLimits(summary),
    ...(keepDead && { keepDead: renameAge(keepDead) }),
    ...(summary.keepCompleted && { keepCompleted: renameAge(summary.keepCompleted) }),
  };
}

function renameAge({
  count,
  age: ageMs,
}: NonNullable<QueueSummary['keepDead']>): NonNullable<QueueSettings['keepDead']> {
  return { ...(count != null && { count }), ...(ageMs != null && { ageMs }) };
}

function toLimits({ rateLimit, maxRunning }: QueueSummary): Partial<QueueSettings> {
  return {
    ...(rateLimit && { rateLimit: { count: rateLimit.count, periodMs: rateLimit.period } }),
    ...(maxRunning && { maxRunning }),
  };
}

export function toQueueInfo(summary: QueueSummary): QueueInfo {
  const { queue: name, ready, running, delayed, dead, bytes, age: ageMs } = summary;
  // Older clusters do not report the last three.
  const { published, acknowledged, paused = false, suspects = 0, crashed = 0 } = summary;
  const counts = {
    ready,
    running,
    delayed,
    dead,
    completed: summary.completed ?? 0,
    suspects,
    crashed,
  };
  const totals = { bytes, ageMs, published, acknowledged };
  const reached = summary.limitedBy && { limitedBy: summary.limitedBy };
  return {
    name,
    ...counts,
    ...(summary.repeating && { repeating: summary.repeating }),
    ...totals,
    paused,
    ...reached,
    ...toQueueSettings(summary),
  };
}
