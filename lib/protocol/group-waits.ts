/** Explains the counts of a group, for the commands and the dashboard. */
import { plural } from '../util/plural.ts';
import type { QueueSummary, WireGroup } from './client/queue-fields.ts';

export const LIMIT_LABELS = {
  rateLimit: 'at its rate limit',
  maxRunning: 'at its limit of running jobs',
  rateLimitPerGroup: 'at its rate limit',
};

/**
 * Returns one sentence for each reason why jobs of a group are not running.
 *
 * @param first The first job of the group's listing, which has a turn if any job has.
 */
export function explainGroup(
  { ready, running, delayed, paused, limitedBy }: WireGroup,
  queue: Pick<QueueSummary, 'paused' | 'limitedBy' | 'maxRunningPerGroup'>,
  first: { readonly id: number; readonly state: string } | undefined,
): readonly string[] {
  const isFull = running >= (queue.maxRunningPerGroup ?? 1);
  const isRetrying = first?.state === 'delayed';
  const isNext = ready > 0 && !paused && !limitedBy && !isFull && !isRetrying;
  return [
    paused && 'The group is paused.',
    limitedBy && `The group is ${LIMIT_LABELS[limitedBy]}.`,
    queue.paused && 'The queue is paused.',
    ready > 0 && isFull && `Its ready jobs wait for ${plural(running, 'running job')}.`,
    ready > 0 && isRetrying && `Its ready jobs wait until job ${first.id} has run again.`,
    isNext && queue.limitedBy && `The queue is ${LIMIT_LABELS[queue.limitedBy]}.`,
    isNext && !queue.paused && !queue.limitedBy && 'Its next job waits for a worker.',
    delayed > 0 && `It has ${plural(delayed, 'job')} waiting for a retry or a set time.`,
  ].filter((sentence) => typeof sentence === 'string');
}
