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

import { type JobState, PRIORITY_MAX } from '../../../protocol/client/queue-fields.ts';
import { SHORT_REASON_BYTES } from '../../../protocol/client/queue-operations.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48 } from '../../engine/u48.ts';
import {
  decodeJob,
  encodeJobs,
  type Job,
  lastIdOf,
  readRecordBytes,
  restorePlace,
  sliceRun,
} from '../job.ts';
import { PRIORITY_FIELDS, type Queue } from '../queue.ts';
import { isSuspect } from '../settle/crashes.ts';
import type { Counters } from './catalog.ts';
import { type Locations, readOwner } from './locations.ts';
import { ROW_KINDS, rowKey, rowRange, type SummedTable, withLastField } from './rows.ts';
import type { WallClock } from './wall-clock.ts';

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

function priorityField(priority: number): (typeof PRIORITY_FIELDS)[number] {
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

function listKey(queue: Queue, list: List, run: Job, place: readonly number[]): Buffer {
  if (list === 'dead') return rowKey(list, [queue.lists, run.id]);
  if (list !== 'ready' || run.priority === 0)
    return rowKey(list, [queue.lists, run.readyAt, ...place, lastIdOf(run)]);
  return rowKey('prioritized', [queue.lists, run.priority, run.readyAt, ...place, lastIdOf(run)]);
}

function encodeListRow({ run, details: { wallAt, unique, reason } }: ListRow): Buffer {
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

const ALL_KINDS = ['ready', 'isolated', 'delayed', 'dead', 'prioritized'] as const;

/**
 * The jobs that are not running. These methods also update the counts of the queue, and
 * the indexes that lead to a row: its location, its wall clock deadline, its unique key and its time of death.
 *
 *     unique        u48 lists    key                              ─►  u48 job ID
 *     deadByTime    u48 lists    u48 failedAt    u48 deathNumber  ─►  u48 job ID
 */
export class JobLists {
  readonly #table: SummedTable;
  readonly #counters: Counters;
  readonly #locations: Locations;
  readonly #wallClock: WallClock;

  constructor(table: SummedTable, counters: Counters, locations: Locations, wallClock: WallClock) {
    this.#table = table;
    this.#counters = counters;
    this.#locations = locations;
    this.#wallClock = wallClock;
  }

  /** Adds a run at the position that its time and its IDs give it. */
  add(queue: Queue, list: List, run: Job, details = NO_DETAILS): ListRow {
    return this.#insert(queue, { list, key: listKey(queue, list, run, []), run, details });
  }

  /** Adds a run whose `readyAt` is the current time behind all ready jobs of its priority, or in its kept place. */
  addLast(queue: Queue, run: Job, details = NO_DETAILS): ListRow {
    if (restorePlace(run)) return this.add(queue, findReadyList(run), run, details);
    this.#counters.lastRequeue += 1;
    const place = [this.#counters.lastJob, this.#counters.lastRequeue];
    const list = findReadyList(run);
    return this.#insert(queue, { list, key: listKey(queue, list, run, place), run, details });
  }

  /** Gives `run` the time and the place of a row that was just removed, which had the same job. */
  addInPlaceOf(queue: Queue, row: ListRow, run: Job): ListRow {
    run.readyAt = row.run.readyAt;
    if (run.priority !== row.run.priority) return this.add(queue, row.list, run, row.details);
    return this.#insert(queue, { ...row, run });
  }

  addDead(queue: Queue, job: Job, reason: string): void {
    this.add(queue, 'dead', job, { ...NO_DETAILS, reason: Buffer.from(reason) });
  }

  /**
   * Returns the first rows of a lane. They hold at least `jobs` jobs, if the lane has that many.
   *
   * @param from The key at which to start instead.
   */
  first(queue: Queue, lane: Lane, jobs: number, from?: Buffer): readonly ListRow[] {
    const limit = Math.min(jobs, countLane(queue, lane));
    if (limit <= 0) return [];
    const bound = from ?? findLowerBound(queue, lane);
    // While workers keep up, the bound is the key of a row in memory, and a scan costs far more.
    const head = !from && bound && lane.list === 'ready' ? this.find(queue, bound) : null;
    if (head && head.run.count >= limit) return [head];
    const [start, end] = laneRange(queue, lane);
    const range = [bound ?? start, end] as const;
    return this.#table.firstRows(range, limit, countJobs).map(decodeListRow);
  }

  /** Returns the row with this key, or null if it does not exist or belongs to other lists. */
  find(queue: Queue, key: Buffer): ListRow | null {
    const value = readOwner(key) === queue.lists ? this.#table.get(key) : null;
    return value && decodeListRow({ key, value: Buffer.from(value) });
  }

  /** Returns the ID of the waiting job that has this unique key, or null. */
  findUnique({ lists }: Queue, unique: Uint8Array): number | null {
    const row = this.#table.get(rowKey('unique', [lists], unique));
    return row && readU48BE(row, 0);
  }

  /** Removes the first `count` jobs of a lane, which all belong to `row`. */
  shift(queue: Queue, row: ListRow, count: number): void {
    const { list, key, run } = row;
    if (count === run.count) this.remove(queue, row);
    else {
      this.#table.put(key, encodeListRow({ ...row, run: sliceRun(run, count, run.count - count) }));
      addToCounts(queue, row, -count);
    }
    if (list === 'ready') setLowerBound(queue, run, key);
    else if (list === 'delayed') queue.dueAt = run.readyAt;
  }

  remove(queue: Queue, row: ListRow): void {
    this.#erase(queue.lists, row);
    addToCounts(queue, row, -row.run.count);
    addToSizes(queue, row.details, -1);
  }

  /** Removes one job of a row. The other jobs of its run keep their places. */
  removeJob(queue: Queue, row: ListRow, id: number): void {
    const { key, run } = row;
    this.remove(queue, row);
    const [before, after] = [id - run.id, lastIdOf(run) - id];
    if (before > 0)
      this.#insert(queue, {
        ...row,
        key: withLastField(key, id - 1),
        run: sliceRun(run, 0, before),
      });
    if (after > 0) this.#insert(queue, { ...row, run: sliceRun(run, before + 1, after) });
  }

  /** Makes up to `limit` delayed runs ready if they are due, and returns their number. */
  promoteDue(queue: Queue, now: number, limit: number): number {
    const from = rowKey('delayed', [queue.lists, queue.dueAt]);
    const due = this.#table.firstRows([from, rowKey('delayed', [queue.lists, now + 1])], limit);
    for (const row of due.map(decodeListRow)) {
      this.remove(queue, row);
      restorePlace(row.run);
      this.add(queue, findReadyList(row.run), row.run, { ...row.details, wallAt: 0 });
    }
    const rest = [due.at(-1)?.key ?? from, rowKey('delayed', [queue.lists + 1])] as const;
    const [next] = this.#table.firstRows(rest, Math.min(1, queue.delayed));
    queue.dueAt = next ? decodeJob(next.value).readyAt : 0;
    return due.length;
  }

  /** Returns the log time since which the oldest ready job has been ready, or null. */
  findOldest(queue: Queue): number | null {
    if (queue.ready + queue.isolated === 0) return null;
    queue.oldestAt ??= Math.min(
      ...LANES.ready.flatMap((lane) => this.first(queue, lane, 1)).map(({ run }) => run.readyAt),
    );
    return queue.oldestAt;
  }

  /** Returns up to `limit` dead letters whose ID is at least `from`, in ascending order. */
  listDead(queue: Queue, from: number, limit: number): readonly ListRow[] {
    return this.first(queue, LANES.dead[0] as Lane, limit, rowKey('dead', [queue.lists, from]));
  }

  /** Returns up to `limit` dead letters that have a time, the oldest first. */
  listOldestDead(queue: Queue, limit: number): readonly ListRow[] {
    const [start, end] = rowRange('deadByTime', queue.lists);
    const range = [queue.deadFrom ?? start, end] as const;
    const entries = this.#table.firstRows(range, Math.min(limit, queue.datedDead));
    queue.deadFrom = entries[0]?.key ?? queue.deadFrom;
    return entries.map(({ value }) => {
      const key = rowKey('dead', [queue.lists, readU48BE(value, 0)]);
      return decodeListRow({ key, value: Buffer.from(this.#table.require(key)) });
    });
  }

  /** Removes and returns up to `limit` runs from lists that no queue uses any more. */
  removeAbandoned(lists: number, limit: number): readonly Job[] {
    const runs: Job[] = [];
    for (const kind of ALL_KINDS) {
      for (const stored of this.#table.firstRows(rowRange(kind, lists), limit - runs.length)) {
        const row = decodeListRow(stored);
        this.#erase(lists, row);
        runs.push(row.run);
      }
    }
    return runs;
  }

  #insert(queue: Queue, row: ListRow): ListRow {
    const { list, key, run, details } = row;
    const [{ wallAt, unique }, lastId] = [details, lastIdOf(run)];
    this.#table.put(key, encodeListRow(row));
    this.#locations.add(lastId, key);
    if (wallAt > 0) this.#wallClock.add({ wallAt, lastId, queueId: queue.id });
    if (unique) this.#table.put(rowKey('unique', [queue.lists], unique), u48(run.id));
    if (list === 'delayed') {
      queue.dueAt = queue.delayed === 0 ? run.readyAt : Math.min(queue.dueAt, run.readyAt);
    } else if (list === 'ready') {
      const isFirst = countLane(queue, { list, priority: run.priority }) === 0;
      if (isFirst || queue.readyFrom[run.priority]?.compare(key) === 1)
        setLowerBound(queue, run, key);
    } else if (run.extras.deathNumber > 0) {
      const timeKey = deadByTimeKey(queue.lists, run);
      this.#table.put(timeKey, u48(run.id));
      if (queue.datedDead === 0 || queue.deadFrom?.compare(timeKey) === 1) queue.deadFrom = timeKey;
    }
    addToCounts(queue, row, run.count);
    addToSizes(queue, details, 1);
    return row;
  }

  #erase(lists: number, { key, run, details: { wallAt, unique } }: ListRow): void {
    this.#table.remove(key);
    this.#locations.remove(lastIdOf(run));
    if (wallAt > 0) this.#wallClock.remove({ wallAt, lastId: lastIdOf(run), queueId: 0 });
    if (unique) this.#table.remove(rowKey('unique', [lists], unique));
    if (run.extras.deathNumber > 0) this.#table.remove(deadByTimeKey(lists, run));
  }
}

function deadByTimeKey(lists: number, { extras }: Job): Buffer {
  return rowKey('deadByTime', [lists, extras.failedAt, extras.deathNumber]);
}

function addToCounts(queue: Queue, { list, run }: ListRow, count: number): void {
  queue[list] += count;
  if ((list === 'delayed' || list === 'ready') && isSuspect(run)) queue.waitingSuspects += count;
  if (list === 'dead' && run.extras.deathNumber > 0) queue.datedDead += count;
  if (list === 'dead' && run.extras.crashes > 0) queue.crashed += count;
  if (list === 'delayed' || list === 'dead') return;
  if (count < 0) queue.oldestAt = null;
  else if (queue.oldestAt !== null) queue.oldestAt = Math.min(queue.oldestAt, run.readyAt);
  if (list === 'isolated' || run.priority === 0) return;
  queue.prioritized += count;
  queue[priorityField(run.priority)] += count;
}

function addToSizes(queue: Queue, details: Details, sign: 1 | -1): void {
  queue.uniqueBytes += sign * (details.unique?.length ?? 0);
  queue.reasonBytes += sign * countReasonBytes(details);
}

/** Returns a key before which a lane has no rows, so that a scan does not pass their tombstones. */
export function findLowerBound(queue: Queue, { list, priority }: Lane): Buffer | undefined {
  if (list === 'delayed') return rowKey(list, [queue.lists, queue.dueAt]);
  return list === 'ready' ? queue.readyFrom[priority] : undefined;
}

/** Sets the lower bound of a priority. It replaces the array, because a dry run shares that with the real queue. */
function setLowerBound(queue: Queue, { priority }: Job, key: Buffer): void {
  const bounds = [...queue.readyFrom];
  bounds[priority] = key;
  queue.readyFrom = bounds;
}

function countJobs({ value }: Row): number {
  return decodeJob(value).count;
}
