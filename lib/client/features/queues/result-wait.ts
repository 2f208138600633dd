import { QUEUE_OPERATIONS } from '../../../protocol/client/queue-operations.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { onAbort } from '../../common/abort.ts';
import { clientError, type RequestOptions } from '../../common/request.ts';
import { TIMER_MS_MAX } from '../../time/clock.ts';
import { retry } from '../../time/retry.ts';
import type { Queues } from './queues.ts';

const OP = 'queue.result';
const TIMEOUT = { type: 'uint', min: 1, max: TIMER_MS_MAX } as const;
/** A node does not learn that a caller has given up, so it holds a request only for this long. */
const WAIT_MS = 60_000;

/** Implements `Queue.result`. The node replies when the job ends, and after a failover the client asks again. */
export async function waitForResult(
  queues: Queues,
  queue: string,
  id: number,
  options: RequestOptions,
): Promise<unknown> {
  checkArgument(OP, 'id', id, QUEUE_OPERATIONS[OP].args.job);
  checkOptions(OP, options, REQUEST_OPTIONS);
  const { timeoutMs, signal } = options;
  if (timeoutMs != null) checkArgument(OP, 'timeoutMs', timeoutMs, TIMEOUT);
  const args = { queue, job: id, wait: Math.min(WAIT_MS, Number(timeoutMs ?? WAIT_MS)) };
  // A controller costs more than the request.
  if (!timeoutMs && !signal) return await request(queues, args, undefined);
  const ended = new AbortController();
  const abort = (): void =>
    ended.abort(clientError(OP, 'ABORTED', 'the call was aborted by its signal'));
  const expire = (): void => {
    const message = `job ${id} of the queue ${queue} had no result within ${timeoutMs} ms; it may still complete, so wait again, or check its state`;
    ended.abort(clientError(OP, 'TIMEOUT', message));
  };
  if (signal?.aborted) abort();
  const stopListening = signal && onAbort(signal, abort);
  const cancelTimer = timeoutMs ? queues.environment.clock.after(Number(timeoutMs), expire) : null;
  try {
    return await request(queues, args, ended.signal);
  } catch (reason) {
    throw ended.signal.aborted ? ended.signal.reason : reason;
  } finally {
    stopListening?.();
    cancelTimer?.();
  }
}

async function request(
  queues: Queues,
  args: { readonly queue: string },
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const { clock, stalls } = queues.environment;
  const stall = stalls.track('result', `waiting for a result of the queue ${args.queue}`);
  for (;;) {
    queues.checkOpen(OP);
    const reply = await retry(clock, { stall, signal }, () => queues.sendWaiting(OP, args, signal));
    if (reply['completed']) return reply['value'];
  }
}
