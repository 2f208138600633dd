/** The fields that replies add to a job from cluster version 7. Each is omitted unless it applies. */
import type { Repeat } from '../../../protocol/client/queue-operations.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { findNextTick } from '../../../util/cron.ts';
import type { Job } from '../job.ts';
import { findMaxAttempts, type Queue } from '../queue.ts';
import { isUnplanned } from '../repeat/repetition.ts';
import { countDeliveries, findRunTick } from '../settle/current-run.ts';
import type { QueueDatabase } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import type { FoundJob } from '../tables/lookup.ts';
import { WALL_MARGIN_MS } from '../tables/wall-clock.ts';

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
  // The rest exists from cluster version 8.
  deliveries?: number;
  shutdowns?: number;
  tickAt?: number;
  replacement?: { readonly value: Raw; readonly repeat?: Repeat };
};

export function describeJob(database: QueueDatabase, queue: Queue, found: FoundJob): JobDetails {
  const [{ keys, claims }, { job, row, claim }] = [database.queues, found];
  const entry = job.extras.hasKey ? keys.read(job.id) : null;
  const nextTick = entry && isUnplanned(job) ? predictTick(entry) : null;
  const fields = {
    maxAttempts: findMaxAttempts(queue, job),
    key: entry?.key,
    repeat: entry?.repeat,
    crashes: job.extras.crashes,
    publishedAt: job.publishedAt,
    readyAt:
      row?.list === 'delayed' && (nextTick ?? Math.max(0, row.details.wallAt - WALL_MARGIN_MS)),
    startedAt: claim && claims.findStart(claim),
    worker: claim && claims.findWorker(claim.lease)?.name,
    failedAt: job.extras.failedAt,
  };
  const ofRun = {
    shutdowns: job.extras.shutdowns,
    tickAt: nextTick ?? findRunTick(job, entry),
    replacement: entry && describeSuccessor(database, job, entry),
  };
  const details = { ...omitUnset(fields), deliveries: countDeliveries(job), ...omitUnset(ofRun) };
  return database.queues.rules.omitNewerDetails(details);
}

export function omitUnset(fields: object): JobDetails {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

function describeSuccessor(
  { queues }: QueueDatabase,
  { id }: Job,
  { successor }: KeyEntry,
): JobDetails['replacement'] {
  if (successor === null) return undefined;
  const { repeat } = successor;
  return { value: queues.values.readSuccessor(id), ...(repeat && { repeat }) };
}

/** A read need not be deterministic, so it can show a tick that the leader has yet to log. */
function predictTick({ repeat, tick: afterMs }: KeyEntry): number {
  if (repeat === null || 'every' in repeat) return afterMs + (repeat?.every ?? 0);
  const tick = findNextTick(repeat.cron, repeat.timeZone, afterMs);
  return Number.isFinite(tick) ? tick : 0;
}
