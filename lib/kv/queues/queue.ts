import type { JobState } from '../../protocol/client/queue-fields.ts';
import { U48_BYTES } from '../engine/u48.ts';
import { JOB_BYTES, type Job } from './job.ts';

/** The stored fields of a queue, in the order of its row, with the values of a new queue. */
export const NEW_QUEUE = {
  /** Identifies the queue in claims and deduplication keys. It is never reused. */
  id: 0,
  /** Identifies the lists of jobs. A purge replaces it, and the old lists are removed later. */
  lists: 0,
  maxAttempts: 5,
  maxBytes: 256 << 20,
  backoff: 1000,
  /** The lengths of the lists (job-lists.ts), and the number of jobs in claims. */
  ready: 0,
  isolated: 0,
  delayed: 0,
  dead: 0,
  running: 0,
  /** The size of the values of all jobs, and of the running ones. */
  bytes: 0,
  runningBytes: 0,
  /** No delayed job is due before this log time. */
  dueAt: 0,
  published: 0,
  acknowledged: 0,
  // The rest is 0 until cluster version 6.
  /** 1 or 0. */
  paused: 0,
  uniqueBytes: 0,
  /** The size of the reasons in failure-reasons.ts, for all jobs and for the running ones. */
  retryReasonBytes: 0,
  runningReasonBytes: 0,
  /** The number of jobs in `ready` that have a priority above 0, and that have each such priority. */
  prioritized: 0,
  priority1: 0,
  priority2: 0,
  priority3: 0,
  priority4: 0,
  priority5: 0,
  priority6: 0,
  priority7: 0,
  priority8: 0,
  priority9: 0,
  // The rest is 0 until cluster version 7.
  /** The suspects that are not in `isolated`, and the dead letters that crashes have made (crashes.ts). */
  waitingSuspects: 0,
  runningSuspects: 0,
  crashed: 0,
  /** The size of the labels and of the entries in job-keys.ts, for all jobs and for the running ones. */
  keyBytes: 0,
  runningKeyBytes: 0,
  /** The number of dead letters that have a time. None of the others has an ID below `undatedFrom`. */
  datedDead: 0,
  undatedFrom: 0,
  /** The limits of `keepDead` plus 1, or 0 without a limit, and since when the age is limited (retention.ts). */
  keepCount: 0,
  keepAge: 0,
  keepAgeSince: 0,
  /** The deadline on the wall clock at which dead letters must be removed, or 0. */
  trimAt: 0,
  // The rest is 0 until cluster version 8.
  /** 1 or 0. */
  redeliver: 0,
  /** The number of repeating jobs, and of the running ones. */
  repeating: 0,
  runningRepeating: 0,
  /** The owner that created the queue (owners.ts). */
  owner: 0,
  // The rest is 0 until cluster version 9.
  /** The limits on deliveries (limits.ts), or 0 without a limit. */
  maxRunning: 0,
  rateCount: 0,
  ratePeriod: 0,
  /** The log time at which the latest period began, and its number of deliveries. */
  periodStart: 0,
  periodDeliveries: 0,
  /** The size of the values in progress.ts. */
  progressBytes: 0,
  /** Identifies the rows of completed-jobs.ts, like `lists`. It is 0 if the queue keeps no completed jobs. */
  completedList: 0,
  /** The number and the size of the completed jobs. `bytes` does not include them. */
  completed: 0,
  completedBytes: 0,
  /** The numbers of their rows lie between these, inclusive. */
  firstCompletedRow: 0,
  lastCompletedRow: 0,
  /** The limits of `keepCompleted` plus 1, or 0 without a limit. */
  keepCompletedCount: 0,
  keepCompletedAge: 0,
  /** The number of completed jobs that `queue.trim` has yet to remove. */
  completedExcess: 0,
  /** The deadline on the wall clock at which completed jobs must be removed, or 0. */
  trimCompletedAt: 0,
  // The rest is 0 until cluster version 10.
  /** The number of turns in each group (turns.ts), or 0 if the groups keep their order. */
  maxRunningPerGroup: 0,
  /** The length of the list of jobs that wait for a turn. */
  held: 0,
  /** 1 once a job has had a group. */
  usesGroups: 0,
  /** The number of dead letters whose notices wait for room (notices.ts). */
  unforwarded: 0,
  /** The owner that has set `deadLetterQueue`. If a notice creates that queue, it counts toward this owner's share. */
  noticeOwner: 0,
  /** The rate limit of each group (gates.ts), or 0 without a limit. It exists from cluster version 11. */
  groupRateCount: 0,
  groupRatePeriod: 0,
  /** The size of the gates of its groups. */
  gateBytes: 0,
  /** The number of running jobs that have been removed. */
  stopping: 0,
  /** The number of purges that have replaced `lists`. A group notices one by this (job-groups.ts). */
  purges: 0,
  /** The old `lists` and the job ID at which kept-schedules.ts continues, while it has work left. */
  formerLists: 0,
  unmovedFrom: 0,
  /** The number of groups whose purge has yet to remove ready jobs. No job is delivered meanwhile. */
  purgingTurns: 0,
  /** The delayed jobs that wait for a retry, from cluster version 11 (job-lists.ts). */
  retrying: 0,
} as const;

/** The number of fields that every row of a queue has. */
export const QUEUE_FIELDS_MIN = 15;

/** The initial values of the fields that are not in the row of a queue. */
export const UNSTORED_FIELDS = {
  /** The setting, or an empty string. It has a row of its own (catalog.ts). */
  deadLetterQueue: '',
  /**
   * For each priority, a lower bound of the keys of the ready jobs. A scan starts there, so that it
   * does not pass the tombstones of earlier takes. It is not stored, and does not affect any result.
   */
  readyFrom: [] as readonly (Buffer | undefined)[],
  /** The same for each index by time (job-lists.ts). */
  deadFrom: null as Buffer | null,
  unforwardedFrom: null as Buffer | null,
  heldFrom: null as Buffer | null,
  /** Caches the `readyAt` of the oldest ready job. */
  oldestAt: null as number | null,
  /**
   * The sizes of the deduplication keys and of the long reasons of dead letters. They are not
   * stored, so they include older rows only after `QueueStore.count`.
   */
  onceBytes: 0,
  reasonBytes: 0,
};

export type Queue = Record<keyof typeof NEW_QUEUE, number> &
  typeof UNSTORED_FIELDS & { readonly name: string };

/** The field that counts the ready jobs of each priority. The first one counts all the others. */
export const PRIORITY_FIELDS = Object.keys(NEW_QUEUE).filter((name) =>
  name.startsWith('priorit'),
) as readonly Extract<keyof Queue, `priorit${string}`>[];

export function findMaxAttempts(queue: Queue, { extras }: Job): number {
  return extras.maxAttempts || queue.maxAttempts;
}

export function countJobs({ ready, isolated, held, delayed, dead, running }: Queue): number {
  return ready + isolated + held + delayed + dead + running;
}

export function countState(
  queue: Pick<Queue, JobState | 'isolated' | 'held'>,
  state: JobState,
): number {
  return queue[state] + (state === 'ready' ? queue.isolated + queue.held : 0);
}

/**
 * Returns the size of a queue that counts against the quota. The record of a job counts in every
 * state, so that taking or returning a job adds nothing.
 */
export function countStoredBytes(queue: Queue): number {
  const { name, bytes, onceBytes, uniqueBytes, keyBytes, reasonBytes, retryReasonBytes } = queue;
  const ownBytes = Buffer.byteLength(name + queue.deadLetterQueue) + QUEUE_FIELDS_MIN * U48_BYTES;
  const valueBytes = bytes + queue.completedBytes + queue.progressBytes;
  const jobBytes = valueBytes + (countJobs(queue) + queue.completed) * JOB_BYTES;
  const nameBytes = onceBytes + uniqueBytes + keyBytes + queue.gateBytes;
  return ownBytes + jobBytes + nameBytes + reasonBytes + retryReasonBytes;
}

/**
 * Returns the part of the stored size that the running jobs free if they finish. A repeating job frees
 * nothing. Only the number of those is known, so each is assumed to have the average size.
 */
export function countRunningBytes(queue: Queue): number {
  const { running, runningRepeating, runningBytes, runningKeyBytes, runningReasonBytes } = queue;
  if (running === 0) return 0;
  const bytes = runningBytes + running * JOB_BYTES + runningKeyBytes + runningReasonBytes;
  return Math.floor((bytes * (running - runningRepeating)) / running);
}
