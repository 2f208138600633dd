/** Removing and purging jobs in the reference model (queue-model.ts). */
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { removeCompleted } from './queue-completed.ts';
import { passGate, vacateGate } from './queue-gates.ts';
import { listGroupJobs, passTurns, removeJob } from './queue-groups.ts';
import type { QueueRequest } from './queue-request.ts';
import type { Run } from './queue-runs.ts';
import {
  countEvent,
  findByKey,
  isHeld,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  stateOf,
  tickOf,
  waitsForTurn,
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
  const found = named.flatMap((id) => queue.jobs.get(id) ?? []).filter((job) => !job.isRemoved);
  const jobs = new Set(found.flatMap((job) => (job.holder ? listClaim(job.holder.claim) : job)));
  for (const job of jobs) if (found.includes(job)) cancel(state, queue, job);
  return { removed: found.length + completed };
}

/** Removes a job. One that is running loses only its future, and stays until `endRemoved`. */
function cancel(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  if (!job.holder || !hasFeature(state.version, 'jobRemoval')) return removeJob(state, queue, job);
  job.runTick = tickOf(job);
  Object.assign(job, { isRemoved: true, repeat: null, successor: null, plan: null, owed: [] });
  countEvent(state, 'runningJobRemoved');
  countRemoval(state, job);
}

export function countRemoval({ version, removals }: ModelState, { holder }: ModelJob): void {
  if (holder && hasFeature(version, 'jobRemoval'))
    removals.set(holder.lease, (removals.get(holder.lease) ?? 0) + 1);
}

export function readLost(state: ModelState, queue: ModelQueue, request: QueueRequest): ReplyFields {
  const isKept = (job?: ModelJob): boolean =>
    job?.holder?.lease === request.lease && !job?.isRemoved;
  const lost = [...new Set(request.ids)].filter((id) => !isKept(queue.jobs.get(id)));
  return { lost, removals: state.removals.get(Number(request.lease)) ?? 0 };
}

/** Ends those runs whose jobs have been removed, and returns their IDs. Each passes on its key, and then its turn. */
export function endRemoved(runs: readonly Run[]): number[] {
  const removed = runs.filter(({ job }) => job.isRemoved);
  for (const { state, queue, job } of removed) {
    const next = job.key === null ? undefined : findByKey(queue, job.key);
    if (next) passKey(state, queue, next);
    removeJob(state, queue, job);
  }
  return removed.map(({ job }) => job.id);
}

/** A job that needs nothing else goes behind all ready jobs. */
function passKey(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  job.awaitsKey = false;
  countEvent(state, 'keyPassed');
  if (stateOf(job, state.now) !== 'ready' || isHeld(job, state.now)) return;
  job.turnAt = state.now;
  job.place = [state.lastJobId, ++state.lastPlace];
  passGate(state, queue, job);
}

export function purge(
  model: ModelState,
  queue: ModelQueue,
  request: QueueRequest,
  listClaim: ListClaim,
): ReplyFields {
  const isIndexed = hasFeature(model.version, 'groupIndex');
  const { state, group, keepRepeating = isIndexed } = request;
  const purged = selectPurged(model, queue, request, listClaim)
    .filter(({ isRemoved }) => !isRemoved)
    .filter(({ repeat, successor }) => !(keepRepeating && (repeat || successor?.repeat)));
  const schedules = purged.filter((job) => job.repeat).length;
  if (isIndexed && (!state || (group && state === 'ready')))
    removeAtOnce(model, queue, purged, group);
  else for (const job of purged) cancel(model, queue, job);
  const ofGroup = { purged: purged.length, remaining: 0, next: null };
  if (group) return { ...ofGroup, ...(schedules > 0 && { repeating: schedules }) };
  const count = purged.length + removeCompleted(queue, () => !state || state === 'completed');
  if (keepRepeating) return { purged: count, remaining: 0, next: null };
  const hasRuns = hasFeature(model.version, 'runTicks');
  const repeating = hasRuns ? schedules : 0;
  return {
    purged: count,
    ...(state && { remaining: 0 }),
    ...(repeating > 0 && { repeating }),
  };
}

function selectPurged(
  model: ModelState,
  queue: ModelQueue,
  { state, group }: QueueRequest,
  listClaim: ListClaim,
): ModelJob[] {
  const states = state ? [state] : (['dead', 'delayed', 'ready'] as const);
  if (group) return states.flatMap((it) => listGroupJobs(model, queue, group, it));
  const claims = new Set(listJobs(queue).flatMap(({ holder }) => holder?.claim ?? []));
  return states
    .flatMap((it) =>
      it === 'running'
        ? [...claims].sort((a, b) => a - b).flatMap(listClaim)
        : listInState(queue, it, model.now),
    )
    .sort((a, b) => Number(isHeld(b, model.now)) - Number(isHeld(a, model.now)));
}

/** Removes waiting jobs so that none of them gets a turn. The held jobs that stay get the free ones. */
function removeAtOnce(
  model: ModelState,
  queue: ModelQueue,
  jobs: readonly ModelJob[],
  only?: string,
): void {
  for (const { id } of jobs) queue.jobs.delete(id);
  const held = listInState(queue, 'ready', model.now).filter(waitsForTurn);
  for (const { group } of held)
    if ((only ?? group) === group) passTurns(model, queue, group as string);
  for (const { group, membership } of jobs)
    if (membership?.heldAs === null) vacateGate(model, queue, group as string);
}
