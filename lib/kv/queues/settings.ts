/** Stores and reports the settings of a queue, which `QUEUE_SETTINGS` declares. */

import type { Argument, ParsedOperation } from '../../protocol/client/operations.ts';
import { QUEUE_SETTINGS, type WireSettings } from '../../protocol/client/queue-fields.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { setDeadLetterQueue } from './dead-letters/notices.ts';
import { setGroupRate } from './groups/gates.ts';
import type { NEW_QUEUE, Queue } from './queue.ts';
import { setKeepCompleted } from './retention/completed-retention.ts';
import { setKeepDead, trimDeadLetters } from './retention/dead-retention.ts';
import type { QueueDatabase } from './store.ts';
import { setRateLimit } from './take/limits.ts';

type Changes = ParsedOperation<'queue.configure'>;
type Name = keyof WireSettings;
type SettingStore<Change = unknown, Shown = unknown> = {
  write(database: QueueDatabase, queue: Queue, change: Change, command: Changes): void;
  /** Returns undefined while the setting is not set. */
  read(queue: Queue): Shown | undefined;
};

/**
 * How the settings are stored, except for the numbers and booleans that have a field of the same name
 * in `NEW_QUEUE`. The compiler asks for an entry for any other setting.
 */
const STORES: {
  readonly [Setting in Name as Setting extends keyof Queue
    ? Changes[Setting] extends number | boolean | null
      ? never
      : Setting
    : Setting]: SettingStore<NonNullable<Changes[Setting]>, WireSettings[Setting]>;
} = {
  keepDead: {
    write(database, queue, limits) {
      setKeepDead(database, queue, limits);
      trimDeadLetters(database, queue, JOBS_PER_OPERATION_MAX);
    },
    read: ({ keepCount, keepAge }) =>
      keepCount + keepAge > 0 ? describeRetention(keepCount, keepAge) : undefined,
  },
  keepCompleted: {
    write: ({ queues }, queue, limits) => setKeepCompleted(queues, queue, limits),
    read: ({ completedList, keepCompletedCount, keepCompletedAge }) =>
      completedList > 0 ? describeRetention(keepCompletedCount, keepCompletedAge) : undefined,
  },
  deadLetterQueue: {
    write: ({ queues }, queue, name, { owner }) => setDeadLetterQueue(queues, queue, name, owner),
    read: ({ deadLetterQueue }) => deadLetterQueue || undefined,
  },
  rateLimit: {
    write: (_database, queue, limit) => setRateLimit(queue, limit),
    read: ({ rateCount: count, ratePeriod: period }) => (count > 0 ? { count, period } : undefined),
  },
  rateLimitPerGroup: {
    write: setGroupRate,
    read: ({ groupRateCount: count, groupRatePeriod: period }) =>
      count > 0 ? { count, period } : undefined,
  },
};

const SETTINGS = Object.entries<Argument>(QUEUE_SETTINGS).map(([name, setting]) => {
  const store = (STORES as Partial<Record<string, SettingStore>>)[name];
  return {
    name: name as Name,
    ...(store ?? storeInField(name as Name & keyof typeof NEW_QUEUE, setting)),
  };
});

/** Stores a number, or a boolean as 1 or 0. Unless the setting is always set, 0 means that it is not. */
function storeInField(
  name: Name & keyof typeof NEW_QUEUE,
  { type, isAlwaysSet }: Argument,
): SettingStore {
  return {
    write(_database, queue, value) {
      queue[name] = Number(value);
    },
    read(queue) {
      if (queue[name] === 0 && !isAlwaysSet) return undefined;
      return type === 'boolean' ? queue[name] === 1 : queue[name];
    },
  };
}

/** Converts the stored limits of `keepDead` or `keepCompleted`. */
function describeRetention(count: number, age: number): WireSettings['keepDead'] {
  return { ...(count > 0 && { count: count - 1 }), ...(age > 0 && { age: age - 1 }) };
}

/** Changes the settings that a command names, in the order of their table. The caller must touch the queue. */
export function changeSettings(database: QueueDatabase, queue: Queue, changes: Changes): void {
  for (const { name, write } of SETTINGS) {
    if (changes[name] !== null) write(database, queue, changes[name], changes);
  }
}

/** Returns the settings as the fields of a reply, which omits those that are not set. */
export function describeSettings(queue: Queue): WireSettings {
  const settings: Record<string, unknown> = {};
  for (const { name, read } of SETTINGS) {
    const value = read(queue);
    if (value !== undefined) settings[name] = value;
  }
  return settings as WireSettings;
}
