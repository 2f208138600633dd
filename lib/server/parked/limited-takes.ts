/**
 * Decides where a take waits for the limit of its queue.
 *
 * The leader is the first to see that a limit allows a job, so its own workers would win every race. A follower
 * therefore forwards its first takes ahead of time, and the leader parks them in one line with its own:
 *
 *     parked on a follower ─► parked on the leader ─► proposed
 *               ▲                     │
 *               └──── empty reply ────┘  after `LEADER_WAIT_MS`, without a log entry
 */
import type { Request } from '../../protocol/client/request.ts';
import type { Millis } from '../../raft/types.ts';
import type { Allowance } from '../../storage/queue-hooks.ts';

/** It is short, because only the follower notices that a worker's connection has closed. */
const LEADER_WAIT_MS = 250;
/**
 * A follower forwards takes from this long before a period ends. It is not a multiple of `LEADER_WAIT_MS`,
 * or they would be in transit at that moment.
 */
const FORWARD_AHEAD_MS = 900;
/** A period can be longer than a timer. */
const TIMER_MS_MAX = 60_000;

/** A take in a session gets no empty reply without a log entry, so it waits only on its own node. */
export function canWaitOnLeader({ session }: Request): boolean {
  return session === null;
}

/** The follower's timeout is running meanwhile, and must leave time for a commit. */
export function findLeaderWait({ timeoutMs }: Request, waitMs: Millis): Millis {
  return Math.min(waitMs, LEADER_WAIT_MS, timeoutMs / 2);
}

/** Returns the number of jobs for which a node may propose or forward takes. */
export function countWakeable(allowance: Allowance | null, isLeader: boolean): number {
  if (allowance === null) return Number.POSITIVE_INFINITY;
  return isLeader || allowance.waitMs > FORWARD_AHEAD_MS ? allowance.jobs : allowance.jobsMax;
}

/** Returns the time after which that number can grow without a log entry, or 0 if it cannot. */
export function findWakeDelay(allowance: Allowance | null): Millis {
  const waitMs = allowance?.waitMs ?? 0;
  return Math.min(waitMs > FORWARD_AHEAD_MS ? waitMs - FORWARD_AHEAD_MS : waitMs, TIMER_MS_MAX);
}
