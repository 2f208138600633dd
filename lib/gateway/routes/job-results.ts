import { type Arguments, type Client, RaftmqError, type Result } from '../../client/client.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { quote } from '../../protocol/quote.ts';
import { monotonicNow } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import { throwBadRequest, toHttpError } from '../errors.ts';
import { PARK_MS_MAX, WAIT_MS_MAX } from '../limits.ts';
import { type Operation, prepareOperation } from '../operation.ts';

type JobResult = { readonly id: number; readonly value?: unknown };

const TOO_LARGE =
  'the acknowledgement was too large with this result (client.valueBytes); store it elsewhere, and send a reference';

/** Serves `queue.result` and `queue.lost`. A reply without a result or a lost job means that the time has passed. */
export async function waitForResult(
  client: Client,
  call: Call,
  { parsed, args, options }: Operation<'queue.result' | 'queue.lost'>,
): Promise<Result> {
  const endMs = monotonicNow() + Math.min(parsed.wait, WAIT_MS_MAX);
  for (;;) {
    const wait = Math.max(0, Math.min(Math.ceil(endMs - monotonicNow()), PARK_MS_MAX));
    // A token that was removed during the wait must see neither the result nor the reason of a failure.
    const reply = await client
      .request(parsed.op, { ...args, wait }, options)
      .finally(() => call.throwIfInterrupted());
    const hasLost = Array.isArray(reply['lost']) && reply['lost'].length > 0;
    if (reply['completed'] || hasLost || monotonicNow() >= endMs) return reply;
  }
}

/**
 * Checks that the caller can get the result of a job that it has not published yet, so that a rejected
 * request adds none. It returns a function that waits for the job and returns the fields of the reply.
 */
export async function prepareWait(
  client: Client,
  call: Call,
  { parsed: { queue, repeat }, options }: Operation<'queue.publish'>,
  wait: unknown,
): Promise<(job: number) => Promise<object>> {
  const prepare = (job: number) =>
    prepareOperation(
      call.token,
      'queue.result',
      { queue, job, wait, timeout: options.timeoutMs },
      false,
    ) as Operation<'queue.result'>;
  // The grant does not depend on the job.
  prepare(1);
  if (repeat) throwBadRequest('a repeating job has no single result; omit wait');
  const { keepCompleted } = await client.request('queue.info', { queue }, options);
  if (!keepCompleted) {
    throwBadRequest(
      `the queue ${quote(queue)} keeps no completed jobs, so it has no results; set keepCompleted with queue.configure, or omit wait`,
    );
  }
  call.throwIfInterrupted();
  return async (job) => {
    try {
      const { completed, value } = await waitForResult(client, call, prepare(job));
      return { completed, result: value };
    } catch (thrown) {
      // An error status would claim that no job was published, and the caller would publish another.
      const error = toHttpError(thrown);
      if (error === null) throw thrown;
      const { code, message } = error.reply;
      if (code === 'JOB_FAILED' || code === 'NO_RESULT')
        return { completed: false, error: { code, message } };
      // The error's own advice is about repeating the request.
      const advice = `job ${job} was published, but the wait has ended: ${message.split(';')[0]}; continue with queue.result, and do not publish it again`;
      return { completed: false, error: { code, message: advice } };
    }
  };
}

/**
 * Sends a `queue.ack` that has results. If it is too large, the jobs with the largest results complete
 * without them, because a finished job must not run again.
 *
 * @param count How many results to drop after a rejection. It doubles, which bounds the requests.
 */
export async function acknowledgeWithResults(
  send: (args: Arguments) => Promise<Result>,
  args: Arguments,
  count = 1,
): Promise<Result> {
  try {
    return await send(args);
  } catch (error) {
    if (!(error instanceof RaftmqError)) throw error;
    if (error.code !== 'TOO_LARGE' || error.outcome !== 'rejected') throw error;
    const given = args['results'] as readonly JobResult[];
    const dropped = given
      .flatMap(({ id, value }) => (value === undefined ? [] : { id, bytes: pack(value).length }))
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, count)
      .map(({ id }) => id);
    if (dropped.length === 0) throw error;
    const results = given.map((it) =>
      dropped.includes(it.id) ? { id: it.id, error: TOO_LARGE } : it,
    );
    const reply = await acknowledgeWithResults(send, { ...args, results }, 2 * count);
    const { lost = [], unstored = [] } = reply as { lost?: number[]; unstored?: number[] };
    return {
      ...reply,
      unstored: [...new Set([...dropped, ...unstored])].filter((id) => !lost.includes(id)),
    };
  }
}
