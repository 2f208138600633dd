import { CLOCK_STEP_MS } from '../../../raft/log-clock.ts';
import type { Row } from '../../engine/store.ts';
import { readU48BE, u48 } from '../../engine/u48.ts';
import type { Counters } from './catalog.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The largest error of the estimate. Beyond it, the leader logs its wall clock at once. */
export const WALL_TOLERANCE_MS = 1000;

/** The margin that a deadline on the wall clock gets, so that log time usually comes first. */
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
 * Makes downtime count toward delays. Log time stops while the cluster is down, so from
 * cluster version 6 a delayed job also has a deadline on the wall clock, and the earlier one releases it.
 *
 *     wallDeadline    u48 epoch ms    u48 ID of the last job of the run    ─►  u48 queue ID
 *     wallDeadline    u48 epoch ms    u48 0 or 2^48-1    u48 queue ID      ─►  u48 queue ID
 *
 * Nodes agree because the wall clock is the leader's, as recorded in clock entries. Each record replaces
 * the one before, so a wrong one is forgotten. It can release a job early, but it cannot hold one back,
 * because log time continues.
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

  /** The log time at which the next deadline is expected, or infinity. */
  get next(): number {
    const { wallDueAt, wallMs, wallLogTime } = this.#counters;
    return this.hasDeadlines ? wallDueAt - wallMs + wallLogTime : Number.POSITIVE_INFINITY;
  }

  record(now: number, wallMs: number): void {
    this.#counters.wallMs = wallMs;
    this.#counters.wallLogTime = now;
  }

  /** Estimates the wall clock at a log time. Returns null if none was ever recorded. */
  estimate(now: number): number | null {
    const { wallMs, wallLogTime } = this.#counters;
    return wallMs === 0 ? null : wallMs + now - wallLogTime;
  }

  /** Returns the wall clock time at which a delay has certainly passed, or 0 if it is unknown. */
  timeAfter(now: number, delayMs: number): number {
    const wallMs = this.estimate(now);
    if (wallMs === null || delayMs === 0) return 0;
    return wallMs + delayMs + WALL_MARGIN_MS;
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

  /** Returns the deadline of the job with the lowest ID among those that are due at `wallAt`, or null. */
  findFirstJob(wallAt: number): WallDeadline | null {
    const keyOf = (lastId: number): Buffer => rowKey('wallDeadline', [wallAt, lastId]);
    const [row] = this.#table.firstRows([keyOf(1), keyOf(COMPLETED_DEADLINE_ID)], 1);
    return row ? decodeDeadline(row) : null;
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
