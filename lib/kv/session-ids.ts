import type { Configuration, Index } from '../raft/types.ts';
import type { Expiring } from './expiry.ts';

/** Numbers given in a cluster with a history begin here; those of one without are indexes, and below. */
const FIRST = 2 ** 47;
/** So that the largest number is below 2^48 - 1. */
const NUMBERS = 2 ** 47 - 1;

/**
 * The number of the session or lease that the entry at `index` opens. It is never given twice: within a
 * history each entry gives another one, and where a cluster is founded anew, restored or recovered, and
 * its log has the same indexes once more, they are counted from somewhere else. So whoever brings a
 * number from before is told that there is none.
 *
 * @param history of the cluster, or 0.
 */
export function numberAt(history: number, index: Index): number {
  return history === 0 ? index : FIRST + ((history + index) % NUMBERS);
}

/**
 * A configuration tells which history this is. The sessions of the one before end with it: what they say
 * of writes is true of a log that went on elsewhere. Leases live on, and the keys that they hold.
 */
export function followHistory(expiring: Expiring, { history }: Configuration): void {
  if (history === undefined || history === expiring.clusterHistory) return;
  if (expiring.clusterHistory !== 0) expiring.sessions.clear();
  expiring.clusterHistory = history;
  expiring.digests.begin();
}
