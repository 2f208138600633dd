/** Finds the jobs of a queue in pages, for listings and purges. A walk skips a row without decoding its jobs. */

import type { JobState } from '../../../protocol/client/queue-fields.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, u48 } from '../../engine/u48.ts';
import { readRunCount, sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import { findEvenIfUnmoved } from '../repeat/kept-schedules.ts';
import type { FoundJob, QueueStore } from '../store.ts';
import { decodeClaim, weighRow } from '../tables/claims.ts';
import {
  completedRange,
  countCompleted,
  decodeCompletedRow,
  estimateWork,
  type FoundCompleted,
} from '../tables/completed-jobs.ts';
import {
  countLane,
  decodeListRow,
  findLowerBound,
  findPosition,
  LANES,
  type Lane,
  laneRange,
} from '../tables/list-rows.ts';
import { readOwner } from '../tables/locations.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange } from '../tables/rows.ts';

/** The number of small rows that one step reads, which takes a few milliseconds. It exceeds any `limit`. */
export const STEP_ROWS = 1024;

export type ListedJob = Listed | (FoundCompleted & { readonly position: Buffer });

export type Walk = {
  readonly state: JobState;
  readonly isReverse: boolean;
  /** The position of the last job that the walk has passed. */
  readonly cursor: Buffer | null;
};

/** The keys of a lane, of the claims or of the completed jobs. No row comes before `from`. */
type Section = {
  readonly range: readonly [from: Buffer, to: Buffer];
  readonly from: Buffer | undefined;
  readonly count: number;
};

/** Returns up to `limit` jobs, or fewer if their rows are large. */
export function readJobs(
  queues: QueueStore,
  queue: Queue,
  walk: Walk,
  limit: number,
): Page<ListedJob> {
  const found: ListedJob[] = [];
  let work = 0;
  for (const { row, cursor } of walkRows(queues, queue, walk)) {
    for (const job of expandRow(row, { ...walk, cursor })) {
      if (found.length === limit || (found.length > 0 && work > STEP_ROWS))
        return { found, next: (found.at(-1) as ListedJob).position };
      found.push(job);
    }
    work += estimateWork(1, row.value.length);
  }
  return { found, next: null };
}

/** Passes up to `limit` jobs, or as many as one step allows. Returns null if no job follows the cursor. */
export function skipJobs(
  queues: QueueStore,
  queue: Queue,
  walk: Walk,
  limit: number,
): { readonly skipped: number; readonly cursor: Buffer } | null {
  let [skipped, work] = [0, 0];
  let last: { readonly jobs: Iterable<ListedJob>; readonly count: number } | null = null;
  for (const { row, cursor } of walkRows(queues, queue, walk)) {
    const rest = cursor && [...expandRow(row, { ...walk, cursor })];
    const count = Math.min(rest?.length ?? countRow(walk.state, row), limit - skipped);
    if (count === 0) continue;
    last = { jobs: rest ?? expandRow(row, { ...walk, cursor }), count };
    skipped += count;
    work += estimateWork(1, row.value.length);
    if (skipped === limit || work >= STEP_ROWS) break;
  }
  return last && { skipped, cursor: ([...last.jobs][last.count - 1] as ListedJob).position };
}

/**
 * Yields the rows from the cursor on. The first one comes with the cursor, because it may hold jobs on
 * both sides of it. After a purge, the cursor is in no section, and all jobs are new to the reader.
 */
function* walkRows(
  { index }: QueueStore,
  queue: Queue,
  walk: Walk,
): Iterable<{ readonly row: Row; readonly cursor: Buffer | null }> {
  const { state, isReverse } = walk;
  const sections = findSections(queue, state);
  if (isReverse) sections.reverse();
  const resumed = sections.findIndex(({ range }) => walk.cursor && isInRange(walk.cursor, range));
  // The key of a run is the position of its last job. Any other key is a prefix of its jobs' positions.
  const hasRuns = state !== 'running' && state !== 'completed';
  for (const [i, { range, from = range[0], count }] of sections.entries()) {
    if (i < resumed || count === 0) continue;
    let cursor = i === resumed ? walk.cursor : null;
    const key = cursor && (hasRuns ? cursor : cursor.subarray(0, fieldOffset(2)));
    if (isReverse && cursor && hasRuns)
      for (const row of index.firstRows([cursor, range[1]], 1)) yield { row, cursor };
    if (isReverse && cursor && cursor.compare(from) <= 0) continue;
    const rows = isReverse
      ? index.rows(from, cursor ?? range[1], 'descending')
      : index.rows(key && key.compare(from) > 0 ? key : from, range[1]);
    for (const row of rows) {
      yield { row, cursor };
      cursor = null;
    }
  }
}

function findSections(queue: Queue, state: JobState): Section[] {
  if (state === 'running')
    return [{ range: rowRange('claim', queue.id), from: undefined, count: queue.running }];
  if (state === 'completed') {
    const [from] = completedRange(queue);
    return [{ range: rowRange('completed', queue.completedList), from, count: queue.completed }];
  }
  return LANES[state].map((lane) => toSection(queue, lane));
}

function toSection(queue: Queue, lane: Lane): Section {
  return {
    range: laneRange(queue, lane),
    from: findLowerBound(queue, lane),
    count: countLane(queue, lane),
  };
}

function countRow(state: JobState, { key, value }: Row): number {
  if (state === 'running') return weighRow({ key, value });
  return state === 'completed' ? countCompleted(value) : readRunCount(value);
}

/** Yields the jobs of a row that follow the cursor. */
function* expandRow(row: Row, { state, isReverse, cursor }: Walk): Iterable<ListedJob> {
  const [count, jobAt] = [countRow(state, row), openRow(state, row)];
  for (let i = 0; i < count; i += 1) {
    const job = jobAt(isReverse ? count - 1 - i : i);
    if (!cursor || job.position.compare(cursor) === (isReverse ? -1 : 1)) yield job;
  }
}

/** Returns a function that gives the jobs of a row by their index. Those of a claim are ordered by ID. */
function openRow(state: JobState, { key, value }: Row): (index: number) => ListedJob {
  if (state === 'completed') {
    const row = decodeCompletedRow({ key, value });
    return (index) => {
      const completed = row.jobs[index] as FoundCompleted['completed'];
      return { completed, row, position: Buffer.concat([key, u48(completed.ordinal)]) };
    };
  }
  if (state === 'running') {
    const claim = decodeClaim({ key, value });
    const jobs = claim.jobs.toSorted((a, b) => a.id - b.id);
    return (index) => {
      const job = jobs[index] as Listed['job'];
      return { job, row: null, claim, position: Buffer.concat([key, u48(job.id)]) };
    };
  }
  const row = decodeListRow({ key, value });
  return (index) => {
    const job = sliceRun(row.run, index, 1);
    return { job, row, claim: null, position: findPosition(row, job.id) };
  };
}

/**
 * A job in a listing. Its position is the key of its row, ending with its own ID. That orders the
 * jobs, and it stays valid as a cursor when the job is gone.
 */
export type Listed = FoundJob & { readonly position: Buffer };

/** `next` is the position after which the following page starts, or null. */
export type Page<Item = Listed> = { readonly found: readonly Item[]; readonly next: Buffer | null };

export function parseCursor(after: string | null): Buffer | null {
  return after === null ? null : Buffer.from(after, 'hex');
}

/** Returns a page of repeating jobs in the order of their IDs, which no run changes. A purge can make it short. */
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
    const job = findEvenIfUnmoved(queues, queue, (it) => queues.findJob(it, id));
    return job ? { ...job, position: positionOf(id) } : [];
  });
  return { found, next: ids.length > limit ? positionOf(ids[limit - 1] as number) : null };
}

/**
 * Returns the jobs of whole rows after a cursor, for a purge: at least `limit`, if there are as many. Stored
 * entries depend on where such a page ends. After a purge, the cursor is in no section, and all jobs are new.
 */
export function findWholeRows(
  { index }: QueueStore,
  queue: Queue,
  source: 'running' | readonly Lane[],
  cursor: Buffer | null,
  limit: number,
): readonly Listed[] {
  const state = source === 'running' ? source : 'ready';
  const sections =
    source === 'running' ? findSections(queue, source) : source.map((it) => toSection(queue, it));
  const resumed = sections.findIndex(({ range }) => cursor && isInRange(cursor, range));
  const [found, weigh] = [[] as ListedJob[], (row: Row): number => countRow(state, row)];
  for (const { range, from = range[0], count } of sections.slice(Math.max(0, resumed))) {
    const after = range === sections[resumed]?.range ? cursor : null;
    const start = (state === 'running' ? after?.subarray(0, fieldOffset(2)) : after) ?? from;
    // The first row may hold only jobs that were already listed.
    const [first] = after ? index.firstRows([start, range[1]], 1) : [];
    const spare = first && (state !== 'running' || first.key.equals(start)) ? weigh(first) : 0;
    const wanted = Math.min(count, limit - found.length + spare);
    for (const row of index.firstRows([start, range[1]], wanted, weigh))
      found.push(...expandRow(row, { state, isReverse: false, cursor: after }));
  }
  return found as Listed[];
}

function isInRange(key: Buffer, [from, to]: readonly [Buffer, Buffer]): boolean {
  return key.compare(from) >= 0 && key.compare(to) < 0;
}
