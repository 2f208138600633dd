/** Ends the run of a job that has left its claim. A job that repeats or has a successor continues. */

import { publishNotice } from '../dead-letters/notices.ts';
import { leaveGroups } from '../groups/turns.ts';
import { JOB_BYTES, type Job, setExtras, sliceRun } from '../job.ts';
import { countLabelBytes } from '../labels.ts';
import { applySuccessor } from '../publish/replacement.ts';
import { countStoredBytes, type Queue } from '../queue.ts';
import { startNextRun } from '../repeat/repetition.ts';
import { jobFailed } from '../result-replies.ts';
import { discard } from '../retention/discard.ts';
import { clearInterruptions, findRunTick, resetRun } from '../runs/current-run.ts';
import { dueAfter, schedule } from '../runs/scheduling.ts';
import { allocateJobIds, type QueueDatabase, type QueueStore, readWallTime } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import { NO_DETAILS } from '../tables/list-rows.ts';

/** Jobs that have stopped running together. */
export type Run = {
  readonly database: QueueDatabase;
  readonly queue: Queue;
  /** The time of their take on the wall clock. It is known only if one of them has a key, or the queue keeps them. */
  readonly startedAt: number;
  /** Set if the queue keeps completed jobs, and already did at their take. */
  readonly expectsResults?: boolean;
};

export function succeed(run: Run, jobs: readonly Job[]): void {
  const { queues } = run.database;
  const ended: Job[] = [];
  // The jobs have left their claim, so the queue no longer counts their records.
  const bytesBefore = countStoredBytes(run.queue) + jobs.length * JOB_BYTES;
  for (const job of jobs) {
    const entry = findContinuation(queues, job);
    if (entry === null) ended.push(job);
    else continueAfterSuccess(run, job, entry);
  }
  discard(run.database, run.queue, ended);
  queues.finishedBytes += Math.max(0, bytesBefore - countStoredBytes(run.queue));
  run.queue.acknowledged += jobs.length;
}

export function continueAfterSuccess(run: Run, job: Job, entry: KeyEntry): void {
  run.database.queues.reasons.clear(run.queue, job);
  startAgain(run, job, entry);
  // Each run counts as published, so that the totals stay in balance.
  run.queue.published += 1;
}

/** Makes a job a dead letter, or a copy of it if it continues. Its value must have a row of its own. */
export function failPermanently(run: Run, job: Job, reason: string): void {
  const { database, queue } = run;
  const { queues } = database;
  queues.reasons.clear(queue, job);
  let entry = findContinuation(queues, job);
  if (entry === null) return addDeadLetter(run, job, reason);
  // The copy takes the space of a value that a successor replaces.
  if (entry.successor || queue.bytes + job.bytes <= queue.maxBytes)
    addDeadLetter(run, copyRun(run, job, entry), reason);
  else if (!publishNotice(database, queue, job, reason) && queues.rules.keepsNoticesOfRuns)
    entry = keepNotice(run, job, entry, reason);
  queues.reasons.set(queue, job, reason);
  startAgain(run, job, entry);
}

function copyRun({ database, queue }: Run, job: Job, entry: KeyEntry): Job {
  const [{ queues }, model] = [database, sliceRun(job, 0, 1)];
  model.id = allocateJobIds(database, 1);
  queues.rules.updateRun(model, { tickAt: findRunTick(job, entry) });
  const [copy] = queues.values.add(model, queues.values.read([job])) as [Job];
  queues.keys.add(queue, copy.id, entry.key, false);
  queues.progress.move(job, copy);
  queue.bytes += copy.bytes;
  queue.keyBytes += countLabelBytes(copy.labels);
  queue.published += 1;
  return copy;
}

/**
 * Lets the notice of a run wait although its queue has no room for a copy, and returns the job's entry. A job
 * has at most one *stand-in* beyond `maxBytes`: a letter that counts such runs, and goes with their last notice.
 */
function keepNotice(run: Run, job: Job, entry: KeyEntry, reason: string): KeyEntry {
  const [{ queues }, { queue }] = [run.database, run];
  let letter = entry.standIn > 0 ? queues.findJob(queue, entry.standIn)?.job : undefined;
  if (letter === undefined) {
    letter = copyRun(run, job, entry);
    setExtras(letter, { isUnforwarded: true });
    addDeadLetter(run, letter, reason);
  }
  const counted = queues.keys.read(letter.id);
  queues.keys.update(queue, letter.id, counted, { notices: counted.notices + 1 });
  return queues.keys.update(queue, job.id, entry, { standIn: letter.id });
}

/** Returns the entry of a job that repeats or has a successor, or null. */
export function findContinuation({ keys }: QueueStore, { id, extras }: Job): KeyEntry | null {
  const entry = extras.hasKey ? keys.read(id) : null;
  return entry?.repeat || entry?.successor ? entry : null;
}

function startAgain(run: Run, job: Job, entry: KeyEntry): void {
  const { database, queue } = run;
  const startedAt = job.extras.startedAt || run.startedAt;
  leaveGroups(database, job);
  clearInterruptions(job);
  resetRun(job);
  database.queues.progress.clear(job);
  const row = entry.repeat
    ? startNextRun(database, queue, job, entry, startedAt)
    : schedule(database, queue, job, dueAfter(database, 0));
  applySuccessor(database, queue, row);
}

function addDeadLetter({ database, queue }: Run, job: Job, reason: string): void {
  const { lists, rules } = database.queues;
  job.isIsolated = false;
  rules.dateDeadLetter(database, job);
  leaveGroups(database, job);
  if (!job.extras.isUnforwarded && !publishNotice(database, queue, job, reason))
    setExtras(job, { isUnforwarded: true });
  lists.add(queue, 'dead', job, { ...NO_DETAILS, reason: Buffer.from(reason) });
  database.queues.awaited.end(job.id, (name, id) => jobFailed(name, id, reason));
}

export function dateDeadLetter(database: QueueDatabase, job: Job): void {
  const { counters } = database.queues.catalog;
  counters.lastDeath += 1;
  setExtras(job, { failedAt: readWallTime(database), deathNumber: counters.lastDeath });
}
