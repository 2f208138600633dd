/**
 * Publishes the notices of dead letters to the `deadLetterQueue` (docs/queue-failures.md#dead-letter-queues).
 *
 * A death cannot be rejected, so a notice is published with it only if there is room: in the other queue,
 * and in the space that the leader has allowed. Otherwise the letter is unforwarded. `keepDead` then
 * ignores it, until the leader finds room and logs `queue.forward`. If `keepDead` would have removed the letter
 * by then, its space counts as room. Otherwise, letters that fill a cluster would hold back their own notices.
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { removeFrames } from '../../../protocol/client/queue-operations.ts';
import { packPortable } from '../../../protocol/msgpack/encode.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import type { NoticeLimits, NoticeObstacle, Unforwarded } from '../../../storage/queue-hooks.ts';
import type { Job } from '../job.ts';
import { groupOf, JOB_BYTES, setExtras } from '../job.ts';
import { createJob, storeJobs } from '../publish/new-jobs.ts';
import type { Queue } from '../queue.ts';
import { countStoredBytes, NEW_QUEUE, UNSTORED_FIELDS } from '../queue.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { isBeyondKeepDead, TRIM_SLACK, trimDeadLetters } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import { dueAfter } from '../runs/scheduling.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { allocateJobIds, readWallTime } from '../store.ts';
import { findCreationError } from '../tables/catalog.ts';
import { estimateWork } from '../tables/completed-jobs.ts';
import { countReasonBytes, type ListRow } from '../tables/job-lists.ts';
import { rowKey } from '../tables/rows.ts';

/** The work of one `queue.forward`, in the units of `estimateWork`. */
const FORWARDS_PER_ENTRY = 256;
const UNLIMITED = Number.POSITIVE_INFINITY;

/** A notice for which there is room. `cost` is what it adds to the stored data at most. */
type Plan = { readonly fields: object; readonly hasValue: boolean; readonly cost: number };

/** Sets or removes the setting. The caller must touch the queue. */
export function setDeadLetterQueue(
  { index }: QueueStore,
  queue: Queue,
  name: string,
  owner: number | null,
): void {
  if (name === queue.deadLetterQueue) return;
  queue.noticeOwner = name === '' ? 0 : (owner ?? 0);
  const key = rowKey('deadLetterQueue', [queue.id]);
  if (name === '') index.remove(key);
  else index.put(key, Buffer.from(name));
  queue.deadLetterQueue = name;
}

/** Publishes the notice of a job that has just died, if it needs one. Returns false if there is no room. */
export function publishNotice(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  reason: string,
): boolean {
  if (queue.deadLetterQueue === '' || job.extras.isNotice) return true;
  const { queues } = database;
  // A dry run must not count the notice, or the leader would reject the death for it.
  const room = queues.isFork ? 0 : readNoticeRoom(queues);
  const plan = planNotice(queues, queue, job, reason, { room, bytesMax: null });
  if (typeof plan === 'string') return false;
  addNotice(database, queue, job, plan);
  if (room !== UNLIMITED) queues.catalog.counters.noticeRoom -= plan.cost;
  return true;
}

export function readNoticeRoom({ catalog }: QueueStore): number {
  return catalog.counters.noticeRoom === 0 ? UNLIMITED : catalog.counters.noticeRoom - 1;
}

/** Forwards the dead letters that fit now, the oldest of each queue first. Later deaths get half of the room that is left. */
export function forwardNotices(
  database: QueueDatabase,
  command: ParsedOperation<'queue.forward'>,
): { readonly forwarded: number } {
  const { queues } = database;
  const wallTime = readWallTime(database);
  let [{ room }, budget, forwarded] = [command, FORWARDS_PER_ENTRY, 0];
  for (const queue of [...queues.catalog.totals.unforwarded].sort((a, b) => a.id - b.id)) {
    const before = budget;
    while (budget > 0) {
      const { row, plan, freed } = planNext(queues, queue, { ...command, room }, wallTime);
      if (row === null || typeof plan === 'string') break;
      if (plan) addNotice(database, queue, row.run, plan);
      queues.lists.remove(queue, row);
      setExtras(row.run, { isUnforwarded: false });
      if (freed > 0) discard(database, queue, [row.run]);
      else queues.lists.add(queue, 'dead', row.run, row.details);
      room -= Math.max(0, (plan?.cost ?? 0) - freed);
      budget -= estimateWork(1, row.run.bytes);
      forwarded += plan ? 1 : 0;
    }
    if (budget === before) continue;
    trimDeadLetters(database, queue, before - budget + TRIM_SLACK);
    queues.touch(queue);
  }
  queues.catalog.counters.noticeRoom = Math.floor(room / 2) + 1;
  queues.noticeUpdates += 1;
  return { forwarded };
}

/** Returns each queue that has unforwarded letters, and what keeps its oldest one from being forwarded. */
export function listUnforwarded(
  queues: QueueStore,
  limits: NoticeLimits,
  wallMs: number,
): readonly Unforwarded[] {
  return [...queues.catalog.totals.unforwarded].map((queue) => {
    const { plan } = planNext(queues, queue, limits, wallMs);
    const obstacle = typeof plan === 'string' ? plan : null;
    return { queue: queue.name, target: queue.deadLetterQueue, count: queue.unforwarded, obstacle };
  });
}

/** The oldest unforwarded letter of a queue. */
type NextLetter = {
  readonly row: ListRow | null;
  /** Null if the setting has been removed. */
  readonly plan: Plan | NoticeObstacle | null;
  /** The stored size of the letter if it goes when it is forwarded, and otherwise 0. */
  readonly freed: number;
};

function planNext(
  queues: QueueStore,
  queue: Queue,
  limits: NoticeLimits,
  wallMs: number,
): NextLetter {
  const [row = null] = queues.lists.listOldestDead(queue, 1, 'unforwarded');
  if (row === null || queue.deadLetterQueue === '') return { row, plan: null, freed: 0 };
  const { run, details } = row;
  const isExpired = isBeyondKeepDead(queue, row, queue.unforwarded, wallMs);
  const freed = isExpired ? run.bytes + JOB_BYTES + countReasonBytes(details) : 0;
  const room = limits.room + freed;
  const plan = planNotice(queues, queue, run, String(details.reason), { ...limits, room });
  return { row, plan, freed };
}

/** The name of the field `value` in msgpack. */
const VALUE_NAME_BYTES = 6;

/** Decides whether a notice fits, without reading the value. */
function planNotice(
  queues: QueueStore,
  queue: Queue,
  job: Job,
  reason: string,
  { room, bytesMax }: NoticeLimits,
): Plan | NoticeObstacle {
  const [{ catalog }, { deadLetterQueue: name, noticeOwner: owner }] = [queues, queue];
  const target = catalog.find(name);
  if (target === null && findCreationError(catalog, { queue: name, owner })) return 'queues';
  const fields = {
    queue: queue.name,
    id: job.id,
    key: queues.keys.findKey(job) ?? undefined,
    group: groupOf(job) ?? undefined,
    attempts: job.attempts,
    reason: removeFrames(reason),
  };
  const { bytes: used, maxBytes } = target ?? NEW_QUEUE;
  const shortBytes = packPortable(fields).length;
  const fullBytes = shortBytes + VALUE_NAME_BYTES + job.bytes;
  const hasValue = fullBytes <= Math.min(maxBytes, bytesMax ?? UNLIMITED);
  const bytes = hasValue ? fullBytes : shortBytes;
  if (used + bytes > maxBytes) return 'maxBytes';
  const queueBytes = target ? 0 : countStoredBytes({ ...NEW_QUEUE, name, ...UNSTORED_FIELDS });
  const cost = bytes + JOB_BYTES + queueBytes;
  return cost <= room ? { fields, hasValue, cost } : 'space';
}

function addNotice(database: QueueDatabase, queue: Queue, job: Job, plan: Plan): void {
  const [{ queues }, { deadLetterQueue: name, noticeOwner: owner }] = [database, queue];
  const target = queues.catalog.find(name) ?? queues.catalog.create(name, owner);
  const value = plan.hasValue ? queues.values.read([job])[0] : undefined;
  const notice = packPortable({ ...plan.fields, value });
  const options = { priority: 0, maxAttempts: 0, publishedAt: readWallTime(database) };
  const model = createJob(allocateJobIds(database, 1), options, null);
  setExtras(model, { isNotice: true });
  storeJobs(database, target, model, [new Raw(notice)], dueAfter(database, 0));
  trimCompleted(database, target, TRIM_SLACK);
  queues.touch(target);
}
