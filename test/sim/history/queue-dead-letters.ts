/** Retrying and retention of dead letters in the reference model (queue-model.ts). */
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  countEvent,
  findByKey,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  NO_INTERRUPTIONS,
  NOT_RUN,
  OWED_RUNS_MAX,
  stateOf,
} from './queue-state.ts';
import { estimateWallClock, hasOpenRun, runEarly, schedule } from './queue-times.ts';

export function retryDead(
  state: ModelState,
  queue: ModelQueue,
  { ids, from = 0, group }: QueueRequest,
): ReplyFields {
  let [retried, superseded] = [0, 0];
  for (const id of new Set(ids ?? [...queue.jobs.keys()].filter((it) => it >= Number(from)))) {
    const job = queue.jobs.get(id);
    if (!job?.isDead || (group ?? job.group) !== job.group) continue;
    if (revive(state, queue, job)) retried += 1;
    else superseded += 1;
  }
  return { retried, next: null, ...(superseded > 0 && { superseded }) };
}

function revive(state: ModelState, queue: ModelQueue, job: ModelJob): boolean {
  const holder = job.key === null ? undefined : findByKey(queue, job.key);
  const hasRuns = hasFeature(state.version, 'runTicks');
  if (holder?.repeat && hasRuns) return resumeRun(state, holder, job) && queue.jobs.delete(job.id);
  if (holder?.repeat && !holder.holder) {
    queue.jobs.delete(job.id);
    if (stateOf(holder, state.now) === 'delayed') runEarly(state, holder);
    return true;
  }
  if (job.isSuperseded) return false;
  const spared = hasRuns ? job.spared + job.attempts : 0;
  schedule(state, Object.assign(job, NOT_RUN, NO_INTERRUPTIONS, { spared }), 0);
  return true;
}

/** Gives a repeating job the run of a dead letter. Returns false if it cannot have that run. */
function resumeRun(state: ModelState, job: ModelJob, dead: ModelJob): boolean {
  const runStartedAt = Number(estimateWallClock(state));
  const isOlderCopy = dead.id > job.id && dead.runStartedAt === null;
  const tick = dead.runTick ?? (isOlderCopy ? dead.failedAt : null);
  if (tick === null || job.successor?.repeat === null || job.owed.length === OWED_RUNS_MAX)
    return false;
  const spared = dead.attempts + dead.spared;
  if (job.holder || hasOpenRun(state, job, runStartedAt))
    job.owed = [...job.owed, { tick, spared }];
  else runEarly(state, Object.assign(job, { runTick: tick, runStartedAt, spared }));
  return true;
}

/** Returns the dead letters, the oldest first. */
export function listDeadByAge(queue: ModelQueue): ModelJob[] {
  return listJobs(queue)
    .filter(({ isDead }) => isDead)
    .sort(
      (a, b) =>
        (a.failedAt ?? 0) - (b.failedAt ?? 0) || a.deathNumber - b.deathNumber || a.id - b.id,
    );
}

/** Removes the oldest dead letters beyond the limits of `keepDead`, which ignores the unforwarded ones. */
export function trimDeadLetters(state: ModelState, queue: ModelQueue): void {
  if (!queue.options.keepDead) return;
  const { count = Number.POSITIVE_INFINITY, age = Number.POSITIVE_INFINITY } =
    queue.options.keepDead;
  const dead = listDeadByAge(queue).filter(({ isUnforwarded }) => !isUnforwarded);
  for (const [i, { id, failedAt }] of dead.entries()) {
    const expiresAt = (failedAt ?? queue.ageLimitedAt) + age;
    const isSurplus = dead.length - i > count;
    if (!isSurplus && expiresAt > Number(estimateWallClock(state))) return;
    queue.jobs.delete(id);
    countEvent(state, isSurplus ? 'deadLetterDropped' : 'deadLetterAged');
  }
}
