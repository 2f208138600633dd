import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import type { Job } from '../job.ts';
import { findWholeRows, parseCursor } from '../listing/listing.ts';
import { countJobs, countState, PRIORITY_FIELDS, type Queue } from '../queue.ts';
import { endMove, moveNextSchedules, moveSchedules } from '../repeat/kept-schedules.ts';
import { purgeCompleted, retrimCompleted } from '../retention/completed-retention.ts';
import { setDeadline } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import type { Purged } from '../rule-types.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { readTaskTarget, taskCursor } from '../tables/cleanup-tasks.ts';
import { hasPlace } from '../tables/job-groups.ts';
import { DELIVERY_LANES, HELD_LANE, LANES, type ListRow } from '../tables/list-rows.ts';
import { ROWS_PER_ENTRY, runTask, startTask } from './cleanup.ts';
import { continueForCaller, purgeGroup } from './group-purge.ts';

/** Removes jobs in any state. An ID or a key that the queue does not have is skipped. */
export function removeJobs(
  database: QueueDatabase,
  { op, queue: name, ids, key }: ParsedOperation<'queue.remove'>,
): { readonly removed: number } | ErrorReply {
  const { queues } = database;
  const error = queues.rules.findUpgradeError(queues, { op });
  if (error) return error;
  const queue = queues.catalog.find(name);
  if (queue === null) return { removed: 0 };
  moveSchedules(database, queue, ids ?? [key]);
  const holder = key && queues.findKeyHolder(queue, key.text);
  const pending = new Set(holder ? [holder.job.id] : ids);
  const waiting: Job[] = [];
  let running = 0;
  for (const id of pending) {
    const found = queues.findJob(queue, id);
    // All the named jobs of a claim go at once, so that its row is rewritten only once.
    if (found?.claim) running += queues.rules.removeRunning(database, queue, found.claim, pending);
    else if (found) {
      queues.lists.removeJob(queue, found.row, id);
      discard(database, queue, [found.job]);
      waiting.push(found.job);
    } else {
      const completed = queues.completed.remove(queue, id);
      if (completed) waiting.push(completed);
    }
  }
  queues.rules.eraseValues(database, waiting);
  retrimCompleted(database, queue);
  queues.touch(queue);
  return { removed: running + waiting.length };
}

/** The lanes of each state, in the order of a purge. Held jobs go first, or they would get the turns of the others. */
const PURGE_LANES = { ...LANES, ready: [HELD_LANE, ...DELIVERY_LANES] };

/** The end of a turn moves a row that waits for it, so those must be gone by then. */
function byPlaceFirst(a: ListRow, b: ListRow): number {
  return Number(hasPlace(b)) - Number(hasPlace(a));
}

/** Removes all jobs that are not running, and returns their number. */
export function purgeAll(database: QueueDatabase, queue: Queue): number {
  const [{ queues }, { lists }] = [database, queue];
  if (queue.formerLists > 0) endMove(queues, queue);
  const purged = replaceLists(queues, queue);
  startTask(database, { kind: 'lists', target: lists });
  return purged + purgeCompleted(queues, queue);
}

/** Like `purgeAll`, but keeps the repeating jobs. If they are many, further requests help to move them. */
export function purgeOthers(database: QueueDatabase, queue: Queue, after: string | null): Purged {
  const [{ queues }, { lists, repeating, runningRepeating }] = [database, queue];
  const task = { kind: 'schedules', target: queue.id } as const;
  const next = taskCursor(task);
  let purged = 0;
  if (after !== next) {
    purged =
      replaceLists(queues, queue) - (repeating - runningRepeating) + purgeCompleted(queues, queue);
    Object.assign(queue, { repeating, formerLists: lists });
    queues.tasks.add(task);
  }
  const { formerLists } = queue;
  if (formerLists > 0) moveNextSchedules(database, queue);
  if (queue.formerLists > 0) return { purged, remaining: queue.repeating, next, background: true };
  if (formerLists > 0) runTask(database, { kind: 'lists', target: formerLists }, ROWS_PER_ENTRY);
  return { purged, ...LAST_PAGE };
}

/** Gives a queue new, empty lists, and returns the number of jobs in the old ones. */
function replaceLists(queues: QueueStore, queue: Queue): number {
  const purged = countJobs(queue) - queue.running;
  if (queues.groups.isEnabled) queue.purges += queue.usesGroups;
  queue.purgingTurns = 0;
  Object.assign(queue, { ready: 0, isolated: 0, held: 0, delayed: 0, dead: 0, dueAt: 0 });
  Object.assign(queue, { retrying: 0, unforwarded: 0, unforwardedFrom: null, heldFrom: null });
  Object.assign(queue, { reasonBytes: 0, uniqueBytes: 0, readyFrom: [], oldestAt: null });
  Object.assign(queue, { waitingSuspects: 0, crashed: 0, datedDead: 0, deadFrom: null });
  for (const field of PRIORITY_FIELDS) queue[field] = 0;
  queue.lists = queues.catalog.allocateNumber();
  queue.bytes = queue.runningBytes;
  queue.retryReasonBytes = queue.runningReasonBytes;
  queue.keyBytes = queue.runningKeyBytes;
  queue.repeating = queue.runningRepeating;
  setDeadline(queues, queue, 0);
  queues.touch(queue);
  return purged;
}

type Purge = ParsedOperation<'queue.purge'>;

/** The lanes that a purge of every state visits below cluster version 11. Ready jobs come last, because a delayed job can become ready between pages. */
const WAITING_LANES = [...LANES.dead, ...LANES.delayed, ...PURGE_LANES.ready];
const LAST_PAGE = { remaining: 0, next: null };
const START_CURSOR = taskCursor({ kind: 'group', target: 0 });

/** Chooses how to purge a queue, and keeps or counts its repeating jobs. */
export function purge(database: QueueDatabase, command: Purge): Purged {
  const [{ queues }, { state, group, after }] = [database, command];
  const keepRepeating = command.keepRepeating ?? queues.rules.keepsRepeating;
  const queue = queues.catalog.find(command.queue);
  if (queue === null)
    return keepRepeating || group
      ? { purged: 0, ...LAST_PAGE }
      : { purged: 0, ...(state && { remaining: 0 }) };
  const target = group ? readTaskTarget(after) : 0;
  if (target > 0) return continueForCaller(database, queue, target);
  // A session would repeat an error for every attempt, so a purge that must wait asks for another request.
  if (mustWait(queues, queue, command))
    return { purged: 0, remaining: countJobs(queue) + queue.repeating + 1, next: START_CURSOR };
  if (group) return purgeGroup(database, queue, group.text, command);
  if (state === 'completed') {
    const purged = purgeCompleted(queues, queue);
    return keepRepeating ? { purged, ...LAST_PAGE } : { purged, remaining: 0 };
  }
  if (keepRepeating && state) return purgePage(database, queue, state, after);
  if (keepRepeating) return queues.rules.purgeOthers(database, queue, after);
  const before = queue.repeating;
  const result = state
    ? purgePage(database, queue, state, null, false)
    : { purged: purgeAll(database, queue) };
  return before > queue.repeating ? { ...result, repeating: before - queue.repeating } : result;
}

/** Returns whether a purge cannot begin before the groups are indexed, or before an earlier one has ended. */
function mustWait(
  { catalog, groups }: QueueStore,
  queue: Queue,
  { state, group, after }: Purge,
): boolean {
  if (catalog.counters.isIndexingGroups === 1) return true;
  if (queue.formerLists > 0)
    return (
      (group ?? state) !== null || after !== taskCursor({ kind: 'schedules', target: queue.id })
    );
  return group !== null && groups.open({ queueId: queue.id, group: group.text }).purge > 0;
}

/**
 * Removes one page of jobs. Unlike `purgeAll`, it cannot leave the rows to a later task, because the size of a
 * single state is known only by reading them. If repeating jobs stay, it needs a cursor, because they can fill any number of pages.
 */
export function purgePage(
  database: QueueDatabase,
  queue: Queue,
  state: Exclude<Purge['state'], 'completed'>,
  after: string | null,
  keepsRepeating = true,
): Purged {
  const [{ queues }, isRunning] = [database, state === 'running'];
  // Without a cursor, the page must reach past the jobs that are stopping already.
  const limit = JOBS_PER_OPERATION_MAX + (isRunning && !keepsRepeating ? queue.stopping : 0);
  const source = state === 'running' ? state : state && PURGE_LANES[state];
  const found = findWholeRows(queues, queue, source ?? WAITING_LANES, parseCursor(after), limit);
  const others = found.filter(({ job }) => !keepsRepeating || !queues.keys.repeats(job));
  const before = countJobs(queue) - queue.stopping;
  const ids = new Set(others.map(({ job }) => job.id));
  for (const claim of new Set(others.flatMap((it) => it.claim ?? [])))
    queues.rules.removeRunning(database, queue, claim, ids);
  // A repeating job has a row of its own, so no row has jobs of both kinds.
  const rows = [...new Set(others.flatMap((it) => it.row ?? []))];
  for (const row of rows.sort(byPlaceFirst)) {
    if (keepsRepeating) queues.lists.remove(queue, row);
    else queues.lists.shift(queue, row, row.run.count);
    discard(database, queue, [row.run]);
  }
  queues.touch(queue);
  const completed = state === null ? purgeCompleted(queues, queue) : 0;
  const [purged, last] = [before - countJobs(queue) + queue.stopping + completed, found.at(-1)];
  const left = state ? countState(queue, state) : countJobs(queue) - queue.running;
  const remaining = left - (isRunning ? queue.stopping : 0);
  if (!keepsRepeating) return { purged, remaining };
  if (!last || found.length < limit || remaining === 0) return { purged, ...LAST_PAGE };
  return { purged, remaining, next: last.position.toString('hex') };
}
