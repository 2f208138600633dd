import type { Arguments, Result } from '../common/request.ts';

/** Tracks the pending transactions that may publish a job, so that `Queue.idle` can wait for them. */
export class QueueTxns {
  readonly #pending = new Set<Promise<Result>>();

  /** Returns the promise to give to the caller, so that an unhandled rejection is still reported. */
  track(txn: Arguments, request: Promise<Result>): Promise<Result> {
    if (!hasQueueStep(txn['then']) && !hasQueueStep(txn['else'])) return request;
    this.#pending.add(request);
    return request.finally(() => this.#pending.delete(request));
  }

  /** Resolves when the transactions so far have succeeded or failed. */
  async drain(): Promise<void> {
    await Promise.allSettled(this.#pending);
  }
}

/** The steps that follow an acknowledgement are already encoded, and any of them may be a publish. */
function hasQueueStep(steps: unknown): boolean {
  return (
    Array.isArray(steps) && steps.some(({ op }) => op === 'queue.publish' || op === 'queue.ack')
  );
}
