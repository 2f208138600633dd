import { CLOCK_STEP_MS, WALL_TOLERANCE_MS, type WallRange } from '../../../raft/log-clock.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, u48 } from '../../engine/u48.ts';
import { followWallClock, mayBeBehind } from '../../time/downtime.ts';
import type { Counters } from './catalog.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The margin in the deadline of a job. */
export const WALL_MARGIN_MS = CLOCK_STEP_MS + WALL_TOLERANCE_MS;

/** Stands for a job ID in the deadline at which a queue removes completed jobs (completed-retention.ts). */
export const COMPLETED_DEADLINE_ID = 2 ** 48 - 1;

export type WallDeadline = {
  readonly wallAt: number;
  /** It is 0 for the deadline at which a queue removes dead letters (retention.ts). */
  readonly lastId: number;
  readonly queueId: number;
};

/**
 * Converts between cluster time and the wall clock, and stores the deadlines of `keepDead` and
 * `keepCompleted`, which use recorded times. A job has one if it is from before cluster version 11, or
 * got its `at` while the estimate may have been behind. It is retimed when the estimate is raised.
 *
 *     wallDeadline    u48 epoch ms    u48 0 or 2^48-1    u48 queue ID      ─►  u48 queue ID
 *     wallDeadline    u48 epoch ms    u48 ID of the last job of the run    ─►  u48 queue ID
 */
export class WallClock {
  readonly #table: SummedTable;
  readonly #counters: Counters;

  constructor(table: SummedTable, counters: Counters) {
    this.#table = table;
    this.#counters = counters;
  }

  get hasDeadlines(): boolean {
    return this.#counters.wallDeadlines > 0;
  }

  get recordedMs(): number {
    return this.#counters.wallMs;
  }

  /** Whether a majority has confirmed the wall clock since cluster version 11. */
  get isConfirmed(): boolean {
    return this.#counters.doubt > 0;
  }

  /** Whether clock entries are giving the jobs with a deadline a single time. */
  get isRetiming(): boolean {
    return this.isConfirmed && this.#counters.retimedUntil !== 1;
  }

  /** The cluster time at which the next deadline is expected, or infinity. */
  get next(): number {
    const { wallDueAt, wallMs, wallLogTime } = this.#counters;
    return this.hasDeadlines ? wallDueAt - wallMs + wallLogTime : Number.POSITIVE_INFINITY;
  }

  record(now: number, wallMs: number): void {
    this.#counters.wallMs = wallMs;
    this.#counters.wallLogTime = now;
  }

  /** Applies the wall clock of a clock entry, if it has one, and returns the downtime that it reveals. */
  follow(now: number, range: WallRange | null): number {
    const [estimate, wasConfirmed] = [this.estimate(now) ?? 0, this.isConfirmed];
    const { wallMs = estimate, downtime = 0 } = range
      ? followWallClock(this.#counters, now, estimate, range)
      : {};
    if (!this.isConfirmed) return downtime;
    this.record(now + downtime, wallMs);
    if (!wasConfirmed || wallMs > estimate + downtime)
      this.#counters.retimedUntil = this.hasDeadlines ? 0 : 1;
    return downtime;
  }

  /** Returns the deadline that a job needs besides its cluster time, or 0 if the estimate is certain. */
  keepIfUncertain(now: number, wallAt: number): number {
    return mayBeBehind(this.#counters, now) ? wallAt : 0;
  }

  /** Estimates the wall clock at a cluster time. Returns null if none was ever recorded. */
  estimate(now: number): number | null {
    const { wallMs, wallLogTime } = this.#counters;
    return wallMs === 0 ? null : wallMs + now - wallLogTime;
  }

  add(deadline: WallDeadline): void {
    const [counters, { wallAt, queueId }] = [this.#counters, deadline];
    this.#table.put(deadlineKey(deadline), u48(queueId));
    counters.wallDueAt = this.hasDeadlines ? Math.min(counters.wallDueAt, wallAt) : wallAt;
    counters.wallDeadlines += 1;
  }

  /** Removes a deadline. It may be gone already, if it passed while its job was waiting to be purged. */
  remove(deadline: WallDeadline): void {
    const key = deadlineKey(deadline);
    if (this.#table.get(key) === null) return;
    this.#table.remove(key);
    this.#counters.wallDeadlines -= 1;
  }

  /** Changes the time of a deadline. A time of 0 stands for no deadline. */
  move(queueId: number, lastId: number, from: number, to: number): void {
    if (from === to) return;
    if (from > 0) this.remove({ wallAt: from, lastId, queueId });
    if (to > 0) this.add({ wallAt: to, lastId, queueId });
  }

  /** Returns the first `limit` deadlines of jobs from `wallAt` on. */
  listJobs(wallAt: number, limit: number): readonly WallDeadline[] {
    const range = [rowKey('wallDeadline', [wallAt, 1]), rowRange('wallDeadline')[1]] as const;
    const isOfJob = ({ key }: Row): boolean => key.length === fieldOffset(2);
    const rows = this.#table.firstRows(range, limit, (row) => Number(isOfJob(row)));
    return rows.filter(isOfJob).map(decodeDeadline);
  }

  /** Removes and returns up to `limit` deadlines that the recorded wall clock has reached. */
  removeDue(limit: number): readonly WallDeadline[] {
    const counters = this.#counters;
    if (!this.hasDeadlines || counters.wallDueAt > counters.wallMs) return [];
    const from = rowKey('wallDeadline', [counters.wallDueAt]);
    const rows = this.#table.firstRows([from, rowRange('wallDeadline')[1]], limit + 1);
    const deadlines = rows.map(decodeDeadline);
    const due = deadlines.slice(0, limit).filter(({ wallAt }) => wallAt <= counters.wallMs);
    for (const deadline of due) this.remove(deadline);
    counters.wallDueAt = deadlines[due.length]?.wallAt ?? 0;
    return due;
  }
}

function decodeDeadline({ key, value }: Row): WallDeadline {
  return {
    wallAt: readU48BE(key, fieldOffset(0)),
    lastId: readU48BE(key, fieldOffset(1)),
    queueId: readU48BE(value, 0),
  };
}

function deadlineKey({ wallAt, lastId, queueId }: WallDeadline): Buffer {
  const isOfQueue = lastId === 0 || lastId === COMPLETED_DEADLINE_ID;
  return rowKey('wallDeadline', isOfQueue ? [wallAt, lastId, queueId] : [wallAt, lastId]);
}
