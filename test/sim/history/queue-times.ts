/** Delays and the ticks of repeating jobs in the reference model (queue-model.ts). */
import { CLOCK_STEP_MS } from '../../../lib/raft/log-clock.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import { findNextTick } from '../../../lib/util/cron.ts';
import { joinGroup } from './queue-groups.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  countEvent,
  type DueTime,
  listAllJobs,
  type ModelJob,
  type ModelState,
  stateOf,
} from './queue-state.ts';

/** These repeat the figures of the manual, so that a wrong constant in lib/kv is detected. */
const WALL_TOLERANCE_MS = 1000;
export const WALL_MARGIN_MS = CLOCK_STEP_MS + WALL_TOLERANCE_MS;
/** A run that starts earlier than this before its tick shows that the wall clock has been set back. */
const EARLY_MS_MAX = 3_600_000;

const JOB_IDS_PER_MS = 64;
const NEVER = Number.MAX_SAFE_INTEGER;

export function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

/** Returns null if no clock entry has recorded the wall clock yet. */
export function estimateWallClock({ now, wallOffsetMs }: ModelState): number | null {
  return wallOffsetMs === null ? null : now + wallOffsetMs;
}

/** After a restore, job IDs continue from a number that grows with the wall clock. */
export function nextJobId(state: ModelState): number {
  const wallMs = estimateWallClock(state);
  if (state.isRestored && wallMs !== null) {
    state.lastJobId = Math.max(state.lastJobId, (wallMs - Date.UTC(2020, 0)) * JOB_IDS_PER_MS);
    state.isRestored = false;
  }
  return ++state.lastJobId;
}

/** Returns the time for a field of a job, or null if the cluster stores no times. */
export function createTimestamp(state: ModelState): number | null {
  return hasFeature(state.version, 'jobTimes') ? estimateWallClock(state) : null;
}

export function findDueTime(state: ModelState, delayMs: number): DueTime {
  if (hasFeature(state.version, 'clusterTime')) return { readyAt: state.now + delayMs, wallAt: 0 };
  const wallMs = estimateWallClock(state);
  const wallAt = delayMs === 0 || wallMs === null ? 0 : wallMs + delayMs + WALL_MARGIN_MS;
  return { readyAt: timeAfter(state.now, delayMs), wallAt };
}

/** From version 11, a time of an earlier version becomes a single one. */
function toSingleTime(state: ModelState, due: DueTime): DueTime {
  if (due.wallAt === 0 || !hasFeature(state.version, 'clusterTime')) return due;
  const byWallClock = due.wallAt - WALL_MARGIN_MS - Number(state.wallOffsetMs);
  const wasSetBack = byWallClock > due.readyAt + WALL_TOLERANCE_MS;
  return {
    readyAt: wasSetBack ? due.readyAt : byWallClock,
    wallAt: state.mayBeBehind ? due.wallAt : 0,
  };
}

/** Gives each job of an earlier version a single time, before the time advances to `now`. Overdue ones go first. */
export function retimeOlderJobs(state: ModelState, now: number, wallMs: number): void {
  const before = state.now;
  const older = listAllJobs(state)
    .filter((job) => job.wallAt > 0 && stateOf(job, before) === 'delayed')
    .sort((a, b) => a.wallAt - b.wallAt || a.id - b.id);
  Object.assign(state, { now, wallOffsetMs: wallMs - now });
  for (const job of older) scheduleAt(state, job, job);
  state.now = before;
}

export function hasPassed(state: ModelState, due: DueTime): boolean {
  const { readyAt, wallAt } = toSingleTime(state, due);
  return readyAt <= state.now || (wallAt > 0 && wallAt <= Number(estimateWallClock(state)));
}

/** Without a delay, the job goes behind all others, which a new one does by its ID. */
export function schedule(state: ModelState, job: ModelJob, delayMs: number, isNew = false): void {
  scheduleAt(state, job, findDueTime(state, delayMs), isNew);
}

export function scheduleAt(state: ModelState, job: ModelJob, time: DueTime, isNew = false): void {
  const due = toSingleTime(state, time);
  const isReady = hasPassed(state, due);
  const goesLast = isReady && !isNew && hasFeature(state.version, 'jobControl');
  job.place = goesLast ? [state.lastJobId, ++state.lastPlace] : [];
  job.readyAt = isReady ? state.now : due.readyAt;
  job.wallAt = isReady ? 0 : due.wallAt;
  job.turnAt = null;
  returnToPlace(state, job);
  if (isReady) joinGroup(state, job);
}

export function returnToPlace({ now }: ModelState, job: ModelJob): void {
  if (job.keptReadyAt === undefined || job.readyAt > now) return;
  Object.assign(job, { readyAt: job.keptReadyAt, keptReadyAt: undefined, place: [] });
}

/** Delays a repeating job until its first tick after `afterMs`. */
export function scheduleNextTick(state: ModelState, job: ModelJob, fromMs: number): void {
  const afterMs = isFarAhead(state, fromMs) ? Number(estimateWallClock(state)) : fromMs;
  const every = job.repeat?.every;
  if (every !== undefined && hasFeature(state.version, 'runTicks'))
    return scheduleInterval(state, job, every, fromMs);
  if (every !== undefined) {
    const ticks = Math.floor((afterMs - job.tick) / every) + 1;
    return scheduleTick(state, job, job.tick + ticks * every);
  }
  scheduleAt(state, job, { readyAt: NEVER, wallAt: 0 });
  job.tick = afterMs;
  requestPlan(state, job, null);
}

/** An interval never waits longer than itself, and repeats no tick after the clock has been set back. */
function scheduleInterval(state: ModelState, job: ModelJob, every: number, afterMs: number): void {
  const latest = Number(estimateWallClock(state)) + every;
  let tick = afterMs + every - ((afterMs - job.tick) % every);
  if (tick - latest > WALL_TOLERANCE_MS) tick = (tick - latest) % every ? latest : latest - 1;
  scheduleTick(state, job, Math.min(tick, latest));
  job.tick = tick;
}

export function requestPlan(state: ModelState, job: ModelJob, expectedTick: number | null): void {
  Object.assign(job, { plan: ++state.lastPlanSerial, expectedTick });
}

export function isUnplanned({ readyAt }: ModelJob): boolean {
  return readyAt === NEVER;
}

/** Returns whether a waiting repeating job has a run that has begun, or that was due at `wallMs`. */
export function hasOpenRun(state: ModelState, job: ModelJob, wallMs: number): boolean {
  if (isUnplanned(job)) return job.expectedTick !== null;
  if (job.attempts + job.spared > 0 || job.runTick !== null || job.tick <= wallMs) return true;
  return job.readyAt <= state.now && job.tick > Number(estimateWallClock(state));
}

/** Delays a job that has failed. A repeating one waits at most until its next tick. */
export function backOff(state: ModelState, job: ModelJob, backoffMs: number): void {
  const repeat = hasFeature(state.version, 'runTicks') && backoffMs > 0 ? job.repeat : null;
  const afterMs = Math.max(job.tick, Number(estimateWallClock(state)));
  const { every, cron, timeZone = 'UTC' } = repeat ?? {};
  schedule(
    state,
    job,
    every ? Math.min(backoffMs, every - ((afterMs - job.tick) % every)) : backoffMs,
  );
  if (cron) requestPlan(state, job, findNextTick(cron, timeZone, afterMs));
}

function isFarAhead(state: ModelState, wallMs: number): boolean {
  return wallMs - Number(estimateWallClock(state)) > EARLY_MS_MAX;
}

/** Delays a repeating job whose run has ended. The ticks since its start make one more run. */
export function scheduleNextRun(state: ModelState, job: ModelJob, startedAt: number): void {
  const [next, ...owed] = job.owed;
  Object.assign(job, { owed, runStartedAt: next ? startedAt : null, plan: null });
  if (next?.untilMs !== undefined) {
    job.expectedUntil = next.untilMs;
    requestPlan(state, job, next.tick);
    return scheduleAt(state, job, { readyAt: NEVER, wallAt: 0 });
  }
  if (next)
    return schedule(state, Object.assign(job, { runTick: next.tick, spared: next.spared }), 0);
  const wasSetBack = !hasFeature(state.version, 'runTicks') && job.tick - startedAt > EARLY_MS_MAX;
  scheduleNextTick(state, job, wasSetBack ? startedAt : Math.max(startedAt, job.tick));
}

/** Makes a delayed repeating job ready. It will still run at the tick that it was waiting for. */
export function runEarly(state: ModelState, job: ModelJob): void {
  const [wallMs, every] = [Number(estimateWallClock(state)), job.repeat?.every];
  if (job.tick > wallMs) job.tick = every === undefined ? wallMs : job.tick - every;
  job.plan = null;
  schedule(state, job, 0);
}

/** Ends the delay of a job, and returns whether it did. A job that waits for a tick gets an extra run. */
export function promote(state: ModelState, job: ModelJob | undefined): boolean {
  if (!job || stateOf(job, state.now) !== 'delayed') return false;
  const wallMs = Number(estimateWallClock(state));
  if (job.repeat && !hasOpenRun(state, job, wallMs))
    runEarly(state, Object.assign(job, { runTick: wallMs, runStartedAt: wallMs }));
  else if (isUnplanned(job)) return false;
  else schedule(state, job, 0);
  return true;
}

function scheduleTick(state: ModelState, job: ModelJob, tick: number): void {
  Object.assign(job, { tick, plan: null });
  scheduleAt(state, job, toDueTime(state, tick));
}

function toDueTime({ wallOffsetMs, version }: ModelState, tick: number): DueTime {
  const wallAt = hasFeature(version, 'clusterTime') ? 0 : tick + WALL_MARGIN_MS;
  return { readyAt: tick - Number(wallOffsetMs), wallAt };
}

/** Returns the next tick of an unplanned job. */
export function computeTick({ repeat, tick }: Pick<ModelJob, 'repeat' | 'tick'>): number {
  if (repeat?.every) return tick + repeat.every;
  return findNextTick(String(repeat?.cron), repeat?.timeZone ?? 'UTC', tick);
}

export function listUnplannedTicks(state: ModelState): { serial: number; tick: number }[] {
  return listAllJobs(state).flatMap((job) =>
    job.plan === null ? [] : { serial: job.plan, tick: job.expectedTick ?? computeTick(job) },
  );
}

/** Applies the ticks that the leader has computed, and returns how many jobs were still waiting for theirs. */
export function planTicks(state: ModelState, { serials = [], times = [] }: QueueRequest): number {
  let planned = 0;
  for (const [i, serial] of serials.entries()) {
    const job = listAllJobs(state).find(({ plan }) => plan === serial);
    if (!job) continue;
    applyPlan(state, job, Number(times[i]));
    countEvent(state, 'queue.plan');
    planned += 1;
  }
  return planned;
}

export function endDelayBy(state: ModelState, job: ModelJob, tick: number): void {
  const due = toDueTime(state, tick);
  if (stateOf(job, state.now) === 'delayed' && due.readyAt < job.readyAt)
    scheduleAt(state, job, due);
}

function applyPlan(state: ModelState, job: ModelJob, tick: number): void {
  job.plan = null;
  if (!isUnplanned(job)) endDelayBy(state, job, tick);
  else if (job.expectedTick !== null) {
    if (tick <= job.expectedUntil) schedule(state, Object.assign(job, { runTick: tick }), 0);
    else scheduleNextRun(state, job, Number(job.runStartedAt));
  } else if (isFarAhead(state, job.tick)) scheduleNextTick(state, job, job.tick);
  else scheduleTick(state, job, tick);
}

/** Ends the delays that the leader's wall clock has passed. */
export function endDelays(state: ModelState, wallMs: number): void {
  const due = listAllJobs(state)
    .filter((job) => stateOf(job, state.now) === 'delayed')
    .filter(({ wallAt }) => wallAt > 0 && wallAt <= wallMs)
    .sort((a, b) => a.wallAt - b.wallAt || a.id - b.id);
  for (const job of due) schedule(state, job, 0);
}
