/**
 * Moves the repeating jobs of a purged queue to its new lists. The purge moves the first page itself.
 * Until later entries have moved the others, reads find them in the former lists, and a write first moves those that it names.
 */

import type { Key } from '../../../protocol/client/operations.ts';
import { isKeyKept } from '../groups/kept-keys.ts';
import { holdBack, leaveGroups } from '../groups/turns.ts';
import { groupOf, setExtras } from '../job.ts';
import { countLabelBytes } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { FoundJob, QueueDatabase, QueueStore } from '../store.ts';
import { hasPlace } from '../tables/job-groups.ts';
import { measureEntry } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';

const MOVES_PER_ENTRY = 256;

/**
 * Moves those of the jobs with these IDs or keys that repeat and are still in the former lists.
 *
 * @param keepsTurns Whether no job can have got a turn since the purge.
 */
export function moveSchedules(
  database: QueueDatabase,
  queue: Queue,
  names: readonly (number | Key | null)[],
  keepsTurns = false,
): void {
  if (queue.formerLists === 0) return;
  const { keys, lists, locations } = database.queues;
  const ids = names.map((it) =>
    typeof it === 'number' ? it : it && keys.findId(queue.id, it.text),
  );
  const rows = [...new Set(ids)].flatMap((id) => {
    const key = id === null ? null : locations.findByLastId(id);
    const row = key && lists.find({ lists: queue.formerLists }, key);
    return row && keys.repeats(row.run) ? row : [];
  });
  // The held jobs join their groups again, behind those that have a turn and in their order.
  rows.sort((a, b) => Number(hasPlace(a)) - Number(hasPlace(b)) || a.key.compare(b.key));
  for (const row of rows) move(database, queue, row, keepsTurns);
}

function move(database: QueueDatabase, queue: Queue, row: ListRow, keepsTurn: boolean): void {
  const [{ queues, now }, { run: job, details }] = [database, row];
  const entry = queues.keys.read(job.id);
  const hasGotKey = job.extras.awaitsKey && !isKeyKept(queues, queue, entry.key);
  const joins = hasPlace(row) || hasGotKey || (!keepsTurn && groupOf(job) !== null);
  queues.lists.removePurged(row);
  if (hasGotKey) setExtras(job, { awaitsKey: false });
  queue.bytes += queues.values.measure(job)[0] as number;
  queue.retryReasonBytes += queues.reasons.measure(job);
  queue.keyBytes += countLabelBytes(job.labels) + measureEntry(entry);
  if (joins) leaveGroups(database, job);
  if (!joins || row.list === 'delayed') queues.lists.restore(queue, row);
  else if (!holdBack(database, queue, job, details)) queues.lists.addLast(queue, job, details, now);
  queues.touch(queue);
}

/** Moves the next page. After the last one, a task removes the former lists. */
export function moveNextSchedules(database: QueueDatabase, queue: Queue): void {
  const { queues } = database;
  const ids = queues.keys.listRepeating(queue.id, queue.unmovedFrom, MOVES_PER_ENTRY + 1);
  moveSchedules(database, queue, ids.slice(0, MOVES_PER_ENTRY), queue.unmovedFrom === 0);
  queue.unmovedFrom = ids[MOVES_PER_ENTRY] ?? 0;
  queues.touch(queue);
  if (queue.unmovedFrom === 0) endMove(queues, queue);
}

export function endMove(queues: QueueStore, queue: Queue): void {
  queues.tasks.remove({ kind: 'schedules', target: queue.id });
  queues.tasks.add({ kind: 'lists', target: queue.formerLists });
  queue.formerLists = queue.unmovedFrom = 0;
}

/** Looks up a job for a read, which cannot move it. */
export function findEvenIfUnmoved(
  { keys }: QueueStore,
  queue: Queue,
  find: (queue: Queue) => FoundJob | null,
): FoundJob | null {
  const found = find(queue);
  if (found || queue.formerLists === 0) return found;
  const unmoved = find({ ...queue, lists: queue.formerLists });
  return unmoved && keys.repeats(unmoved.job) ? unmoved : null;
}
