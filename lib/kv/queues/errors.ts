/** The errors that applying a queue operation can produce. They are frozen (stored-errors.ts). */
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';

export function queueFull(queue: string, bytes: number, added: number, max: number): ErrorReply {
  const message = `the queue ${JSON.stringify(queue)} holds ${bytes} bytes, so ${added} more would exceed its limit of ${max}; wait for its workers, retry or purge its dead letters, or raise maxBytes`;
  return errorReply('QUEUE_FULL', message);
}

export function tooManyQueues(queue: string, max: number): ErrorReply {
  const message = `cannot create the queue ${JSON.stringify(queue)}: the limit of ${max} queues is reached; delete unused queues`;
  return errorReply('TOO_LARGE', message);
}

export function queueShareUsed(queue: string, count: number, max: number): ErrorReply {
  const message = `cannot create the queue ${JSON.stringify(queue)}: this token has created ${count}, which is its share of the limit of ${max} queues; delete unused queues`;
  return errorReply('TOO_LARGE', message);
}

export function wallClockUnknown(): ErrorReply {
  const message = 'the cluster has not recorded its wall clock yet, so it cannot convert at; retry';
  return errorReply('NOT_READY', message);
}

export function jobLost(queue: string, id: number): ErrorReply {
  const message = `this claim no longer holds job ${id} of the queue ${JSON.stringify(queue)}, so the transaction had no effect: the job was already settled, its lease ended, or the queue was deleted`;
  return errorReply('JOB_LOST', message);
}

export function tooManyJobs(max: number): ErrorReply {
  const message = `one txn can publish and acknowledge at most ${max} jobs, so this one had no effect; split it into smaller ones`;
  return errorReply('TOO_LARGE', message);
}

export function tooManyRemovals(max: number): ErrorReply {
  const message = `one txn can remove at most ${max} jobs, so this one had no effect; split it into smaller ones`;
  return errorReply('TOO_LARGE', message);
}

export function outdatedSerial(serial: number, latest: number): ErrorReply {
  const message = `this lease has already taken jobs with serial ${latest}, so the take with serial ${serial} had no effect; use a higher serial`;
  return errorReply('BAD_REQUEST', message);
}

/** This and the next text are stored as the `resultError` of a completed job. */
export const RESULT_NOT_REQUESTED = 'the job was delivered before keepCompleted was set';

export function resultExceedsQueue(bytes: number): string {
  return `the result of ${bytes} bytes did not fit in the queue; raise maxBytes`;
}
