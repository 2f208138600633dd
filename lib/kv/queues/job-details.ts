/** The fields that replies add to a job from cluster version 7. Each is omitted unless it applies. */
import type { Repeat } from '../../protocol/client/queue-operations.ts';
import { findNextTick } from '../../util/cron.ts';
import type { KeyEntry } from './job-keys.ts';
import type { FoundJob } from './lookup.ts';
import { findMaxAttempts, type Queue } from './queue.ts';
import { isEnabled, type QueueDatabase } from './store.ts';
import { WALL_MARGIN_MS } from './wall-clock.ts';

export type JobDetails = {
  maxAttempts?: number;
  key?: string;
  repeat?: Repeat;
  crashes?: number;
  publishedAt?: number;
  readyAt?: number;
  startedAt?: number;
  worker?: string;
  failedAt?: number;
};

export function describeJob(database: QueueDatabase, queue: Queue, found: FoundJob): JobDetails {
  if (!isEnabled(database, 'jobTimes')) return {};
  const [{ keys, claims }, { job, row, claim }] = [database.queues, found];
  const entry = job.extras.hasKey ? keys.read(job.id) : null;
  const fields = {
    maxAttempts: findMaxAttempts(queue, job),
    key: entry?.key,
    repeat: entry?.repeat,
    crashes: job.extras.crashes,
    publishedAt: job.publishedAt,
    readyAt: row?.list === 'delayed' && findReadyTime(row.details.wallAt, entry),
    startedAt: claim && claims.findStart(claim),
    worker: claim && claims.findWorker(claim.lease)?.name,
    failedAt: job.extras.failedAt,
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

/** A read need not be deterministic, so it can show a tick that the leader has yet to log. */
function findReadyTime(wallAt: number, entry: KeyEntry | null): number {
  if (!entry?.plan || !entry.repeat || !('cron' in entry.repeat))
    return Math.max(0, wallAt - WALL_MARGIN_MS);
  const tick = findNextTick(entry.repeat.cron, entry.repeat.timeZone, entry.tick);
  return Number.isFinite(tick) ? tick : 0;
}
