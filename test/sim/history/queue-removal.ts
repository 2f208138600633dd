/** Removing and purging jobs in the reference model (queue-model.ts). */
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { removeCompleted } from './queue-completed.ts';
import { removeJob } from './queue-groups.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  findByKey,
  isHeld,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
} from './queue-state.ts';

/** Returns the jobs that a claim still has, in the order of their delivery. */
export type ListClaim = (claim: number) => readonly ModelJob[];

/** The named jobs of a claim leave together, which decides the order in which their groups continue. */
export function remove(
  state: ModelState,
  queue: ModelQueue,
  { key, ids }: QueueRequest,
  listClaim: ListClaim,
): ReplyFields {
  const named = key === undefined ? [...new Set(ids)] : [findByKey(queue, key)?.id ?? 0];
  const completed = removeCompleted(queue, ({ id }) => named.includes(id));
  const found = named.flatMap((id) => queue.jobs.get(id) ?? []);
  const jobs = new Set(found.flatMap((job) => (job.holder ? listClaim(job.holder.claim) : job)));
  for (const job of jobs) if (found.includes(job)) removeJob(state, queue, job);
  return { removed: found.length + completed };
}

export function purge(
  model: ModelState,
  queue: ModelQueue,
  { state, keepRepeating }: QueueRequest,
  listClaim: ListClaim,
): ReplyFields {
  const claims = new Set(listJobs(queue).flatMap(({ holder }) => holder?.claim ?? []));
  const states = state ? [state] : (['dead', 'delayed', 'ready'] as const);
  const purged = states
    .flatMap((it) =>
      it === 'running'
        ? [...claims].sort((a, b) => a - b).flatMap(listClaim)
        : listInState(queue, it, model.now),
    )
    .filter(({ repeat, successor }) => !(keepRepeating && (repeat || successor?.repeat)))
    .sort((a, b) => Number(isHeld(b)) - Number(isHeld(a)));
  for (const job of purged) removeJob(model, queue, job);
  const count = purged.length + removeCompleted(queue, () => !state || state === 'completed');
  if (keepRepeating) return { purged: count, remaining: 0, next: null };
  const hasRuns = hasFeature(model.version, 'runTicks');
  const repeating = hasRuns ? purged.filter((job) => job.repeat).length : 0;
  return {
    purged: count,
    ...(state && { remaining: 0 }),
    ...(repeating > 0 && { repeating }),
  };
}
