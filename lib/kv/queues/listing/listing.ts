/** Walks through the jobs of one state in either direction. It skips a row without decoding its jobs. */
import type { JobState } from '../../../protocol/client/queue-operations.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, u48 } from '../../engine/u48.ts';
import { completedRange, estimateWork, type FoundCompleted } from '../completed/completed-jobs.ts';
import { countCompleted, decodeCompletedRow } from '../completed/completed-rows.ts';
import { decodeJob, sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueStore } from '../store.ts';
import { countClaimJobs, decodeClaim } from '../tables/claims.ts';
import { findLowerBound } from '../tables/job-lists.ts';
import { countLane, decodeListRow, LANES, laneRange } from '../tables/list-rows.ts';
import { readOwner } from '../tables/locations.ts';
import { fieldOffset, rowRange, withLastField } from '../tables/rows.ts';
import { isInRange, type Listed } from './job-positions.ts';

/** The number of small rows that one step reads, which takes a few milliseconds. It exceeds any `limit`. */
const STEP_ROWS = 1024;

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

/** Returns up to `limit` jobs, and whether others follow. */
export function readJobs(
  queues: QueueStore,
  queue: Queue,
  walk: Walk,
  limit: number,
): { readonly found: readonly ListedJob[]; readonly hasMore: boolean } {
  const found: ListedJob[] = [];
  let work = 0;
  for (const { row, cursor } of walkRows(queues, queue, walk)) {
    for (const job of expandRow(row, { ...walk, cursor })) {
      if (found.length === limit || (found.length > 0 && work > STEP_ROWS))
        return { found, hasMore: true };
      found.push(job);
    }
    work += estimateWork(1, row.value.length);
  }
  return { found, hasMore: false };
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
  return LANES[state].map((lane) => ({
    range: laneRange(queue, lane),
    from: findLowerBound(queue, lane),
    count: countLane(queue, lane),
  }));
}

function countRow(state: JobState, { value }: Row): number {
  if (state === 'running') return countClaimJobs(value);
  return state === 'completed' ? countCompleted(value) : decodeJob(value).count;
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
    const claim = decodeClaim(readOwner(key), readU48BE(key, fieldOffset(1)), value);
    const jobs = claim.jobs.toSorted((a, b) => a.id - b.id);
    return (index) => {
      const job = jobs[index] as Listed['job'];
      return { job, row: null, claim, position: Buffer.concat([key, u48(job.id)]) };
    };
  }
  const row = decodeListRow({ key, value });
  return (index) => {
    const job = sliceRun(row.run, index, 1);
    return { job, row, claim: null, position: withLastField(key, job.id) };
  };
}
