/**
 * The rules of groups (docs/queue-groups.md). A job with a group is in the ready jobs or in a claim only
 * while it has a turn, so takes, leases and limits know nothing of groups:
 *
 *     due ─► joinGroup ─┬─ a turn is free ──────────────► ready ─► claim ─► leaveGroup
 *                       └─ otherwise ─► held ─► a turn ends ─┘
 *
 * A group with a held job has at least one turn taken, and the end of that turn moves the group on.
 * docs/internals/design-decisions.md#groups shows how a job enters, moves and leaves.
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { Job } from '../job.ts';
import { hasGroup, type Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import type { Group, GroupName } from '../tables/job-groups.ts';
import { type Details, type HeldPlace, type ListRow, readHeldPlace } from '../tables/list-rows.ts';
import { passGate, refillGate } from './gates.ts';

/** Gives a job that has become due a turn, and returns null. If it must wait, it returns the job's place among the held ones. */
export function joinGroup(
  database: QueueDatabase,
  queue: Queue,
  name: GroupName,
  id: number,
): HeldPlace | null {
  const { queues } = database;
  const { groups } = queues;
  const group = groups.open(name, id);
  if (groups.hasTurn(group, id)) return passGate(database, queue, name.group);
  const isFree = hasFreeTurn(queue, group) && findFirstHeld(queues, queue, group) === null;
  if (isFree) groups.addTurn(group, id);
  const place = isFree ? null : groups.addPlace(queue, group);
  groups.save(group);
  return place ?? passGate(database, queue, name.group);
}

/** Lets a due job that is in no list join its group, if it has one. Returns its row if it is held, and otherwise null. */
export function holdBack(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  details: Details,
): ListRow | null {
  // A delayed job with a group has a row of its own, so the first label decides.
  const label = job.labels?.[0];
  const place = label && hasGroup(label) ? joinGroup(database, queue, label, job.id) : null;
  return place && database.queues.lists.addHeld(queue, job, place, details);
}

/** Ends the turn of each job of a run that has one. The run must be in no list or claim. */
export function leaveGroups(database: QueueDatabase, { id, labels }: Job): void {
  if (labels === null) return;
  const { groups } = database.queues;
  for (let i = 0; i < labels.length; i += 1) {
    const label = labels[i] as Label;
    if (!hasGroup(label)) continue;
    const group = groups.open(label);
    if (!groups.hasTurn(group, id + i)) continue;
    groups.removeTurn(group, id + i);
    const queue = database.queues.catalog.findById(label.queueId);
    if (queue?.groupRateCount) refillGate(database, queue, label.group);
    if (queue && group.head < group.tail) giveTurns(database, queue, group);
    groups.save(group);
  }
}

/** Returns how many of the named jobs have a held job behind them. It changes nothing. */
export function countPassedTurns(
  { catalog, claims, groups }: QueueStore,
  { queue: name, claim, ids }: ParsedOperation<'queue.ack'>,
): number {
  const queue = catalog.find(name);
  const named = new Set(ids);
  let count = 0;
  for (const { id, labels } of (queue && claims.find(queue.id, claim))?.jobs ?? []) {
    const label = named.has(id) && labels?.[0];
    const group = label && hasGroup(label) && groups.open(label);
    if (group && group.head < group.tail) count += 1;
  }
  return count;
}

/** Ends the turn of a job that is about to be delayed, unless its group keeps an order. */
export function leaveForDelay(database: QueueDatabase, queue: Queue, job: Job): void {
  if (queue.maxRunningPerGroup > 0) leaveGroups(database, job);
}

/** Makes held jobs ready while turns are free. More than one is free only after the limit has been raised. */
function giveTurns(database: QueueDatabase, queue: Queue, group: Group): void {
  const { queues, now } = database;
  const { groups, lists } = queues;
  for (let isSpare = false; hasFreeTurn(queue, group); isSpare = true) {
    const row = isSpare && groups.spareTurns === 0 ? null : findFirstHeld(queues, queue, group);
    if (row === null) return;
    if (isSpare) groups.spareTurns -= 1;
    group.head += 1;
    groups.addTurn(group, row.run.id);
    groups.track(row, -1, group);
    lists.remove(queue, row, false);
    const place = passGate(database, queue, group.name);
    if (place) lists.addHeld(queue, row.run, place, row.details);
    else lists.addLast(queue, row.run, row.details, now);
    queues.touch(queue);
  }
}

/** Returns the held job whose turn is next, and moves `head` to it. */
function findFirstHeld({ lists }: QueueStore, queue: Queue, group: Group): ListRow | null {
  if (group.head === group.tail) return null;
  const [row = null] = lists.listHeld(queue, [group.number, group.head], 1);
  group.head = row ? readHeldPlace(row.key)[1] : group.tail;
  return row;
}

function hasFreeTurn({ maxRunningPerGroup }: Queue, { turns, purgedTurns }: Group): boolean {
  return turns - purgedTurns < Math.max(1, maxRunningPerGroup);
}
