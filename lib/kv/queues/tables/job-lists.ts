import type { Row } from '../../engine/store.ts';
import { readU48BE, u48, writeU48BE } from '../../engine/u48.ts';
import {
  decodeJob,
  isRetry,
  isSuspect,
  type Job,
  lastIdOf,
  readRunCount,
  restorePlace,
  sliceRun,
} from '../job.ts';
import { countState, type Queue } from '../queue.ts';
import type { Counters } from './catalog.ts';
import type { JobGroups } from './job-groups.ts';
import {
  countLane,
  countReasonBytes,
  DELIVERY_LANES,
  type Details,
  decodeListRow,
  encodeListRow,
  findLowerBound,
  findPosition,
  findReadyList,
  GATED,
  type HeldPlace,
  LANES,
  type Lane,
  type List,
  type ListRow,
  laneRange,
  listKey,
  NO_DETAILS,
  priorityField,
  weighRun,
} from './list-rows.ts';
import { type Locations, readOwner } from './locations.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable, withLastField } from './rows.ts';
import type { WallClock } from './wall-clock.ts';

const ALL_KINDS = ['ready', 'isolated', 'delayed', 'dead', 'prioritized', 'held'] as const;

/** The field of a queue with the lower bound of each index by time. */
const TIME_BOUNDS = {
  deadByTime: 'deadFrom',
  unforwarded: 'unforwardedFrom',
  heldByTime: 'heldFrom',
} as const;

type TimeIndex = keyof typeof TIME_BOUNDS;

/**
 * The jobs that are not running, in the rows of list-rows.ts. These methods also update the counts of the queue, and
 * the indexes that lead to a row: its location, its wall clock deadline, its unique key and its time.
 *
 *     unique                       u48 lists    key                              ─►  u48 job ID
 *     deadByTime or unforwarded    u48 lists    u48 failedAt    u48 deathNumber  ─►  u48 job ID
 *     heldByTime                   u48 lists    u48 readyAt     u48 job ID       ─►  u48 job ID
 */
export class JobLists {
  readonly #table: SummedTable;
  readonly #counters: Counters;
  readonly #locations: Locations;
  readonly #wallClock: WallClock;
  readonly #groups: JobGroups;

  constructor(
    table: SummedTable,
    counters: Counters,
    locations: Locations,
    wallClock: WallClock,
    groups: JobGroups,
  ) {
    this.#groups = groups;
    this.#table = table;
    this.#counters = counters;
    this.#locations = locations;
    this.#wallClock = wallClock;
  }

  /** Adds a run at the position that its time and its IDs give it. */
  add(queue: Queue, list: List, run: Job, details = NO_DETAILS): ListRow {
    return this.#insert(queue, { list, key: listKey(queue, list, run, []), run, details });
  }

  /**
   * Adds a run behind all ready jobs of its priority, or in its kept place.
   *
   * @param now The current time. A job that was held has an earlier `readyAt`, which remains its age.
   */
  addLast(queue: Queue, run: Job, details = NO_DETAILS, now = run.readyAt): ListRow {
    if (restorePlace(run)) return this.add(queue, findReadyList(run), run, details);
    this.#counters.lastRequeue += 1;
    const place = [this.#counters.lastJob, this.#counters.lastRequeue];
    const list = findReadyList(run);
    return this.#insert(queue, { list, key: listKey(queue, list, run, place, now), run, details });
  }

  /** The group has counted the job, when it gave out the place. */
  addHeld(queue: Queue, job: Job, place: HeldPlace, details = NO_DETAILS): ListRow {
    restorePlace(job);
    const order = place[0] === GATED ? [job.readyAt, job.id] : [];
    const key = rowKey('held', [queue.lists, ...place, ...order]);
    return this.#store(queue, { list: 'held', key, run: job, details });
  }

  /** Returns up to `limit` held jobs of one group, starting at a place. */
  listHeld(queue: Queue, [group, place]: HeldPlace, limit: number): readonly ListRow[] {
    const from = rowKey('held', [queue.lists, group, place]);
    // The places are consecutive unless jobs were removed, and a scan costs far more.
    const head = limit === 1 ? this.find(queue, from) : null;
    if (head) return [head];
    const range = [from, rowKey('held', [queue.lists, group + 1])] as const;
    return this.#table.firstRows(range, Math.min(limit, queue.held)).map(decodeListRow);
  }

  /** Returns the first jobs at the gates of the groups from `group` up to `end`, exclusive. */
  listGated({ lists }: Queue, group: number, limit: number, end = group + 1): readonly ListRow[] {
    const from = rowKey('held', [lists, GATED, group]);
    return this.#table.firstRows([from, withLastField(from, end)], limit).map(decodeListRow);
  }

  /** Moves one job of a row to a row of its own in the same place, as `changed`. */
  replaceJob(queue: Queue, row: ListRow, changed: Job): ListRow {
    this.removeJob(queue, row, changed.id);
    return this.#insert(queue, { ...row, key: findPosition(row, changed.id), run: changed });
  }

  /** Gives `run` the time and the place of a row that was just removed, which had the same job. */
  addInPlaceOf(queue: Queue, row: ListRow, run: Job): ListRow {
    run.readyAt = row.run.readyAt;
    if (run.priority === row.run.priority || row.list === 'held')
      return this.#insert(queue, { ...row, run });
    return this.add(queue, row.list, run, row.details);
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
    return this.#table.firstRows(range, limit, (row) => readRunCount(row.value)).map(decodeListRow);
  }

  /** Returns the row with this key, or null if it does not exist or belongs to other lists. */
  find(queue: Pick<Queue, 'lists'>, key: Buffer): ListRow | null {
    const value = readOwner(key) === queue.lists ? this.#table.get(key) : null;
    return value && decodeListRow({ key, value: Buffer.from(value) });
  }

  /** Returns the ID of the waiting job that has this unique key, or null. */
  findUnique({ lists }: Pick<Queue, 'lists'>, unique: Uint8Array): number | null {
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

  /** @param tracksGroup False if the caller updates the group of the row. */
  remove(queue: Queue, row: ListRow, tracksGroup = true): void {
    this.#erase(queue.lists, row);
    if (tracksGroup) this.#groups.track(row, -1);
    addToCounts(queue, row, -row.run.count);
    if (this.#isCountedRetry(row)) queue.retrying -= 1;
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

  /** Passes up to `limit` delayed rows that are due to `remove`, which must remove each, and returns their number. */
  removeDue(queue: Queue, now: number, limit: number, remove: (row: ListRow) => void): number {
    const from = rowKey('delayed', [queue.lists, queue.dueAt]);
    const due = this.#table.firstRows([from, rowKey('delayed', [queue.lists, now + 1])], limit);
    for (const row of due) remove(decodeListRow(row));
    const rest = [due.at(-1)?.key ?? from, rowKey('delayed', [queue.lists + 1])] as const;
    const [next] = this.#table.firstRows(rest, Math.min(1, queue.delayed));
    queue.dueAt = next ? decodeJob(next.value).readyAt : 0;
    return due.length;
  }

  /** Returns the log time since which the oldest ready job has been ready, or null. */
  findOldest(queue: Queue): number | null {
    if (countState(queue, 'ready') === 0) return null;
    queue.oldestAt ??= Math.min(
      ...DELIVERY_LANES.flatMap((lane) => this.first(queue, lane, 1)).map(({ run }) => run.readyAt),
      ...this.#listOldest(queue, 'heldByTime', 1).map(({ key }) => readU48BE(key, fieldOffset(1))),
    );
    return queue.oldestAt;
  }

  /** Returns up to `limit` dead letters whose ID is at least `from`, in ascending order. */
  listDead(queue: Queue, from: number, limit: number): readonly ListRow[] {
    return this.first(queue, LANES.dead[0] as Lane, limit, rowKey('dead', [queue.lists, from]));
  }

  /** Returns up to `limit` dead letters that have a time, the oldest first: the unforwarded ones, or the others. */
  listOldestDead(
    queue: Queue,
    limit: number,
    index: 'deadByTime' | 'unforwarded' = 'deadByTime',
  ): readonly ListRow[] {
    return this.#listOldest(queue, index, limit).map(({ value }) => {
      const key = rowKey('dead', [queue.lists, readU48BE(value, 0)]);
      return decodeListRow({ key, value: Buffer.from(this.#table.require(key)) });
    });
  }

  #listOldest(queue: Queue, index: TimeIndex, limit: number): readonly Row[] {
    const [[start, end], bound] = [rowRange(index, queue.lists), TIME_BOUNDS[index]];
    const count = Math.min(limit, countIndexed(queue, index));
    const entries = this.#table.firstRows([queue[bound] ?? start, end], count);
    queue[bound] = entries[0]?.key ?? queue[bound];
    return entries;
  }

  /** Removes and returns runs from lists that no queue uses any more, up to a total `weighRun` of `limit`. */
  removeAbandoned(lists: number, limit: number): readonly Job[] {
    const runs: Job[] = [];
    const weigh = ({ value }: Row): number => weighRun(decodeJob(value));
    let left = limit;
    for (const kind of ALL_KINDS) {
      for (const stored of this.#table.firstRows(rowRange(kind, lists), left, weigh)) {
        const row = decodeListRow(stored);
        this.removePurged(row);
        runs.push(row.run);
        left -= weighRun(row.run);
      }
    }
    return runs;
  }

  /** Removes a row of lists that no queue uses any more. */
  removePurged(row: ListRow): void {
    this.#erase(readOwner(row.key), row);
    this.#groups.trackPurged(row);
  }

  /** Adds such a row to the present lists, in its former position. */
  restore(queue: Queue, row: ListRow): void {
    const key = Buffer.from(row.key);
    writeU48BE(key, queue.lists, fieldOffset(0));
    this.#insert(queue, { ...row, key });
  }

  #insert(queue: Queue, row: ListRow): ListRow {
    this.#groups.track(row, 1);
    return this.#store(queue, row);
  }

  #store(queue: Queue, row: ListRow): ListRow {
    const { list, key, run, details } = row;
    if (run.extras.awaitsKey && list === 'ready')
      return this.addHeld(queue, run, [0, run.id], details);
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
    }
    const index = findTimeIndex(row);
    if (index !== null) {
      const [entry, bound] = [timeKey(index, queue.lists, run), TIME_BOUNDS[index]];
      this.#table.put(entry, u48(run.id));
      if (countIndexed(queue, index) === 0 || queue[bound]?.compare(entry) === 1)
        queue[bound] = entry;
    }
    addToCounts(queue, row, run.count);
    if (this.#isCountedRetry(row)) queue.retrying += 1;
    addToSizes(queue, details, 1);
    return row;
  }

  /** A job that has been delivered has a row of its own. */
  #isCountedRetry({ list, key, run }: ListRow): boolean {
    return list === 'delayed' && isRetry(run) && this.#groups.isCounted(() => key);
  }

  #erase(lists: number, row: ListRow): void {
    const [{ key, run }, { wallAt, unique }, index] = [row, row.details, findTimeIndex(row)];
    this.#table.remove(key);
    this.#locations.remove(lastIdOf(run));
    if (wallAt > 0) this.#wallClock.remove({ wallAt, lastId: lastIdOf(run), queueId: 0 });
    // A later job takes the unique key of one that waits to be purged.
    if (unique && this.findUnique({ lists }, unique) === run.id)
      this.#table.remove(rowKey('unique', [lists], unique));
    if (index !== null) this.#table.remove(timeKey(index, lists, run));
  }
}

function findTimeIndex({ list, run: { extras } }: ListRow): TimeIndex | null {
  if (list === 'held') return 'heldByTime';
  if (extras.deathNumber === 0) return null;
  return extras.isUnforwarded ? 'unforwarded' : 'deadByTime';
}

function timeKey(index: TimeIndex, lists: number, { id, readyAt, extras }: Job): Buffer {
  if (index === 'heldByTime') return rowKey(index, [lists, readyAt, id]);
  return rowKey(index, [lists, extras.failedAt, extras.deathNumber]);
}

function countIndexed({ held, datedDead, unforwarded }: Queue, index: TimeIndex): number {
  if (index === 'heldByTime') return held;
  return index === 'unforwarded' ? unforwarded : datedDead - unforwarded;
}

function addToCounts(queue: Queue, { list, run }: ListRow, count: number): void {
  queue[list] += count;
  if (list !== 'isolated' && list !== 'dead' && isSuspect(run)) queue.waitingSuspects += count;
  if (list === 'dead' && run.extras.deathNumber > 0) queue.datedDead += count;
  if (run.extras.isUnforwarded) queue.unforwarded += count;
  if (list === 'dead' && run.extras.crashes > 0) queue.crashed += count;
  if (list === 'delayed' || list === 'dead') return;
  // A job that was held can be older than the jobs ahead of it, so only a scan gives a repeatable result.
  queue.oldestAt = null;
  if (list !== 'ready' || run.priority === 0) return;
  queue.prioritized += count;
  queue[priorityField(run.priority)] += count;
}

function addToSizes(queue: Queue, details: Details, sign: 1 | -1): void {
  queue.uniqueBytes += sign * (details.unique?.length ?? 0);
  queue.reasonBytes += sign * countReasonBytes(details);
}

/** Sets the lower bound of a priority. It replaces the array, because a dry run shares that with the real queue. */
function setLowerBound(queue: Queue, { priority }: Job, key: Buffer): void {
  const bounds = [...queue.readyFrom];
  bounds[priority] = key;
  queue.readyFrom = bounds;
}
