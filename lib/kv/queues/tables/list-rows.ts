/**
 * The rows of the jobs that are not running. Each holds a job or a run (job.ts), under one of these keys,
 * in which all fields are u48:
 *
 *     ready, isolated or delayed    lists    readyAt    [place]    last ID
 *     prioritized                   lists    priority    readyAt    [place]    last ID
 *     dead                          lists    ID
 *     held                          lists    number of the group    place in the group
 *     held at a gate                lists    `GATED`    number of the group    readyAt    ID
 *
 * A run is keyed by its last job, so that taking its first jobs does not move it. Many jobs have the same
 * `readyAt`, and their IDs then order them. An older job that must go behind them has a `place`: the last
 * job ID at that time, and a sequence number.
 *
 * After the job, a dead letter has its reason. Another row may have a u48 wall clock deadline and a unique key.
 */

import { type JobState, PRIORITY_MAX } from '../../../protocol/client/queue-fields.ts';
import { SHORT_REASON_BYTES } from '../../../protocol/client/queue-operations.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48 } from '../../engine/u48.ts';
import { decodeJob, encodeJobs, type Job, lastIdOf, readRecordBytes } from '../job.ts';
import { PRIORITY_FIELDS, type Queue } from '../queue.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange, withLastField } from './rows.ts';

export type List = 'ready' | 'isolated' | 'held' | 'delayed' | 'dead';

export type HeldPlace = readonly [group: number, place: number];

/** Stands for the group in the place of a job that has a turn, and waits at a gate (gates.ts). Its group follows. */
export const GATED = 2 ** 48 - 1;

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

export const HELD_LANE: Lane = { list: 'held', priority: 0 };
/** The lanes from which jobs are delivered. */
export const DELIVERY_LANES: readonly Lane[] = [ISOLATED_LANE, ...PRIORITY_LANES];

/** The lanes of each state, in the order in which their jobs are listed. */
export const LANES: Readonly<Record<Exclude<JobState, 'running' | 'completed'>, readonly Lane[]>> =
  {
    ready: [...DELIVERY_LANES, HELD_LANE],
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

/** Returns the state of the jobs in a row, or that of a job that has none. */
export function findState(row: ListRow | null): Exclude<JobState, 'completed'> {
  const list = row?.list ?? 'running';
  return list === 'isolated' || list === 'held' ? 'ready' : list;
}

export function listKey(
  queue: Queue,
  list: List,
  run: Job,
  place: readonly number[],
  at = run.readyAt,
): Buffer {
  if (list === 'dead') return rowKey(list, [queue.lists, run.id]);
  if (list !== 'ready' || run.priority === 0)
    return rowKey(list, [queue.lists, at, ...place, lastIdOf(run)]);
  return rowKey('prioritized', [queue.lists, run.priority, at, ...place, lastIdOf(run)]);
}

export function readHeldPlace(key: Buffer): HeldPlace {
  return [readU48BE(key, fieldOffset(1)), readU48BE(key, fieldOffset(2))];
}

/** Returns whether a job would be ready if it had its key (kept-keys.ts). No group has the number 0. */
export function waitsOnlyForKey({ list, key }: ListRow): boolean {
  return list === 'held' && readHeldPlace(key)[0] === 0;
}

/** Returns the position of a job in a listing: the key that its row would have if it held no other. */
export function findPosition({ list, key }: ListRow, id: number): Buffer {
  return list === 'held' ? key : withLastField(key, id);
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
  [ROW_KINDS.held]: 'held',
  [ROW_KINDS.delayed]: 'delayed',
  [ROW_KINDS.dead]: 'dead',
};

/** Decodes a row of a list. The result has views of the row. */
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

/** Returns the cost of removing a run, in rows. Each label can have a row of its own for its key or group. */
export function weighRun({ labels }: Job): number {
  return labels?.length ?? 1;
}

/** Returns a key before which a lane has no rows, so that a scan does not pass their tombstones. */
export function findLowerBound(queue: Queue, { list, priority }: Lane): Buffer | undefined {
  if (list === 'delayed') return rowKey(list, [queue.lists, queue.dueAt]);
  return list === 'ready' ? queue.readyFrom[priority] : undefined;
}
