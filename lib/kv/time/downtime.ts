/**
 * Keeps cluster time in step with the wall clock (docs/internals/design-decisions.md#time). Log time stops while the
 * cluster is down, so the rest of the time that the voters' clocks confirm is added as downtime.
 */
import { CLOCK_STEP_MS, WALL_TOLERANCE_MS, type WallRange } from '../../raft/log-clock.ts';

/** A clock that returns within this time after it was set back has been corrected, and no time has passed. */
const SET_BACK_MEMORY_MS = 3_600_000;
/** Absurd clocks must leave room for deadlines in 48 bits. */
const DOWNTIME_MS_MAX = 2 ** 45;

/** The stored state of cluster time. All fields are 0 until cluster version 11. */
export const NO_DOWNTIME = {
  /** Cluster time minus log time. */
  downtime: 0,
  /** The cluster time at which the last outage ended. */
  resumedAt: 0,
  /** How far the wall clock may be ahead of its estimate, plus 1. It is 0 until a majority has confirmed that. */
  doubt: 0,
  /** By how much the clocks were last set back, and the cluster time of that. */
  setBack: 0,
  setBackAt: 0,
};

function findSetBack({ setBack, setBackAt }: typeof NO_DOWNTIME, now: number): number {
  return now - setBackAt < SET_BACK_MEMORY_MS ? setBack : 0;
}

/** Returns whether the estimate of the wall clock may yet be raised without that counting as downtime. */
export function mayBeBehind(clock: typeof NO_DOWNTIME, now: number): boolean {
  return clock.doubt > 1 || findSetBack(clock, now) > 0;
}

/**
 * Compares the estimate of the wall clock at `now` with the range that a majority has confirmed.
 * Returns the new estimate, and the part of its increase that has certainly passed.
 */
export function followWallClock(
  clock: typeof NO_DOWNTIME,
  now: number,
  estimate: number,
  { earliest, latest }: WallRange,
): { readonly wallMs: number; readonly downtime: number } {
  const gap = earliest - estimate;
  const setBack = findSetBack(clock, now);
  let [wallMs, downtime] = [estimate, 0];
  if (clock.doubt === 0) wallMs = earliest;
  else if (estimate > latest + WALL_TOLERANCE_MS) {
    wallMs = latest;
    Object.assign(clock, { setBack: setBack + estimate - latest, setBackAt: now });
  } else if (gap > WALL_TOLERANCE_MS) {
    // A much smaller gap is an outage after a correction, and not the return of the clocks.
    const undone = 2 * gap >= setBack ? Math.min(gap, setBack) : 0;
    [wallMs, downtime] = [earliest, Math.max(0, gap - (clock.doubt - 1) - undone)];
    clock.setBack = setBack - undone;
  } else if (gap > 0 && clock.doubt === 1) [wallMs, downtime] = [earliest, gap];
  downtime = Math.min(downtime, DOWNTIME_MS_MAX - clock.downtime);
  clock.downtime += downtime;
  if (downtime > CLOCK_STEP_MS) clock.resumedAt = now + downtime;
  clock.doubt = 1 + (latest - wallMs > WALL_TOLERANCE_MS ? latest - wallMs : 0);
  return { wallMs, downtime };
}
