/**
 * The rows of the jobs that are not running. Each holds a job or a run (job.ts), under one of these keys,
 * in which all fields are u48:
 *
 *     ready, isolated or delayed    lists    readyAt    [place]    last ID
 *     prioritized                   lists    priority    readyAt    [place]    last ID
 *     dead                          lists    ID
 *
 * A run is keyed by its last job, so that taking its first jobs does not move it. Many jobs have the same
 * `readyAt`, and their IDs then order them. An older job that must go behind them has a `place`: the last
 * job ID at that time, and a sequence number.
 *
 * After the job, a dead letter has its reason. Another row may have a u48 wall clock deadline and a unique key.
 */
import {
  type JobState,
  PRIORITY_MAX,
  SHORT_REASON_BYTES,
} from '../../../protocol/client/queue-operations.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48 } from '../../engine/u48.ts';
import { decodeJob, encodeJobs, type Job, lastIdOf, readRecordBytes } from '../job.ts';
import { PRIORITY_FIELDS, type Queue } from '../queue.ts';
import { ROW_KINDS, rowKey, rowRange } from './rows.ts';

export type List = 'ready' | 'isolated' | 'delayed' | 'dead';

/** What a row holds besides its job. */
export type Details = {
  /** The deadline of a delayed job on the wall clock, or 0. */
  readonly wallAt: number;
  readonly unique: Uint8Array | null;
  /** Set for a dead letter. */
  readonly reason: Buffer | null;
};

export const NO_DETAILS: Details = { wallAt: 0, unique: null, reason: null };

export type ListRow = {
  readonly list: List;
  readonly key: Buffer;
  readonly run: Job;
  readonly details: Details;
};

/** A range of rows that is read in the order of its keys: a list, or the ready jobs of one priority. */
export type Lane = { readonly list: List; readonly priority: number };

export const ISOLATED_LANE: Lane = { list: 'isolated', priority: 0 };
/** The lanes of the ready jobs that are not isolated, in the order of delivery. */
const PRIORITY_LANES: readonly Lane[] = Array.from({ length: PRIORITY_MAX + 1 }, (_, i) => ({
  list: 'ready',
  priority: PRIORITY_MAX - i,
}));
const PLAIN_LANES = PRIORITY_LANES.slice(-1);

/** The lanes of each state, in the order in which their jobs are listed. */
export const LANES: Readonly<Record<Exclude<JobState, 'running' | 'completed'>, readonly Lane[]>> =
  {
    ready: [ISOLATED_LANE, ...PRIORITY_LANES],
    delayed: [{ list: 'delayed', priority: 0 }],
    dead: [{ list: 'dead', priority: 0 }],
  };

/** Returns the lanes that may have ready jobs that are not isolated, in the order of delivery. */
export function findPriorityLanes(queue: Queue): readonly Lane[] {
  return queue.prioritized === 0 ? PLAIN_LANES : PRIORITY_LANES;
}

export function countLane(queue: Queue, { list, priority }: Lane): number {
  if (list !== 'ready') return queue[list];
  return priority === 0 ? queue.ready - queue.prioritized : queue[priorityField(priority)];
}

export function priorityField(priority: number): (typeof PRIORITY_FIELDS)[number] {
  return PRIORITY_FIELDS[priority] as (typeof PRIORITY_FIELDS)[number];
}

export function laneRange({ lists }: Queue, lane: Lane): readonly [from: Buffer, to: Buffer] {
  const { list, priority } = lane;
  if (priority === 0) return rowRange(list, lists);
  return [rowKey('prioritized', [lists, priority]), rowKey('prioritized', [lists, priority + 1])];
}

/** Returns the list in which a job waits for a worker. */
export function findReadyList({ isIsolated }: Job): List {
  return isIsolated ? 'isolated' : 'ready';
}

export function listKey(queue: Queue, list: List, run: Job, place: readonly number[]): Buffer {
  if (list === 'dead') return rowKey(list, [queue.lists, run.id]);
  if (list !== 'ready' || run.priority === 0)
    return rowKey(list, [queue.lists, run.readyAt, ...place, lastIdOf(run)]);
  return rowKey('prioritized', [queue.lists, run.priority, run.readyAt, ...place, lastIdOf(run)]);
}

export function encodeListRow({ run, details: { wallAt, unique, reason } }: ListRow): Buffer {
  const job = encodeJobs([run]);
  if (reason) return Buffer.concat([job, reason]);
  if (unique) return Buffer.concat([job, u48(wallAt), unique]);
  return wallAt === 0 ? job : Buffer.concat([job, u48(wallAt)]);
}

const LISTS_BY_KIND: Readonly<Record<number, List>> = {
  [ROW_KINDS.ready]: 'ready',
  [ROW_KINDS.prioritized]: 'ready',
  [ROW_KINDS.isolated]: 'isolated',
  [ROW_KINDS.delayed]: 'delayed',
  [ROW_KINDS.dead]: 'dead',
};

/** The result has views of the row. */
export function decodeListRow({ key, value }: Row): ListRow {
  const list = LISTS_BY_KIND[key[0] as number] as List;
  return { list, key, run: decodeJob(value), details: decodeDetails(list, value) };
}

function decodeDetails(list: List, row: Buffer): Details {
  const at = readRecordBytes(row);
  if (list === 'dead') return { ...NO_DETAILS, reason: row.subarray(at) };
  if (row.length === at) return NO_DETAILS;
  const uniqueAt = at + U48_BYTES;
  const unique = row.length > uniqueAt ? row.subarray(uniqueAt) : null;
  return { wallAt: readU48BE(row, at), unique, reason: null };
}

/** Returns the part of a dead letter's reason that counts against the quota. */
export function countReasonBytes({ reason }: Details): number {
  return Math.max(0, (reason?.length ?? 0) - SHORT_REASON_BYTES);
}
