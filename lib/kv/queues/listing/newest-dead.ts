/**
 * Lists dead letters by the time of their failure, the newest first. It merges the two indexes by time
 * (job-lists.ts). Letters from before cluster version 7 have no time, and follow in the order of their IDs.
 */

import { readU48BE } from '../../engine/u48.ts';
import type { Queue } from '../queue.ts';
import type { QueueStore } from '../store.ts';
import { decodeListRow } from '../tables/list-rows.ts';
import { readOwner } from '../tables/locations.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange } from '../tables/rows.ts';
import { type Page, STEP_ROWS, type Walk } from './listing.ts';

/**
 * The position of a letter with a time is its key in `deadByTime`, even while it is unforwarded, so a
 * cursor stays valid when the letter is forwarded. That of any other letter is the key of its row.
 */
type Letter = { readonly id: number; readonly position: Buffer };

/** `last` is the position of the last row that was examined. */
type Step = {
  readonly letters: readonly Letter[];
  readonly last: Buffer | null;
  readonly hasMore: boolean;
};

/** Returns up to `limit` letters. A page of letters without a time can be short or empty. */
export function findNewestDead(
  queues: QueueStore,
  queue: Queue,
  cursor: Buffer | null,
  limit: number,
): Page {
  const { letters, last, hasMore } = readStep(queues, queue, cursor, limit);
  const found = letters.map(({ id, position }) => {
    const key = rowKey('dead', [queue.lists, id]);
    const row = decodeListRow({ key, value: Buffer.from(queues.index.require(key)) });
    return { job: row.run, row, claim: null, position };
  });
  return { found, next: hasMore ? last : null };
}

/** Passes up to `limit` letters, or as many as one step allows. Returns null if no row follows the cursor. */
export function skipNewestDead(
  queues: QueueStore,
  queue: Queue,
  { cursor }: Walk,
  limit: number,
): { readonly skipped: number; readonly cursor: Buffer } | null {
  const { letters, last } = readStep(queues, queue, cursor, Math.min(limit, STEP_ROWS));
  return last && { skipped: letters.length, cursor: last };
}

function readStep(queues: QueueStore, queue: Queue, after: Buffer | null, limit: number): Step {
  // After a purge, the cursor belongs to other lists, and all letters are new to the reader.
  const cursor = after && readOwner(after) === queue.lists ? after : null;
  if (cursor?.[0] === ROW_KINDS.dead) {
    const from = Math.min(readU48BE(cursor, fieldOffset(1)) + 1, 2 ** 48 - 1);
    return readUndated(queues, queue, from, limit);
  }
  const dated = readDated(queues, queue, cursor, limit + 1);
  const letters = dated.slice(0, limit);
  const last = letters.at(-1)?.position;
  if (!last) return readUndated(queues, queue, 0, limit);
  return { letters, last, hasMore: dated.length > limit || queue.dead > queue.datedDead };
}

/** Returns up to `limit` letters of each index, merged. */
function readDated(
  { index }: QueueStore,
  queue: Queue,
  cursor: Buffer | null,
  limit: number,
): readonly Letter[] {
  const counts = {
    deadByTime: queue.datedDead - queue.unforwarded,
    unforwarded: queue.unforwarded,
  };
  const letters = (['deadByTime', 'unforwarded'] as const).flatMap((kind) => {
    const [from, end] = rowRange(kind, queue.lists);
    const to = cursor ? withKind(kind, cursor) : end;
    return index
      .firstRows([from, to, 'descending'], Math.min(limit, counts[kind]))
      .map(({ key, value }) => ({
        id: readU48BE(value, 0),
        position: withKind('deadByTime', key),
      }));
  });
  return letters.sort((a, b) => b.position.compare(a.position));
}

/** No index has these letters, so this searches a bounded number of rows, starting at the ID `from`. */
function readUndated({ lists }: QueueStore, queue: Queue, from: number, limit: number): Step {
  const rows = queue.dead > queue.datedDead ? lists.listDead(queue, from, STEP_ROWS) : [];
  const undated = rows.filter(({ run }) => run.extras.deathNumber === 0);
  const letters = undated.slice(0, limit).map(({ run, key }) => ({ id: run.id, position: key }));
  const last = (letters.length === limit ? letters.at(-1)?.position : rows.at(-1)?.key) ?? null;
  return { letters, last, hasMore: undated.length > limit || rows.length === STEP_ROWS };
}

function withKind(kind: 'deadByTime' | 'unforwarded', key: Buffer): Buffer {
  return rowKey(kind, [], key.subarray(fieldOffset(0)));
}
