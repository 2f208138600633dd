import { QUEUE_OPERATIONS } from '../../../protocol/client/queue-operations.ts';
import { checkArgument } from '../../calls/validate.ts';
import { abortable } from '../../common/abort.ts';
import { NO_OPTIONS, type RequestOptions } from '../../common/request.ts';
import { retry } from '../../time/retry.ts';
import { runWait } from '../leases/wait-options.ts';
import type { Queues } from './queues.ts';

const OP = 'queue.result';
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
  const { clock, stalls, closure } = queues.environment;
  const stall = stalls.track('result', `waiting for a result of the queue ${queue}`);
  const request = async (signal: AbortSignal | undefined): Promise<unknown> => {
    const args = { queue, job: id, wait: Math.min(WAIT_MS, Number(options.timeoutMs ?? WAIT_MS)) };
    // A read that a node may park does not count against `pendingMax`, so it cannot block other calls.
    const send = () => queues.calls.sendChained(OP, args, { signal, isUnlimited: true });
    for (;;) {
      queues.checkOpen(OP);
      const reply = await retry(clock, { stall, signal }, send);
      if (reply['completed']) return reply['value'];
    }
  };
  // The controller of `runWait` costs more than the request, so a call without options has none.
  if (options === NO_OPTIONS) {
    return await request(closure?.finished.signal).catch((reason: unknown) => {
      if (closure?.finished.signal.aborted) queues.checkOpen(OP);
      throw reason;
    });
  }
  const describeTimeout = (): string =>
    `job ${id} of the queue ${queue} had no result within ${options.timeoutMs} ms; it may still complete, so wait again, or check its state`;
  return await runWait(queues.environment, { op: OP, describeTimeout }, options, (signal) =>
    abortable(request(signal), signal),
  );
}
