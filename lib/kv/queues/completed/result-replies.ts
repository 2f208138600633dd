/** The replies to `queue.result`. A session never stores them, so their wording may change. */
import { type ErrorReply, errorReply } from '../../../protocol/client/request.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import type { ResultReply } from '../../../storage/queue-hooks.ts';
import type { CompletedJob } from './completed-rows.ts';

export function jobCompleted(
  queue: string,
  { job, result, resultError }: CompletedJob,
): ResultReply {
  if (resultError) return resultNotStored(queue, job.id, Buffer.from(resultError).toString());
  if (result === null) return { ok: true, completed: true };
  // The copy outlives the log entry or the row.
  return { ok: true, completed: true, value: new Raw(Buffer.from(result)) };
}

export function resultNotStored(queue: string, id: number, cause: string): ErrorReply {
  return errorReply(
    'NO_RESULT',
    `${nameJob(queue, id)} has completed, but its result was not stored: ${cause}`,
  );
}

export function jobFailed(queue: string, id: number, reason: string): ErrorReply {
  return errorReply('JOB_FAILED', `${nameJob(queue, id)} has failed: ${reason}`);
}

export function jobGone(queue: string, id: number): ErrorReply {
  const message = `${nameJob(queue, id)} does not exist: it was removed, or it has ended and its record is gone; check the ID, or raise keepCompleted and maxBytes to keep records for longer`;
  return errorReply('NO_RESULT', message);
}

export function jobRepeats(queue: string, id: number): ErrorReply {
  const message = `${nameJob(queue, id)} repeats, so it has no final result; list the completed jobs to see the result of each run`;
  return errorReply('BAD_REQUEST', message);
}

export function keepsNoResults(queue: string): ErrorReply {
  const message = `the queue ${JSON.stringify(queue)} keeps no completed jobs, so it has no results; configure keepCompleted before publishing`;
  return errorReply('BAD_REQUEST', message);
}

function nameJob(queue: string, id: number): string {
  return `job ${id} of the queue ${JSON.stringify(queue)}`;
}
