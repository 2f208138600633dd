/** Publishing and replacement in the reference model (queue-model.ts). */
import { isDeepStrictEqual } from 'node:util';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { leaveGroup } from './queue-groups.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  countBytes,
  countEvent,
  createJob,
  type DueTime,
  findByKey,
  type JobContent,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  NOT_RUN,
  OWED_RUNS_MAX,
  type Replacement,
  stateOf,
  tickOf,
  toContent,
} from './queue-state.ts';
import {
  computeTick,
  createTimestamp,
  endDelayBy,
  estimateWallClock,
  findDueTime,
  hasOpenRun,
  hasPassed,
  isUnplanned,
  nextJobId,
  requestPlan,
  scheduleAt,
  scheduleNextRun,
  scheduleNextTick,
  timeAfter,
  WALL_MARGIN_MS,
} from './queue-times.ts';

/** This repeats the figure of the manual, so that a wrong constant in lib/kv is detected. */
const ONCE_WINDOW_MS = 86_400_000;

export function publish(state: ModelState, queue: ModelQueue, request: QueueRequest): ReplyFields {
  const { queue: name = '', at, once, window = ONCE_WINDOW_MS, repeat } = request;
  const updatesSchedule = repeat !== undefined && hasFeature(state.version, 'scheduleUpdates');
  const { replace = updatesSchedule } = request;
  const toResult = (ids: readonly number[], added: boolean): ReplyFields =>
    hasFeature(state.version, 'jobControl') ? { ids, added } : { ids };
  const earlier = once === undefined ? undefined : queue.onceKeys.get(once);
  const values = hasFeature(state.version, 'onceChecksums') ? request.values : null;
  if (earlier && earlier.expiresAt > state.now) {
    const differs = earlier.values !== null && !isDeepStrictEqual(earlier.values, values);
    return { ...toResult(earlier.ids, false), ...(differs && { differs }) };
  }
  const wallMs = estimateWallClock(state);
  if ((at !== undefined || repeat) && wallMs === null) return { ok: false, code: 'NOT_READY' };
  const delayMs = request.delay ?? (at === undefined ? 0 : Math.max(0, at - Number(wallMs)));
  const due = findPublishTime(state, request, delayMs);
  if (request.keys) return publishWithKeys(state, queue, request, due);
  const found = findExisting(queue, request);
  const { group } = findLabels(request, 0);
  const isSameSchedule = updatesSchedule && found?.repeat && found.group === group;
  if (replace && found && (found.group ?? group) !== null && !isSameSchedule)
    return { ok: false, code: 'BAD_REQUEST' };
  const given = createContents(state, request);
  const isKept = found !== undefined && (!replace || isUnchanged(state, found, given[0]));
  const contents = isKept ? [] : given;
  const replaced = !isKept && (found?.holder ? found.successor : found);
  const growth = contents.reduce((sum, { bytes }) => sum + bytes, replaced ? -replaced.bytes : 0);
  if (growth > 0 && countBytes(queue) + growth > queue.options.maxBytes)
    return { ok: false, code: 'QUEUE_FULL' };
  state.queues.set(name, queue);
  if (found && contents[0])
    replaceJob(state, found, contents[0], state.mayBeBehind ? due : findDueTime(state, delayMs));
  const ids = found
    ? [found.id]
    : contents.map((it, i) => addJob(state, queue, it, findLabels(request, i), due));
  const expiresAt = timeAfter(state.now, window);
  if (once !== undefined) queue.onceKeys.set(once, { ids, expiresAt, values });
  return toResult(ids, !found);
}

/** Jobs with a group that name a time become due together with the first job that waits for that time. */
function findPublishTime(state: ModelState, request: QueueRequest, delayMs: number): DueTime {
  const due = findDueTime(state, delayMs);
  if (request.at !== undefined && state.mayBeBehind)
    return { ...due, wallAt: request.at + WALL_MARGIN_MS };
  if (request.at === undefined || !(request.group ?? request.groups) || due.wallAt === 0)
    return due;
  const [first] = [...state.queues.values()]
    .flatMap(listJobs)
    .filter((job) => job.wallAt === due.wallAt && stateOf(job, state.now) === 'delayed')
    .sort((a, b) => a.id - b.id);
  return { ...due, readyAt: first?.readyAt ?? due.readyAt };
}

/** A publish with `keys` adds the jobs that one publish for each value would add, or none if they do not all fit. */
function publishWithKeys(
  state: ModelState,
  queue: ModelQueue,
  request: QueueRequest,
  due: DueTime,
): ReplyFields {
  const [{ queue: name = '', keys = [] }, contents] = [request, createContents(state, request)];
  const existing = keys.flatMap((key, i) =>
    key !== null && (keys.indexOf(key) < i || findByKey(queue, key)) ? i : [],
  );
  const added = contents.filter((_, i) => !existing.includes(i));
  const growth = added.reduce((sum, { bytes }) => sum + bytes, 0);
  if (growth > 0 && countBytes(queue) + growth > queue.options.maxBytes)
    return { ok: false, code: 'QUEUE_FULL' };
  state.queues.set(name, queue);
  const ids = contents.map((content, i) =>
    existing.includes(i)
      ? findByKey(queue, keys[i] as string)?.id
      : addJob(state, queue, content, findLabels(request, i), due),
  );
  return { ids, added: added.length > 0, ...(existing.length > 0 && { existing }) };
}

type Labels = Pick<ModelJob, 'key' | 'unique' | 'group'>;

function findLabels({ key, keys, unique, group, groups }: QueueRequest, i: number): Labels {
  return {
    key: key ?? keys?.[i] ?? null,
    unique: unique ?? null,
    group: group ?? groups?.[i] ?? null,
  };
}

function isUnchanged({ version }: ModelState, job: ModelJob, content?: JobContent): boolean {
  if (!content?.repeat || !hasFeature(version, 'runTicks')) return false;
  const { publishedAt } = content;
  return isDeepStrictEqual({ ...toContent(job.successor ?? job), publishedAt }, content);
}

function findExisting(queue: ModelQueue, { key, unique }: QueueRequest): ModelJob | undefined {
  if (key !== undefined) return findByKey(queue, key);
  return listJobs(queue).find((job) => job.unique === unique);
}

function createContents(state: ModelState, request: QueueRequest): JobContent[] {
  const { values = [], priority = 0, maxAttempts = null } = request;
  const repeat = request.repeat?.cron
    ? { timeZone: 'UTC', ...request.repeat }
    : (request.repeat ?? null);
  const options = { priority, maxAttempts, repeat, publishedAt: createTimestamp(state) };
  return values.map((value) => ({ value, bytes: pack(value).length, ...options }));
}

function addJob(
  state: ModelState,
  queue: ModelQueue,
  content: JobContent,
  labels: Labels,
  due: DueTime,
): number {
  const job = { ...createJob(nextJobId(state), content, null), ...labels };
  supersedeDeadLetters(queue, job);
  job.awaitsKey =
    job.key !== null && listJobs(queue).some((it) => it.isRemoved && it.key === job.key);
  queue.jobs.set(job.id, job);
  queue.published += 1;
  if (job.repeat) startRepeating(state, job);
  else scheduleAt(state, job, due, true);
  return job.id;
}

/** Keeps the dead letters with the key of `job` from running after it. */
export function supersedeDeadLetters(queue: ModelQueue, job: ModelJob): void {
  if (job.key === null) return;
  for (const other of listJobs(queue)) other.isSuperseded ||= other.isDead && other.key === job.key;
}

function replaceJob(state: ModelState, job: ModelJob, content: JobContent, due: DueTime): void {
  const replacement = { ...content, ...due };
  if (job.holder) job.successor = replacement;
  else replaceWaitingJob(state, job, replacement);
  if (!job.holder && job.key !== null) countEvent(state, 'waitingJobReplaced');
}

export function replaceWaitingJob(
  state: ModelState,
  job: ModelJob,
  replacement: Replacement,
): void {
  const { value, bytes, priority, maxAttempts, repeat } = replacement;
  // Among the jobs of its new priority, a job is placed by its age.
  if (priority !== job.priority) Object.assign(job, { place: [], turnAt: null });
  if (repeat && isDeepStrictEqual(repeat, job.repeat))
    return void Object.assign(job, { value, bytes, priority, maxAttempts });
  if (repeat && job.repeat && hasFeature(state.version, 'runTicks'))
    return changeSchedule(state, job, replacement);
  const isReady = stateOf(job, state.now) === 'ready';
  Object.assign(job, toContent(replacement), NOT_RUN, { plan: null, owed: [], progress: null });
  if (repeat) return startRepeating(state, job);
  const keepsPlace =
    isReady && hasPassed(state, replacement) && hasFeature(state.version, 'jobKeys');
  if (!keepsPlace) scheduleAt(state, job, replacement);
}

function changeSchedule(state: ModelState, job: ModelJob, replacement: Replacement): void {
  const [changedAt, runTick] = [Number(replacement.publishedAt), Number(tickOf(job))];
  const isOpen = hasOpenRun(state, job, changedAt);
  if (job.runStartedAt !== null || isUnplanned(job)) oweMissedTick(job, changedAt);
  Object.assign(job, toContent(replacement), { tick: changedAt });
  const queue = [...state.queues.values()].find(({ jobs }) => jobs.has(job.id)) as ModelQueue;
  if (!isOpen) leaveGroup(state, queue, job);
  if (!isOpen) return scheduleNextRun(state, Object.assign(job, { reason: null }), changedAt);
  if (isUnplanned(job)) return;
  Object.assign(job, { runTick, tick: Math.max(changedAt, runTick), plan: null });
  if (job.repeat?.every) endDelayBy(state, job, computeTick(job));
  else if (stateOf(job, state.now) === 'delayed') requestPlan(state, job, computeTick(job));
}

function oweMissedTick(job: ModelJob, untilMs: number): void {
  const [{ repeat }, afterMs] = [job, Math.max(job.runStartedAt ?? 0, job.tick)];
  if (afterMs >= untilMs || job.owed.length === OWED_RUNS_MAX) return;
  const tick = computeTick({
    repeat,
    tick: afterMs - ((afterMs - job.tick) % (repeat?.every ?? 1)),
  });
  if (repeat?.cron) job.owed = [...job.owed, { tick, spared: 0, untilMs }];
  else if (tick <= untilMs) job.owed = [...job.owed, { tick, spared: 0 }];
}

function startRepeating(state: ModelState, job: ModelJob): void {
  job.tick = Number(job.publishedAt);
  scheduleNextTick(state, job, job.tick);
}
