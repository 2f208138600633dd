import { isDeepStrictEqual } from 'node:util';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { listCompleted, readResult } from './queue-completed.ts';
import { isGroupLimited, isGroupPaused, listGroups } from './queue-gates.ts';
import { listGroupJobs } from './queue-groups.ts';
import { findReachedLimit } from './queue-limits.ts';
import { readLost } from './queue-removal.ts';
import type { QueueRequest } from './queue-request.ts';
import { SUSPECT_CRASHES } from './queue-runs.ts';
import {
  countBytes,
  createQueue,
  findByKey,
  isHeld,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  maxAttemptsOf,
  stateOf,
  tickOf,
} from './queue-state.ts';
import { computeTick, isUnplanned, WALL_MARGIN_MS } from './queue-times.ts';

export const QUEUE_READS: readonly string[] = [
  'queue.info',
  'queue.list',
  'queue.groups',
  'queue.dead',
  'queue.get',
  'queue.jobs',
  'queue.result',
  'queue.lost',
];

const PAGE_ITEMS = 100;

type Summary = ReplyFields & { readonly ready: number; readonly age: number };

/** Returns whether the model's current state explains every field of the reply to a read. */
export function matchesQueueRead(
  state: ModelState,
  request: QueueRequest,
  { ok: _, ...reply }: ReplyFields,
): boolean {
  const expected = readQueues(state, request);
  if (request.op === 'queue.info' && request.group === undefined)
    return matchSummaries(state, [reply as Summary], [expected as Summary]);
  if (request.op === 'queue.list')
    return (
      reply['more'] === expected['more'] &&
      matchSummaries(state, reply['queues'] as Summary[], expected['queues'] as Summary[])
    );
  if (request.op !== 'queue.jobs') return isDeepStrictEqual(reply, expected);
  return isDeepStrictEqual({ jobs: reply['jobs'], more: reply['next'] !== null }, expected);
}

/** Returns the reply to a read. That of `queue.jobs` has `more` instead of its opaque cursor. */
export function readQueues(state: ModelState, request: QueueRequest): ReplyFields {
  const { op, queue: name = '', from, key, limit = PAGE_ITEMS } = request;
  const queue = state.queues.get(name) ?? createQueue();
  if (op === 'queue.groups') return readGroups(state, queue, request);
  if (op === 'queue.info' && request.group !== undefined) {
    const limit = isGroupLimited(state, queue, request.group) && { limitedBy: 'rateLimitPerGroup' };
    return {
      found: state.queues.has(name),
      queue: name,
      ...countGroup(state, queue, request.group),
      ...limit,
    };
  }
  if (op === 'queue.info') return { found: state.queues.has(name), ...summarize(state, name) };
  if (op === 'queue.list') {
    const names = [...state.queues.keys()].filter((it) => it >= String(from ?? '')).sort();
    const queues = names.slice(0, limit).map((it) => summarize(state, it));
    return { queues, more: names.length > limit };
  }
  if (op === 'queue.result') return readResult(queue, request);
  if (op === 'queue.lost') return readLost(state, queue, request);
  if (op === 'queue.get') {
    const job = key === undefined ? queue.jobs.get(Number(request.job)) : findByKey(queue, key);
    const completed = listCompleted(queue).find(({ id }) => id === request.job) ?? null;
    return { job: job ? toRecord(state, queue, job) : completed };
  }
  const isDead = op === 'queue.dead';
  const listed = selectJobs(state, queue, request);
  const records =
    request.state === 'completed'
      ? listCompleted(queue)
      : listed.map((job) => toRecord(state, queue, job));
  const jobs = (request.reverse ? records.reverse() : records)
    .filter(({ id }) => Number(id) >= Number(from ?? 0))
    .slice(request.offset);
  const page = jobs.slice(0, limit);
  return { jobs: isDead ? page.map(toDeadLetter) : page, more: jobs.length > limit };
}

function countGroup(state: ModelState, queue: ModelQueue, group: string) {
  const counts = { ready: 0, delayed: 0, running: 0, dead: 0 };
  for (const job of listJobs(queue)) if (job.group === group) counts[stateOf(job, state.now)] += 1;
  return { group, ...counts, paused: isGroupPaused(state, queue, group) };
}

function readGroups(state: ModelState, queue: ModelQueue, request: QueueRequest): ReplyFields {
  const { prefix = '', from = '', limit = PAGE_ITEMS } = request;
  const paused = listGroups(queue).filter((group) => isGroupPaused(state, queue, group));
  const names = [...new Set([...paused, ...listJobs(queue).flatMap(({ group }) => group ?? [])])]
    .filter((name) => name.startsWith(prefix) && name >= String(from))
    .sort();
  const groups = names.slice(0, limit).map((name) => countGroup(state, queue, name));
  return { groups: groups.map(({ dead: _, ...group }) => group), next: names[limit] ?? null };
}

function selectJobs(state: ModelState, queue: ModelQueue, request: QueueRequest): ModelJob[] {
  const [{ now }, { op, group }] = [state, request];
  if (group !== undefined)
    return listGroupJobs(state, queue, group, op === 'queue.dead' ? 'dead' : request.state);
  return request.repeating
    ? listRepeating(queue)
    : listInState(queue, request.state ?? 'dead', now);
}

function listRepeating(queue: ModelQueue): ModelJob[] {
  return listJobs(queue).filter(({ repeat }) => repeat);
}

function toDeadLetter({
  state: _,
  priority: __,
  progress: ___,
  ...fields
}: ReplyFields): ReplyFields {
  return fields;
}

function toRecord(state: ModelState, queue: ModelQueue, job: ModelJob): ReplyFields {
  const { id, value, attempts, priority, reason, key, publishedAt, repeat, holder, failedAt } = job;
  const record = { id, state: stateOf(job, state.now), value, attempts, priority, reason };
  const details = hasFeature(state.version, 'jobTimes') && {
    key,
    group: job.group,
    held: isHeld(job, state.now) || null,
    removed: job.isRemoved || null,
    maxAttempts: maxAttemptsOf(queue, job),
    publishedAt,
    repeat,
    crashes: job.crashes || null,
    readyAt: record.state === 'delayed' ? findReadyTime(state, job) : null,
    startedAt: holder?.startedAt,
    worker: holder && state.workers.get(holder.lease),
    failedAt,
  };
  const { successor: next } = job;
  const ofRun = hasFeature(state.version, 'deliveries') && {
    deliveries: attempts + job.spared,
    shutdowns: job.shutdowns || null,
    tickAt: isUnplanned(job) ? computeTick(job) : tickOf(job),
    replacement: next && { value: next.value, ...(next.repeat && { repeat: next.repeat }) },
  };
  const fields = Object.entries({ ...record, ...details, ...ofRun, progress: job.progress?.value });
  return Object.fromEntries(
    fields.filter(([name, it]) => name === 'value' || (it ?? null) !== null),
  );
}

function findReadyTime({ version, wallOffsetMs }: ModelState, job: ModelJob): number | null {
  if (isUnplanned(job)) return computeTick(job);
  if (job.wallAt > 0) return job.wallAt - WALL_MARGIN_MS;
  const isKnown = hasFeature(version, 'clusterTime') && wallOffsetMs !== null;
  return isKnown ? job.readyAt + wallOffsetMs : null;
}

function summarize(state: ModelState, name: string, lagMs = 0): Summary {
  const { queues, now, version } = state;
  const queue = queues.get(name) ?? createQueue();
  const counts = { ready: 0, running: 0, delayed: 0, dead: 0 };
  const jobs = listJobs(queue);
  for (const job of jobs) counts[stateOf(job, now)] += 1;
  const held = jobs.filter((job) => isHeld(job, now)).length;
  const unforwarded = jobs.filter(({ isUnforwarded }) => isUnforwarded).length;
  const delayed = jobs.filter((job) => stateOf(job, now) === 'delayed');
  const retrying = delayed.filter(({ attempts, spared }) => attempts + spared > 0).length;
  const crashCounts = hasFeature(version, 'crashCount') && {
    // A job that was isolated below version 7 counts only while it waits, until its next crash.
    suspects: jobs.filter(
      ({ isIsolated, isDead, holder, crashes }) =>
        (isIsolated && !holder) || (!isDead && crashes >= SUSPECT_CRASHES),
    ).length,
    crashed: jobs.filter(({ isDead, crashes }) => isDead && crashes > 0).length,
    ...(hasFeature(version, 'runTicks') && { repeating: listRepeating(queue).length }),
  };
  const { published, acknowledged, options, paused } = queue;
  const totals = { bytes: countBytes(queue), age: findAge(queue, now), published, acknowledged };
  const history = options.keepCompleted && { completed: queue.completed.length };
  const limitsGroup = listGroups(queue).some((group) => isGroupLimited(state, queue, group));
  const reached = counts.ready > held && findReachedLimit(queue, now + lagMs);
  const limitedBy = !paused && (reached || (limitsGroup && 'rateLimitPerGroup'));
  const limits = { ...queue.limits, ...(limitedBy && { limitedBy }) };
  return {
    queue: name,
    ...limits,
    ...counts,
    ...history,
    ...totals,
    ...options,
    paused,
    ...crashCounts,
    ...(hasFeature(version, 'jobGroups') && { held }),
    ...(unforwarded > 0 && { unforwarded }),
    ...(hasFeature(version, 'retryCount') && retrying > 0 && { retrying }),
  };
}

/**
 * Returns how long the oldest ready job has been due. A job that was held and has got its turn counts
 * only while no job of its priority is ahead of it.
 */
function findAge(queue: ModelQueue, now: number): number {
  const ready = listInState(queue, 'ready', now);
  const laneOf = (job?: ModelJob): number | undefined => (job?.isIsolated ? -1 : job?.priority);
  const counted = ready.filter(
    (job, i) => job.turnAt === null || isHeld(job, now) || laneOf(job) !== laneOf(ready[i - 1]),
  );
  return counted.reduce((age, { readyAt }) => Math.max(age, now - readyAt), 0);
}

/**
 * A node adds the time since its last clock entry to each `age`. The log does not record that lag,
 * but it cannot be negative, and it is the same for all queues of one reply, apart from rounding.
 */
function matchSummaries(
  state: ModelState,
  actual: readonly Summary[],
  expected: readonly Summary[],
): boolean {
  const lags: number[] = [];
  const withLag = expected.map((summary, i) => {
    if (summary.ready === 0) return summary;
    const age = Number(actual[i]?.age);
    lags.push(age - summary.age);
    // The period of a rate limit may have ended during the lag.
    const { limitedBy, ...others } = summary;
    const later = limitedBy ? summarize(state, String(summary['queue']), age - summary.age) : {};
    return { ...others, ...later, age };
  });
  const isLagPlausible = lags.every((lag) => lag >= 0 && lag <= Math.min(...lags) + 1);
  return isLagPlausible && isDeepStrictEqual(actual, withLag);
}
