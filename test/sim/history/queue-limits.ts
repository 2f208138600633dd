/** The limits on deliveries in the reference model (queue-model.ts). */
import type { QueueRequest } from './queue-request.ts';
import {
  countEvent,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
} from './queue-state.ts';

export function configureLimits(queue: ModelQueue, request: QueueRequest): void {
  const { rateLimit, maxRunning } = { ...queue.limits, ...request };
  queue.limits = { ...(rateLimit?.count && { rateLimit }), ...(maxRunning && { maxRunning }) };
  if (!queue.limits.rateLimit) queue.deliveredAt = [];
}

/** @param taken The jobs of the current take, which are not running yet. */
export function findReachedLimit(
  queue: ModelQueue,
  now: number,
  taken = 0,
): 'maxRunning' | 'rateLimit' | null {
  const { rateLimit, maxRunning } = queue.limits;
  if (maxRunning && listJobs(queue).filter(({ holder }) => holder).length + taken >= maxRunning)
    return 'maxRunning';
  return rateLimit && listPeriod(queue, now).length >= Number(rateLimit.count) ? 'rateLimit' : null;
}

/** Returns those of a take's jobs that the limits allow, and records their delivery one by one. */
export function admitJobs(
  state: ModelState,
  queue: ModelQueue,
  jobs: readonly ModelJob[],
  limit: number,
): readonly ModelJob[] {
  const { rateLimit, maxRunning } = queue.limits;
  if (!rateLimit && !maxRunning) return jobs;
  const admitted: ModelJob[] = [];
  for (const job of jobs.slice(0, limit)) {
    const reached = findReachedLimit(queue, state.now, admitted.length);
    if (reached) {
      countEvent(state, `${reached}Reached`);
      break;
    }
    if (rateLimit) queue.deliveredAt = [...listPeriod(queue, state.now), state.now];
    admitted.push(job);
  }
  return admitted;
}

/** Returns the times of the deliveries of the current period, or none if the last one has ended. */
function listPeriod({ deliveredAt, limits }: ModelQueue, now: number): readonly number[] {
  return now - (deliveredAt[0] ?? now) < Number(limits.rateLimit?.period) ? deliveredAt : [];
}
