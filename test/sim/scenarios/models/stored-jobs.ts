/**
 * The stored fields of a job in the terms of the reference model. A wrong field that no reply shows can take
 * hundreds of steps to have an effect, and most jobs of a random run are gone by then.
 */
import assert from 'node:assert/strict';
import type { Queue } from '../../../../lib/kv/queues/queue.ts';
import { isUnplanned } from '../../../../lib/kv/queues/repeat/repetition.ts';
import type { QueueStore } from '../../../../lib/kv/queues/store.ts';
import {
  type ModelJob,
  type ModelState,
  type Replacement,
  stateOf,
} from '../../history/queue-state.ts';
import { isUnplanned as awaitsPlan } from '../../history/queue-times.ts';

type Fields = Readonly<Record<string, unknown>>;

/** The fields that the record of `queue.jobs` shows, so that they are compared there. */
const SHOWN = [
  ...['id', 'attempts', 'priority', 'publishedAt', 'labels', 'key', 'repeat'],
  ...['reason', 'hasReason', 'hasExpired', 'hasProgress', 'crashes', 'shutdowns', 'failedAt'],
  'refunds',
];
/** The fields that only say where something is stored. */
const LAYOUT = ['extras', 'count', 'bytes', 'slot', 'rowJobs', 'hasKey', 'queueId', 'isListed'];
/** The fields whose effect is compared instead: the order of trimming, and the tick that the leader plans. */
const INDIRECT = ['deathNumber', 'query'];
const UNCOMPARED = new Set([...SHOWN, ...LAYOUT, ...INDIRECT]);
/** A retry of a dead letter resets these. */
const UNUSED_WHEN_DEAD = { readyAt: 0, strikes: 0, suspectsSeen: 0 };
/** The first crash resets these. */
const UNUSED_BEFORE_CRASH = { strikes: 0, suspectsSeen: 0 };

/** Returns every other field that the database stores for a job, including any that is added to it. */
export function readStoredFields(queues: QueueStore, queue: Queue, id: number): Fields {
  const { job, row } = queues.findJob(queue, id) ?? assert.fail(`no job has the ID ${id}`);
  const entry = job.extras.hasKey ? queues.keys.read(id) : null;
  const unique = row?.details.unique;
  return mergeFields(job, job.extras, row?.details, entry, {
    unique: unique && Buffer.from(unique).toString(),
    readyAt: !isUnplanned(job) && job.readyAt,
    // These two mean something only in the run of a repeating job.
    startedAt: (entry?.repeat || job.extras.tickAt) && job.extras.startedAt,
    tick: entry?.repeat && entry.tick,
    owed: entry?.owed.map((run) => ('tickAt' in run ? run : { untilMs: run.untilMs })),
    ...(job.extras.crashes === 0 && UNUSED_BEFORE_CRASH),
    ...(row?.list === 'dead' && UNUSED_WHEN_DEAD),
  });
}

/** Returns what `readStoredFields` must return for a job of the model. */
export function predictStoredFields({ now }: ModelState, job: ModelJob): Fields {
  return mergeFields({
    isIsolated: job.isIsolated,
    isRemoved: job.isRemoved,
    awaitsKey: job.awaitsKey,
    isNotice: job.isNotice,
    standIn: job.standIn,
    notices: job.notices,
    isUnforwarded: job.isUnforwarded,
    maxAttempts: job.maxAttempts,
    unique: job.unique,
    strikes: job.strikes,
    suspectsSeen: job.suspectsSeen,
    readyAt: !awaitsPlan(job) && job.readyAt,
    wallAt: stateOf(job, now) === 'delayed' && job.wallAt,
    keptPlace: job.keptReadyAt !== undefined && job.keptReadyAt + 1,
    tickAt: job.runTick,
    startedAt: (job.repeat || job.runTick) && job.runStartedAt,
    tick: job.repeat && job.tick,
    plan: job.plan,
    owed: job.owed.map(({ tick, spared, untilMs }) =>
      untilMs === undefined ? { tickAt: tick, refunds: spared } : { untilMs },
    ),
    successor: job.successor && toSuccessor(job.successor),
    ...(job.crashes === 0 && UNUSED_BEFORE_CRASH),
    ...(job.isDead && UNUSED_WHEN_DEAD),
  });
}

function toSuccessor({ value: _, ...next }: Replacement): Fields {
  return { ...next, maxAttempts: next.maxAttempts ?? 0, publishedAt: next.publishedAt ?? 0 };
}

/** Merges the fields that are set and compared. A later source overrides an earlier one, also with an unset field. */
function mergeFields(...sources: readonly (Fields | null | undefined)[]): Fields {
  const merged: Record<string, unknown> = {};
  for (const source of sources) {
    for (const name in source) {
      const value = source[name];
      const isSet = Array.isArray(value) ? value.length > 0 : Boolean(value);
      if (isSet && !UNCOMPARED.has(name)) merged[name] = value;
      else if (name in merged) delete merged[name];
    }
  }
  return merged;
}
