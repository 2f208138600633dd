/** The ways in which the run of a job ends in the reference model (queue-model.ts). */
import { findShutdownDelay } from '../../../lib/kv/queues/settle/interruptions.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import { passGate } from './queue-gates.ts';
import { leaveForDelay, leaveGroup, removeJob } from './queue-groups.ts';
import { publishNotice } from './queue-notices.ts';
import { replaceWaitingJob } from './queue-publish.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  countBytes,
  countEvent,
  createJob,
  type Holder,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  maxAttemptsOf,
  NEW_RUN,
  NO_INTERRUPTIONS,
  runsAtMostOnce,
  tickOf,
} from './queue-state.ts';
import { backOff, createTimestamp, nextJobId, schedule, scheduleNextRun } from './queue-times.ts';

export type LeaseEnd = 'expired' | 'revoked' | 'unused';

/** A running job. */
export type Run = {
  readonly state: ModelState;
  readonly queue: ModelQueue;
  readonly job: ModelJob;
  readonly holder: Holder;
};

/** These repeat the figures of the manual, so that a wrong constant in lib/kv is detected. */
const BACKOFF_MS_MAX = 3_600_000;
export const SUSPECT_CRASHES = 2;
export const ISOLATION_CRASHES = 4;
const STRIKES_MAX = 3;
const CRASHES_MAX = 20;

export const EXPIRY_REASON = 'the lease of the worker expired';

export function acknowledge(run: Run): void {
  const { state, queue, job } = run;
  queue.acknowledged += 1;
  job.reason = null;
  if (!job.successor && !job.repeat) return removeJob(state, queue, job);
  queue.published += 1;
  startAgain(run);
  startSuccessor(run);
}

export function release(run: Run, { as, delay, reason }: QueueRequest): void {
  const { state, queue, job, holder } = run;
  if (as === 'unused' && !delay) return interrupt(run, 'unused');
  Object.assign(job, NO_INTERRUPTIONS);
  if (hasFeature(state.version, 'runTicks')) job.runStartedAt ??= holder.startedAt;
  if (as === 'dead') failPermanently(run, reason ?? 'the worker failed the job');
  else if (as === 'retry' && job.attempts >= maxAttemptsOf(queue, job))
    failPermanently(run, reason ?? 'the job has no attempts left');
  else if (as === 'interrupted' && runsAtMostOnce(queue, job))
    failPermanently(run, reason ?? 'the job was interrupted during its only attempt');
  else if (as === 'retry') {
    if (hasFeature(state.version, 'jobControl')) job.reason = reason || null;
    leaveForDelay(state, queue, job);
    if (delay === undefined) backOff(state, job, findBackoff(queue, job.attempts - 1));
    else schedule(state, job, delay);
  } else {
    spare(run);
    if (delay) delayJob(run, delay);
  }
  passGate(state, queue, job);
  startSuccessor(run);
}

function delayJob({ state, queue, job }: Run, delayMs: number): void {
  leaveForDelay(state, queue, job);
  schedule(state, job, delayMs);
}

function spare({ state, job }: Run): void {
  job.attempts -= 1;
  if (hasFeature(state.version, 'deliveries')) job.spared += 1;
}

/** Ends a run whose lease has ended. */
export function interrupt(run: Run, end: LeaseEnd): void {
  const { state, queue, job } = run;
  const countsCrashes = hasFeature(state.version, 'crashCount');
  const hasDeliveries = hasFeature(state.version, 'deliveries');
  const maxAttempts = maxAttemptsOf(queue, job);
  if (end !== 'unused' && hasDeliveries) job.runStartedAt ??= run.holder.startedAt;
  if (end === 'expired' && !countsCrashes) isolate(run, maxAttempts);
  const isLastAttempt = countsCrashes ? runsAtMostOnce(queue, job) : job.attempts >= maxAttempts;
  if (end === 'unused') job.attempts -= 1;
  else if (isLastAttempt) {
    if (end === 'expired' && hasDeliveries) state.suspects += 1;
    job.crashes = end === 'expired' && countsCrashes ? job.crashes + 1 : 0;
    const cause = end === 'expired' ? 'expired' : 'was revoked';
    failPermanently(run, `the lease of the worker ${cause} during the last attempt`);
  } else if (countsCrashes) {
    spare(run);
    if (end === 'expired') recordCrash(run);
    else if (hasDeliveries && ++job.shutdowns > 1) {
      if (hasFeature(state.version, 'keptPlaces')) job.keptReadyAt = job.readyAt;
      delayJob(run, findShutdownDelay(job.id, job.shutdowns));
    }
  }
  passGate(state, queue, job);
  startSuccessor(run);
}

/**
 * The rule below cluster version 7. In version 6, only a job that ran alone uses its last attempt, and a
 * job runs alone from its second expiry on.
 */
function isolate({ state, job }: Run, maxAttempts: number): void {
  if (!hasFeature(state.version, 'jobControl'))
    return void Object.assign(job, { isIsolated: true });
  if (!job.isIsolated && maxAttempts > 1) job.attempts = Math.min(job.attempts, maxAttempts - 1);
  job.isIsolated ||= job.attempts >= 2 || job.attempts >= maxAttempts - 1;
  job.reason = EXPIRY_REASON;
}

function recordCrash(run: Run): void {
  const { state, queue, job } = run;
  // A job that was isolated below version 7 has no count yet.
  job.crashes = Math.max(job.crashes, job.isIsolated ? SUSPECT_CRASHES : 0) + 1;
  job.reason = EXPIRY_REASON;
  if (job.crashes > SUSPECT_CRASHES)
    job.strikes = job.suspectsSeen === state.suspects ? job.strikes + 1 : 1;
  if (!job.isIsolated && job.crashes >= SUSPECT_CRASHES) {
    job.isIsolated = !hasFeature(state.version, 'deliveries') || job.crashes >= ISOLATION_CRASHES;
    state.suspects += 1;
    countEvent(state, 'jobSuspected');
  }
  job.suspectsSeen = state.suspects;
  if (job.strikes >= STRIKES_MAX || job.crashes >= CRASHES_MAX) {
    countEvent(state, 'diedOfCrashes');
    failPermanently(run, `its worker crashed ${job.crashes} times while running it`);
  } else if (job.crashes >= SUSPECT_CRASHES) {
    leaveForDelay(state, queue, job);
    backOff(state, job, findBackoff(queue, job.crashes - SUSPECT_CRASHES));
  }
}

function findBackoff({ options: { backoff } }: ModelQueue, doublings: number): number {
  return Math.min(backoff * 2 ** doublings, Math.max(backoff, BACKOFF_MS_MAX));
}

/** Makes a dead letter of the job, or of a copy if the job continues. */
function failPermanently(run: Run, reason: string): void {
  const { state, queue, job } = run;
  const deathNumber = hasFeature(state.version, 'jobTimes') ? ++state.lastDeath : 0;
  const failedAt = createTimestamp(state);
  const death = { isDead: true, isIsolated: false, reason, failedAt, deathNumber };
  if (!job.successor && !job.repeat) {
    leaveGroup(state, queue, Object.assign(job, death));
    job.isUnforwarded = !publishNotice(state, queue, job);
    return;
  }
  const addCopy = (): ModelJob => {
    const { attempts, spared, crashes, shutdowns, runStartedAt } = job;
    const runTick = hasFeature(state.version, 'runTicks') ? tickOf(job) : null;
    const failed = {
      attempts,
      spared,
      crashes,
      shutdowns,
      runTick,
      runStartedAt,
      isSuperseded: true,
      group: job.group,
      progress: job.progress,
    };
    const copy = createJob(nextJobId(state), { ...job, repeat: null }, job.key);
    queue.jobs.set(copy.id, Object.assign(copy, death, failed));
    countEvent(state, 'deadCopyMade');
    queue.published += 1;
    return copy;
  };
  // The value that a successor replaces is already counted.
  if (job.successor || countBytes(queue) + job.bytes <= queue.options.maxBytes) {
    const copy = addCopy();
    copy.isUnforwarded = !publishNotice(state, queue, copy);
  } else if (
    !publishNotice(state, queue, { ...job, reason }) &&
    hasFeature(state.version, 'waitingNotices')
  ) {
    const letter = queue.jobs.get(job.standIn) ?? addCopy();
    Object.assign(letter, { isUnforwarded: true, notices: letter.notices + 1 });
    job.standIn = letter.id;
  }
  job.reason = reason;
  startAgain(run);
}

function startAgain({ state, queue, job, holder }: Run): void {
  leaveGroup(state, queue, job);
  if (job.repeat) countEvent(state, 'jobRepeated');
  const startedAt = job.runStartedAt ?? holder.startedAt ?? 0;
  Object.assign(job, NEW_RUN, NO_INTERRUPTIONS, { progress: null });
  if (job.repeat) scheduleNextRun(state, job, startedAt);
  else schedule(state, job, 0);
}

/** Applies the replacement that had to wait for the end of the run. Its delay began with its publish. */
function startSuccessor({ state, job }: Run): void {
  const { successor } = job;
  if (successor === null) return;
  job.successor = null;
  countEvent(state, 'successorStarted');
  replaceWaitingJob(state, job, successor);
}
