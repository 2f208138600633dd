import type { RaftmqError } from '../../common/error.ts';
import { policyOf } from '../../common/error-policy.ts';
import type { Job } from './types.ts';

/** The limit of the delay after `QUEUE_FULL` grows by this factor with each try. */
const FULL_QUEUE_DELAY = { firstMs: 1000, factor: 1.3, maxMs: 20_000 };
/** Multiples of this number have evenly spread fractions. */
const GOLDEN_RATIO = 1.618_033_988_749_895;
const CAUSES_MAX = 32;

/**
 * Returns the error about a full disk, quota or queue that a handler has thrown or wrapped, or null.
 * It checks the name, because the error may come from another copy of this package, and other libraries
 * use the same codes.
 */
export function findSpaceError(thrown: unknown): RaftmqError | null {
  const candidates = [thrown];
  try {
    for (let i = 0; i < Math.min(candidates.length, CAUSES_MAX); i += 1) {
      const error = candidates[i] as (RaftmqError & { readonly errors?: unknown }) | null;
      if (typeof error !== 'object' || error === null) continue;
      if (error.name === 'RaftmqError' && policyOf(error.code).isFull) return error;
      candidates.push(error.cause, ...(Array.isArray(error.errors) ? error.errors : []));
    }
  } catch {
    // A value whose properties throw is an ordinary failure.
  }
  return null;
}

/**
 * Returns the delay of a job that has met a full queue. The delays differ between jobs, because jobs
 * that return together would fill a small queue again at once, and leave it empty in between.
 */
export function findFullQueueDelay({ id, attempt, delivery = attempt }: Job): number {
  const { firstMs, factor, maxMs } = FULL_QUEUE_DELAY;
  const limitMs = Math.min(firstMs * factor ** (delivery - attempt), maxMs);
  const share = (((id % 2 ** 20) * delivery * GOLDEN_RATIO) % 1) / 2;
  return Math.round(limitMs * (1 - share));
}
