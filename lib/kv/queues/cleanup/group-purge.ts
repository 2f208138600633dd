/**
 * Purges one group. The first entry marks its jobs, which from then on cannot start (tables/group-purges.ts),
 * and removes the first page of them. Clock entries and the caller's further requests remove the others.
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { u48 } from '../../engine/u48.ts';
import { holdBack } from '../groups/turns.ts';
import { groupOf } from '../job.ts';
import { findMembers } from '../listing/group-members.ts';
import { parseCursor } from '../listing/listing.ts';
import type { Queue } from '../queue.ts';
import { discard } from '../retention/discard.ts';
import type { Purged } from '../rule-types.ts';
import type { FoundJob, QueueDatabase } from '../store.ts';
import { taskCursor } from '../tables/cleanup-tasks.ts';
import type { GroupPurge } from '../tables/group-purges.ts';
import { hasPlace } from '../tables/job-groups.ts';
import { type ListRow, readHeldPlace } from '../tables/list-rows.ts';
import { ROW_KINDS } from '../tables/rows.ts';

/** How long the counts of a purge that a clock entry has finished wait for the caller's next request. */
const COUNTS_WINDOW_MS = 3_600_000;

export function purgeGroup(
  database: QueueDatabase,
  queue: Queue,
  name: string,
  { state, keepRepeating }: ParsedOperation<'queue.purge'>,
): Purged {
  const { groups, catalog, tasks, purges } = database.queues;
  const group = groups.open({ queueId: queue.id, group: name });
  const states = state ? [state] : (['ready', 'delayed', 'dead'] as const);
  group.purge = catalog.allocateNumber();
  tasks.add({ kind: 'group', target: group.purge });
  purges.save(group.purge, {
    queueId: queue.id,
    group: name,
    states,
    keepsRepeating: keepRepeating ?? true,
    lastJob: catalog.counters.lastJob,
    head: group.head,
    cursor: '',
    purged: 0,
    repeating: 0,
  });
  // No turn reaches the jobs before `head`, so a new job does not wait for them.
  if (states.includes('ready')) group.head = group.tail;
  groups.save(group);
  return continueForCaller(database, queue, group.purge);
}

/** Removes a page, and reports the jobs that have gone since the last reply. */
export function continueForCaller(database: QueueDatabase, queue: Queue, target: number): Purged {
  const { purges, onceKeys, groups } = database.queues;
  const purge = purges.find(target);
  if (purge?.queueId !== queue.id) {
    const { first = 0, count = 0 } = onceKeys.find(queue.id, countsKey(target)) ?? {};
    return report({ purged: first, repeating: count });
  }
  if (removePage(database, target, purge)) return report(purge);
  purges.save(target, { ...purge, purged: 0, repeating: 0 });
  const { turns, held, delayed, dead } = groups.open(purge);
  const remaining = Math.max(1, turns + held + delayed + dead);
  return {
    ...report(purge),
    remaining,
    next: taskCursor({ kind: 'group', target }),
    background: true,
  };
}

function report({ purged, repeating }: Pick<GroupPurge, 'purged' | 'repeating'>): Purged {
  return { purged, remaining: 0, next: null, ...(repeating > 0 && { repeating }) };
}

/** Removes a page in a clock entry. The counts of a finished purge expire like a `once` key, because the caller may be gone. */
export function continueGroupPurge(database: QueueDatabase, target: number): void {
  const { purges, onceKeys, catalog } = database.queues;
  const purge = purges.find(target) as GroupPurge;
  if (!removePage(database, target, purge)) return purges.save(target, purge);
  const counts = { first: purge.purged, count: purge.repeating, checksum: null };
  if (catalog.findById(purge.queueId))
    onceKeys.add(purge.queueId, countsKey(target), counts, database.now + COUNTS_WINDOW_MS, true);
}

/** No text starts with this byte. */
function countsKey(target: number): Buffer {
  return Buffer.concat([Buffer.of(0xff), u48(target)]);
}

/** Returns whether that was the last page, or the whole queue has been purged meanwhile. The task is then gone. */
function removePage(database: QueueDatabase, target: number, purge: GroupPurge): boolean {
  const { queues, now } = database;
  const [queue, group] = [queues.catalog.findById(purge.queueId), queues.groups.open(purge)];
  if (queue && group.purge === target) {
    const walk = { queues, queue, group: { ...group, head: purge.head } };
    const cursor = parseCursor(purge.cursor || null);
    const { found, next } = findMembers(walk, purge.states, cursor, JOBS_PER_OPERATION_MAX);
    const covered = new Set(found.filter(({ job, row }) => queues.purges.covers(job, row)));
    removeCovered(database, queue, purge, [...covered]);
    for (const { job, row } of found.filter((it) => !covered.has(it))) {
      // A held job that stays gets a new place, because its old one is before `head`.
      if (!row || !hasPlace(row) || readHeldPlace(row.key)[1] >= group.head) continue;
      queues.lists.remove(queue, row);
      if (!holdBack(database, queue, job, row.details))
        queues.lists.addLast(queue, job, row.details, now);
    }
    if (purge.states.includes('ready'))
      queue.purgingTurns +=
        Number(next?.[0] === ROW_KINDS.turn) - Number(cursor?.[0] === ROW_KINDS.turn);
    queues.touch(queue);
    purge.cursor = next?.toString('hex') ?? '';
    if (next) return false;
    queues.groups.save({ ...queues.groups.open(purge), purge: 0 });
  } else queues.groups.save(group);
  queues.tasks.remove({ kind: 'group', target });
  return true;
}

function removeCovered(
  database: QueueDatabase,
  queue: Queue,
  purge: GroupPurge,
  found: readonly FoundJob[],
): void {
  const [{ queues }, repeatingBefore] = [database, queue.repeating];
  const ids = new Set(found.map(({ job }) => job.id));
  for (const { job, row, claim } of found) {
    if (claim && ids.has(job.id))
      purge.purged += queues.rules.removeRunning(database, queue, claim, ids);
    if (claim) continue;
    // The removal of a neighbor in its run has replaced the row.
    queues.lists.removeJob(
      queue,
      row.run.count > 1 ? (queues.findRow(queue, job.id) as ListRow) : row,
      job.id,
    );
    discard(database, queue, [job]);
    purge.purged += 1;
  }
  queues.rules.eraseValues(
    database,
    found.flatMap(({ job, row }) => (row ? job : [])),
  );
  purge.repeating += repeatingBefore - queue.repeating;
}

/** Removes a delayed job that has become due if a purge has yet to reach it, and returns whether it did. */
export function dropIfPurged(database: QueueDatabase, queue: Queue, row: ListRow): boolean {
  const { groups, purges } = database.queues;
  if (!purges.covers(row.run, row)) return false;
  const target = groups.open({ queueId: queue.id, group: groupOf(row.run) as string }).purge;
  const purge = purges.find(target) as GroupPurge;
  removeCovered(database, queue, purge, [{ job: row.run, row, claim: null }]);
  purges.save(target, purge);
  database.queues.touch(queue);
  return true;
}
