import type { QUEUE_OPERATIONS } from '../../lib/protocol/client/queue-operations.ts';
import { createCounters } from '../../lib/sim/faults/kinds.ts';
import type { CommittedEntry, Operation, ReplyFields } from '../../lib/sim/history/operation.ts';
import { DatabaseModel } from './history/database-model.ts';
import type { QueueRequest } from './history/queue-request.ts';
import type { ModelEvent } from './history/queue-state.ts';
import { RAW_QUEUES } from './workloads/queue-requests.ts';

type Request = QueueRequest & { readonly unused?: boolean; readonly then?: readonly Request[] };

/** The coverage points of workloads/queue-requests.ts. Each operation must have one. */
export const QUEUE_COVERAGE_POINTS = {
  'queue.publish': 'a publish succeeds',
  'queue.take': 'a take gets jobs',
  'queue.ack': 'an acknowledgement removes jobs',
  'queue.release': 'a release returns jobs after the backoff of their queue',
  'queue.configure': 'a queue is configured',
  'queue.retry': 'dead letters are retried without a list of IDs',
  'queue.promote': 'delayed jobs are promoted',
  'queue.purge': 'a purge removes jobs',
  'queue.delete': 'a queue is deleted',
  'queue.info': 'a client reads the counts of a queue that has jobs',
  'queue.list': 'a client lists several queues',
  'queue.groups': 'a client lists the groups of a queue',
  groupPurged: 'a purge removes the jobs of one group',
  'queue.dead': 'a client reads dead letters',
  'queue.remove': 'jobs are removed by their IDs',
  'queue.pause': 'a queue is paused',
  'queue.resume': 'a queue is resumed',
  'queue.get': 'a client finds a job by its ID',
  'queue.jobs': 'a client lists the jobs in a state',
  'queue.progress': 'a running job reports its progress',
  'queue.result': 'a client reads the result of a completed job',
  'queue.trim': 'the completed jobs of a queue are limited to a number',
  jobCompleted: 'a job is acknowledged in a queue that keeps completed jobs',
  completedJobDropped: 'a completed job is removed because of a limit',
  publishedWithDelay: 'a publish with a delay succeeds',
  publishedWithOnce: 'a publish with a once key succeeds',
  publishedWithTime: 'a publish with a time succeeds',
  publishedWithPriority: 'a publish with a priority succeeds',
  uniqueJobKept: 'a publish finds a job with its unique key',
  uniqueJobReplaced: 'a publish replaces a job with its unique key',
  purgedByState: 'a purge removes the jobs in one state',
  queueFull: 'a publish is rejected because its queue is full',
  takenWithSerial: 'a take with a serial gets jobs',
  serialOutdated: 'a take is rejected because its serial is outdated',
  releasedWithDelay: 'a release returns jobs after a delay of its own',
  releasedAsDead: 'a release makes jobs dead letters',
  releasedAsUnused: 'a release returns jobs without using an attempt',
  retriedById: 'dead letters are retried by their IDs',
  publishedInTxn: 'a transaction publishes jobs',
  acknowledgedInTxn: 'a transaction acknowledges jobs',
  jobLostInTxn: 'a transaction is rejected because its claim has lost a job',
  revokedAsUnused: 'a lease is revoked with `unused`',
  revokedAsCrashed: 'a lease is revoked with `crashed`',
  publishedWithAttempts: 'a publish with attempts of its own succeeds',
  keyedJobKept: 'a publish finds a job with its key',
  waitingJobReplaced: 'a publish replaces a waiting job with its key',
  successorStarted: 'a job takes the value that replaced it during its run',
  foundByKey: 'a client finds a job by its key',
  removedByKey: 'a job is removed by its key',
  keyedInTxn: 'a transaction publishes a job with a key',
  removedInTxn: 'a transaction removes jobs',
  retrySuperseded: 'a dead letter stays dead because a later job has taken its key',
  jobRepeated: 'a repeating job returns after a run',
  'queue.plan': 'the leader computes the tick of a job with a cron expression',
  deadCopyMade: 'a job continues after a copy of it has become a dead letter',
  deadLetterDropped: 'a dead letter is removed because its queue keeps fewer',
  deadLetterAged: 'a dead letter is removed because of its age',
  rateLimitReached: 'a take gets fewer jobs because of a rate limit',
  maxRunningReached: 'a take gets fewer jobs because too many are running',
  jobPrefetched: 'a take gets jobs beyond its limit',
  prefetchStopped: 'a take stops prefetching at a job that a crash could harm',
  jobSuspected: 'a job becomes a suspect',
  suspectWithheld: 'a take gets no suspect because its process is running one',
  diedOfCrashes: 'a suspect becomes a dead letter',
  jobHeld: 'a job waits for a turn in its group',
  turnPassed: 'a held job gets its turn',
  runningJobRemoved: 'a running job is removed, and stays until its delivery ends',
  keyPassed: 'a job gets its key from a removed one that has stopped',
  'queue.lost': 'a worker learns that it has lost a job',
  jobGated: 'a job waits for the pause or the rate limit of its group',
  gateOpened: 'such a job becomes ready',
  noticePublished: 'the notice of a dead letter is published',
  'queue.forward': 'the leader forwards a dead letter whose notice has waited for room',
} as const satisfies Record<keyof typeof QUEUE_OPERATIONS | ModelEvent, string> &
  Record<string, string>;

type Point = keyof typeof QUEUE_COVERAGE_POINTS;

/** Returns the points that a successful request has reached, and false for those it has not. */
type Detector = (request: Request, reply: ReplyFields) => readonly (Point | false)[];

const DETECTORS: Readonly<Record<string, Detector>> = {
  'queue.publish': ({ delay = 0, at, priority = 0, once, unique, replace, ...rest }, { added }) => [
    'queue.publish',
    delay > 0 && 'publishedWithDelay',
    once !== undefined && 'publishedWithOnce',
    at !== undefined && 'publishedWithTime',
    priority > 0 && 'publishedWithPriority',
    unique !== undefined && !once && !added && (replace ? 'uniqueJobReplaced' : 'uniqueJobKept'),
    rest.key !== undefined && !once && !added && !replace && 'keyedJobKept',
    rest.maxAttempts !== undefined && 'publishedWithAttempts',
  ],
  'queue.take': ({ serial }, { jobs }) =>
    count(jobs) > 0 ? ['queue.take', serial !== undefined && 'takenWithSerial'] : [],
  'queue.ack': (_, { lost }) => [count(lost) === 0 && 'queue.ack'],
  'queue.release': ({ as, delay }, { lost }) => {
    if (count(lost) > 0) return [];
    if (as === 'retry') return [delay === undefined ? 'queue.release' : 'releasedWithDelay'];
    return [as === 'dead' ? 'releasedAsDead' : 'releasedAsUnused'];
  },
  'queue.configure': () => ['queue.configure'],
  'queue.retry': ({ ids }, { retried, superseded }) => [
    retried !== 0 && (ids ? 'retriedById' : 'queue.retry'),
    superseded !== undefined && 'retrySuperseded',
  ],
  'queue.purge': ({ state, group }, { purged }) => [
    purged !== 0 && group !== undefined && 'groupPurged',
    purged !== 0 && (state ? 'purgedByState' : 'queue.purge'),
  ],
  'queue.remove': ({ ids }, { removed }) => [
    removed !== 0 && (ids ? 'queue.remove' : 'removedByKey'),
  ],
  'queue.promote': (_, { promoted }) => [promoted !== 0 && 'queue.promote'],
  'queue.pause': () => ['queue.pause'],
  'queue.resume': () => ['queue.resume'],
  'queue.get': ({ key }, { job }) => [job !== null && (key ? 'foundByKey' : 'queue.get')],
  'queue.jobs': (_, { jobs }) => [count(jobs) > 0 && 'queue.jobs'],
  'queue.progress': (_, { lost }) => [count(lost) === 0 && 'queue.progress'],
  'queue.result': (_, { completed }) => [completed === true && 'queue.result'],
  'queue.lost': (_, { lost }) => [count(lost) > 0 && 'queue.lost'],
  'queue.trim': () => ['queue.trim'],
  'queue.delete': (_, { deleted }) => [deleted === true && 'queue.delete'],
  'queue.info': (_, { bytes }) => [bytes !== 0 && 'queue.info'],
  'queue.list': (_, { queues }) => [count(queues) > 1 && 'queue.list'],
  'queue.groups': (_, { groups }) => [count(groups) > 0 && 'queue.groups'],
  'queue.dead': (_, { jobs }) => [count(jobs) > 0 && 'queue.dead'],
  'lease.revoke': ({ unused, crashed }) => [
    unused === true && 'revokedAsUnused',
    crashed === true && 'revokedAsCrashed',
  ],
  txn: ({ then = [] }, { results }) => [
    then.some(({ op, key }) => op === 'queue.publish' && key !== undefined) && 'keyedInTxn',
    (results as readonly ReplyFields[]).some(({ removed }) => Number(removed) > 0) &&
      'removedInTxn',
    then.some(({ op }) => op === 'queue.publish') && 'publishedInTxn',
    then.some(({ op }) => op === 'queue.ack') && 'acknowledgedInTxn',
  ],
};

/** By operation and error code, the point that a rejection reaches. */
const POINT_BY_REJECTION: Readonly<Record<string, Point>> = {
  'queue.publish QUEUE_FULL': 'queueFull',
  'queue.take BAD_REQUEST': 'serialOutdated',
  'txn JOB_LOST': 'jobLostInTxn',
};

/**
 * Counts the points that a run has reached: by the replies to the raw requests, and by what the committed
 * entries of all workloads do to the model.
 */
export function countQueueCoverage(
  counts: Record<Point, number>,
  operations: readonly Operation<unknown>[],
  committed: readonly CommittedEntry<unknown>[],
): void {
  const model = new DatabaseModel();
  for (const entry of committed) model.replay(entry as CommittedEntry);
  for (const [event, times] of model.queues.state.events) counts[event] += times;
  for (const { ask, answer } of operations) {
    const request = ask as Request;
    if (answer.kind === 'unknown' || namesOtherQueue(request)) continue;
    // A write that was skipped behind another has had no effect, and its reply has no result.
    if (answer.kind === 'ok' && answer.reply['skipped']) continue;
    const points =
      answer.kind === 'ok'
        ? (DETECTORS[request.op]?.(request, answer.reply) ?? [])
        : [POINT_BY_REJECTION[`${request.op} ${answer.code}`]];
    for (const point of points) if (point) counts[point] += 1;
  }
}

export function findMissedQueuePoints(
  operations: readonly Operation<unknown>[],
  committed: readonly CommittedEntry<unknown>[],
): readonly Point[] {
  const counts = createCounters(QUEUE_COVERAGE_POINTS);
  countQueueCoverage(counts, operations, committed);
  return (Object.keys(counts) as Point[]).filter((point) => counts[point] === 0);
}

function namesOtherQueue({ queue, then }: Request): boolean {
  if (Array.isArray(then)) return then.some(namesOtherQueue);
  return queue !== undefined && !RAW_QUEUES.includes(queue);
}

function count(list: unknown): number {
  return (list as readonly unknown[]).length;
}
