import type { Index, Millis } from '../types.ts';

/** A leader's measurements of itself and of the other voters (see slow-leader.ts). */
export type Pace = {
  /** The recent time that the cluster has lost to the leader's event loop, and to its disk. */
  loopLagMs: Millis;
  diskLagMs: Millis;
  /** The time of the last sample of the event loop. */
  sampledAt: Millis;
  /** The last log index at the previous turn. */
  lastIndex: Index;
  /** The entries that are being timed: on this node's disk, and on a quorum of the others. */
  ownWrite: TimedWrite | null;
  othersWrite: TimedWrite | null;
  /** The time that a quorum of the others took for the previous timed entry. */
  othersMs: Millis;
};

export type TimedWrite = { readonly index: Index; readonly startedAt: Millis };

/** The consecutive hand-overs by slow leaders that this node knows of, and when it forgets them. */
export type HandOvers = { readonly count: number; readonly forgetAt: Millis };

export const NO_HAND_OVERS: HandOvers = { count: 0, forgetAt: 0 };

/** A hand-over that has not helped is remembered for this many maximum election timeouts. */
export const HAND_OVER_MEMORY_TIMEOUTS = 1000;
/** A hand-over has helped if the next leader is not found slow within this many. */
export const HAND_OVER_TRIAL_TIMEOUTS = 25;

export function countHandOvers({ count, forgetAt }: HandOvers, now: Millis): number {
  return now < forgetAt ? count : 0;
}

export function createPace(now: Millis, lastIndex: Index): Pace {
  const writes = { lastIndex, ownWrite: null, othersWrite: null, othersMs: 0 };
  return { loopLagMs: 0, diskLagMs: 0, sampledAt: now, ...writes };
}
