/**
 * Groups in the reference model (queue-model.ts), after the table in docs/internals/design-decisions.md#groups.
 * A group has no state of its own here, so the model cannot leak a turn.
 */
import type { JobState } from '../../../lib/protocol/client/queue-fields.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import { passGate, vacateGate } from './queue-gates.ts';
import {
  countEvent,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  stateOf,
} from './queue-state.ts';

/** Returns the jobs of a group that have a turn by ID, and then the held ones in their order. */
export function listMembers(queue: ModelQueue, group: string): ModelJob[] {
  return listJobs(queue)
    .filter((job) => job.group === group && job.membership !== null)
    .sort((a, b) => (a.membership?.heldAs ?? 0) - (b.membership?.heldAs ?? 0) || a.id - b.id);
}

/** Returns the jobs that a listing of a group shows. Below cluster version 11, it has only the members. */
export function listGroupJobs(
  { now, version }: ModelState,
  queue: ModelQueue,
  group: string,
  state?: JobState,
): ModelJob[] {
  const members = listMembers(queue, group);
  if (!hasFeature(version, 'groupIndex')) return members;
  if (state === 'ready' || state === 'running')
    return members.filter((job) => stateOf(job, now) === state);
  const others = listInState(queue, state ?? 'delayed', now).filter((job) => job.group === group);
  return state ? others : [...new Set([...members, ...others])];
}

/** Lets a job that has become due join its group, unless it has kept its turn. */
export function joinGroup(state: ModelState, job: ModelJob): void {
  if (job.group === null) return;
  const queue = [...state.queues.values()].find(({ jobs }) => jobs.has(job.id)) as ModelQueue;
  if (job.membership !== null) return passGate(state, queue, job);
  const members = listMembers(queue, job.group);
  const isFree = members.length < countTurns(queue) && !members.at(-1)?.membership?.heldAs;
  const founder = members[0]?.membership?.founder ?? job.id;
  job.membership = { founder, heldAs: isFree ? null : ++state.lastPlace };
  if (isFree) passGate(state, queue, job);
  else countEvent(state, 'jobHeld');
}

/** Takes a job out of its group. If it had a turn, held jobs get the free ones, behind all ready jobs. */
export function leaveGroup(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  const hadTurn = job.membership?.heldAs === null;
  job.membership = null;
  if (!hadTurn) return;
  vacateGate(state, queue, job.group as string);
  passTurns(state, queue, job.group as string);
}

/** Gives the free turns of a group to its first held jobs. */
export function passTurns(state: ModelState, queue: ModelQueue, group: string): void {
  for (const next of listMembers(queue, group).slice(0, countTurns(queue))) {
    if (!next.membership?.heldAs) continue;
    next.membership = { ...next.membership, heldAs: null };
    next.turnAt = state.now;
    next.place = [state.lastJobId, ++state.lastPlace];
    passGate(state, queue, next);
    countEvent(state, 'turnPassed');
  }
}

/** A job that is about to be delayed keeps its turn, unless a limit has replaced the order. */
export function leaveForDelay(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  if (queue.options.maxRunningPerGroup) leaveGroup(state, queue, job);
}

/** Removes a job from its queue and its group. */
export function removeJob(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  queue.jobs.delete(job.id);
  leaveGroup(state, queue, job);
}

function countTurns({ options }: ModelQueue): number {
  return options.maxRunningPerGroup ?? 1;
}
