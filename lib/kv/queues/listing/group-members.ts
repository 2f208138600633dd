/** Finds the jobs of one group: those that have a turn by ID, the held ones in their order, the delayed and the dead ones. */

import type { JobState } from '../../../protocol/client/queue-fields.ts';
import { readU48BE } from '../../engine/u48.ts';
import type { Queue } from '../queue.ts';
import type { FoundJob, QueueStore } from '../store.ts';
import { findIndexPosition, findMemberPosition, type Group } from '../tables/job-groups.ts';
import { findState, type ListRow, readHeldPlace } from '../tables/list-rows.ts';
import { readOwner } from '../tables/locations.ts';
import { fieldOffset, ROW_KINDS, rowKey } from '../tables/rows.ts';
import { type Listed, type Page, STEP_ROWS } from './listing.ts';

/** The cost of finding a job that has a turn, in rows. It can mean decoding a whole claim. */
const TURN_WEIGHT = 8;
const ID_MAX = 2 ** 48 - 1;

/** `found` is null for a job that is not to be listed here. */
type Member = { readonly found: FoundJob | null; readonly position: Buffer };
type Walk = { readonly queues: QueueStore; readonly queue: Queue; readonly group: Group };

/** Returns a page of the jobs of a group that are in one of `states`. It can be short or empty. */
export function findMembers(
  walk: Walk,
  states: readonly JobState[],
  cursor: Buffer | null,
  limit: number,
): Page {
  const listed: Listed[] = [];
  let [work, last] = [0, cursor];
  for (const { found, position } of walkMembers(walk, states, cursor, limit + 1)) {
    const isWanted = found !== null && states.includes(findState(found.row));
    if (work >= STEP_ROWS || (isWanted && listed.length === limit))
      return { found: listed, next: last };
    if (isWanted) listed.push({ ...found, position });
    work += position[0] === ROW_KINDS.turn ? TURN_WEIGHT : 1;
    last = position;
  }
  return { found: listed, next: null };
}

function* walkMembers(
  walk: Walk,
  states: readonly JobState[],
  cursor: Buffer | null,
  count: number,
): Iterable<Member> {
  const { group, queues } = walk;
  const hasTurns = states.includes('ready') || states.includes('running');
  const sections = [
    hasTurns && group.turns > 0 && rowKey('turn', [group.number, 0]),
    states.includes('ready') && group.head < group.tail && rowKey('held', [0, 0, 0]),
    ...(['delayed', 'dead'] as const).map(
      (list) =>
        states.includes(list) && group[list] > 0 && findIndexPosition(list, { id: 0, readyAt: 0 }),
    ),
  ];
  const resumed = cursor && isResumable(group, cursor) ? cursor : null;
  for (const start of sections) {
    if (!start || Number(start[0]) < (resumed?.[0] ?? 0)) continue;
    let after = start[0] === resumed?.[0] ? (resumed as Buffer) : start;
    for (let size = count; size >= count;) {
      size = 0;
      for (const { found, position } of readSection(walk, after, count)) {
        const isRepeat =
          hasTurns &&
          start[0] === ROW_KINDS.delayedOfGroup &&
          queues.groups.hasTurn(group, found?.job.id ?? -1);
        yield { found: isRepeat ? null : found, position };
        [after, size] = [position, size + 1];
      }
    }
  }
}

/** Returns false if jobs may have passed the cursor, so that the listing must start over. */
function isResumable({ number, head }: Group, cursor: Buffer): boolean {
  // If the cursor has another number, the group has been empty since, and all its jobs are new.
  if (cursor[0] === ROW_KINDS.turn) return readOwner(cursor) === number;
  if (cursor[0] !== ROW_KINDS.held) return cursor.length === fieldOffset(2);
  const [owner, place] = cursor.length === fieldOffset(3) ? readHeldPlace(cursor) : [-1, 0];
  // If the job after the cursor has left the held ones, it may have a turn.
  return owner === number && head <= place + 1;
}

function* readSection(
  { queues, queue, group }: Walk,
  after: Buffer,
  count: number,
): Iterable<Member> {
  const { groups, lists, locations } = queues;
  if (after[0] === ROW_KINDS.turn) {
    const from = Math.min(readU48BE(after, fieldOffset(1)) + 1, ID_MAX);
    for (const id of groups.listTurns(group, from, count))
      yield {
        found: queues.findStoredJob(queue, id),
        position: rowKey('turn', [group.number, id]),
      };
    return;
  }
  const [owner, place] = after[0] === ROW_KINDS.held ? readHeldPlace(after) : [null, 0];
  const from = owner === 0 ? group.head : Math.min(place + 1, ID_MAX);
  const findRow = (id: number): ListRow =>
    lists.find(queue, locations.findByLastId(id) as Buffer) as ListRow;
  const rows =
    owner === null
      ? groups.listIndexed(queue, group.name, after, count).map(findRow)
      : lists.listHeld(queue, [group.number, from], count);
  for (const row of rows)
    yield {
      found: { job: row.run, row, claim: null },
      position: findMemberPosition(group, row.run, row),
    };
}
