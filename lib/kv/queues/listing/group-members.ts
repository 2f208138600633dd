/** Lists the jobs of one group: those that have a turn by ID, and then the held ones in their order. */

import type { Key } from '../../../protocol/client/operations.ts';
import { readU48BE } from '../../engine/u48.ts';
import type { Queue } from '../queue.ts';
import type { QueueStore } from '../store.ts';
import type { Group } from '../tables/job-groups.ts';
import { readHeldPlace } from '../tables/job-lists.ts';
import { readOwner } from '../tables/locations.ts';
import { fieldOffset, ROW_KINDS, rowKey } from '../tables/rows.ts';
import type { Listed, Page } from './listing.ts';

/** The most jobs with a turn in one page. Finding one can mean decoding a whole claim. */
const TURNS_PER_PAGE = 100;

/** Returns a page of the jobs that are in a group. A purge can make it short. */
export function findMembers(
  queues: QueueStore,
  queue: Queue,
  { text }: Key,
  cursor: Buffer | null,
  limit: number,
): Page {
  const group = queues.groups.open({ queueId: queue.id, group: text });
  if (group.turns === 0) return { found: [], next: null };
  // If the cursor has another number, the group has been empty since, and all its jobs are new.
  const isHeld = cursor?.[0] === ROW_KINDS.held && cursor.length === fieldOffset(3);
  const [number, place] = isHeld ? readHeldPlace(cursor) : [0, 0];
  // If the job after the cursor has left the held ones, it may have a turn, so the listing starts over.
  if (number === group.number && group.head <= place + 1)
    return findHeld(queues, queue, group, place + 1, limit);

  const isOwn = cursor?.[0] === ROW_KINDS.turn && readOwner(cursor) === group.number;
  const from = isOwn ? Math.min(readU48BE(cursor, fieldOffset(1)) + 1, 2 ** 48 - 1) : 0;
  const count = Math.min(limit, TURNS_PER_PAGE);
  const ids = queues.groups.listTurns(group, from, count + 1);
  const positionOf = (id: number): Buffer => rowKey('turn', [group.number, id]);
  const found = ids.slice(0, count).flatMap((id) => {
    const job = queues.findJob(queue, id);
    return job ? { ...job, position: positionOf(id) } : [];
  });
  if (ids.length > count) return { found, next: positionOf(ids[count - 1] as number) };
  const held = findHeld(queues, queue, group, 0, limit - found.length + 1).found;
  const all = [...found, ...held].slice(0, limit);
  const hasMore = found.length + held.length > limit;
  return { found: all, next: hasMore ? (all.at(-1) as Listed).position : null };
}

function findHeld(
  { lists }: QueueStore,
  queue: Queue,
  { number, head, tail }: Group,
  from: number,
  limit: number,
): Page {
  const rows = from < tail ? lists.listHeld(queue, [number, Math.max(head, from)], limit + 1) : [];
  const found = rows
    .slice(0, limit)
    .map((row) => ({ job: row.run, row, claim: null, position: row.key }));
  return { found, next: rows.length > limit ? (found.at(-1) as Listed).position : null };
}
