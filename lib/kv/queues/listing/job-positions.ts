/** Finds the jobs of a queue in pages, for purges and for the listing of repeating jobs. */
import { readU48BE } from '../../engine/u48.ts';
import { sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueStore } from '../store.ts';
import { type Lane, laneRange } from '../tables/list-rows.ts';
import { readOwner } from '../tables/locations.ts';
import { type FoundJob, findJob } from '../tables/lookup.ts';
import { fieldOffset, ROW_KINDS, rowKey, withLastField } from '../tables/rows.ts';

/**
 * A job in a listing. Its position is the key of its row, ending with its own ID. That orders the
 * jobs, and it stays valid as a cursor when the job is gone.
 */
export type Listed = FoundJob & { readonly position: Buffer };

/** `next` is the position after which the following page starts, or null. */
export type Page = { readonly found: readonly Listed[]; readonly next: Buffer | null };

export function parseCursor(after: string | null): Buffer | null {
  return after === null ? null : Buffer.from(after, 'hex');
}

/** Repeating jobs are listed by ID, which no run changes. After a purge, a page can be short. */
export function findRepeating(
  queues: QueueStore,
  queue: Queue,
  cursor: Buffer | null,
  limit: number,
): Page {
  const isOwn = cursor?.[0] === ROW_KINDS.repeating && readOwner(cursor) === queue.id;
  const from = isOwn ? Math.min(readU48BE(cursor, fieldOffset(1)) + 1, 2 ** 48 - 1) : 0;
  const ids = queues.keys.listRepeating(queue.id, from, limit + 1);
  const positionOf = (id: number): Buffer => rowKey('repeating', [queue.id, id]);
  const found = ids.slice(0, limit).flatMap((id) => {
    const job = findJob(queues, queue, id);
    return job ? { ...job, position: positionOf(id) } : [];
  });
  return { found, next: ids.length > limit ? positionOf(ids[limit - 1] as number) : null };
}

/** After a purge, the cursor is in none of the lanes, and all their jobs are new to the reader. */
export function findWaiting(
  { lists }: QueueStore,
  queue: Queue,
  lanes: readonly Lane[],
  cursor: Buffer | null,
  limit: number,
): readonly Listed[] {
  const resumed = lanes.findIndex((lane) => cursor && isInRange(cursor, laneRange(queue, lane)));
  const found: Listed[] = [];
  for (const lane of lanes.slice(Math.max(0, resumed))) {
    const after = lane === lanes[resumed] ? cursor : null;
    // The first row may hold only jobs that were already listed.
    const [first] = after ? lists.first(queue, lane, 1, after) : [];
    const wanted = limit - found.length + (first?.run.count ?? 0);
    for (const row of lists.first(queue, lane, wanted, after ?? undefined)) {
      for (let i = 0; i < row.run.count; i += 1) {
        const job = sliceRun(row.run, i, 1);
        const position = withLastField(row.key, job.id);
        if (!after || position.compare(after) > 0) found.push({ job, row, claim: null, position });
      }
    }
  }
  return found;
}

/** Running jobs are listed by claim, and within a claim by ID. */
export function findRunning(
  { claims }: QueueStore,
  queue: Queue,
  cursor: Buffer | null,
  limit: number,
): readonly Listed[] {
  const after = cursor?.[0] === ROW_KINDS.claim && readOwner(cursor) === queue.id ? cursor : null;
  const from = after ? readU48BE(after, fieldOffset(1)) : 0;
  const wanted = limit + (claims.find(queue.id, from)?.jobs.length ?? 0);
  return claims
    .firstOfQueue(queue.id, wanted, from)
    .flatMap((claim) =>
      claim.jobs
        .toSorted((a, b) => a.id - b.id)
        .map((job) => ({
          job,
          row: null,
          claim,
          position: rowKey('claim', [queue.id, claim.id, job.id]),
        })),
    )
    .filter(({ position }) => !after || position.compare(after) > 0);
}

export function isInRange(key: Buffer, [from, to]: readonly [Buffer, Buffer]): boolean {
  return key.compare(from) >= 0 && key.compare(to) < 0;
}
