import { plural } from '../../../util/plural.ts';
import { onAbort } from '../../common/abort.ts';
import { hasCode } from '../../common/error-policy.ts';
import { clientError } from '../../common/request.ts';
import { waitAtMost } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { CLEANUP_MS, Consumer, type ConsumerSpec } from './consumer.ts';
import { resolveCloseWait } from './consumer-options.ts';
import type { Delivery } from './delivery.ts';
import type { Outcome } from './outcome.ts';
import { withoutStack } from './reason.ts';
import type { Job } from './types.ts';

export type WorkerSpec = ConsumerSpec & {
  readonly handler: (job: Job) => unknown;
  readonly timeoutMs: number | null;
};

/** A `close` without a deadline says what it is waiting for after this time. */
const SLOW_CLOSE_MS = 10_000;
/** The time for the revocation of the lease, which follows the cleanup of aborted handlers. */
const REVOKE_MS = 300;
/** `close` resolves within a second after its deadline, even if the cluster does not reply. */
export const ABORT_WAIT_MS = CLEANUP_MS + REVOKE_MS;
const RETURNED: Outcome = { kind: 'returned' };

/**
 * Runs a handler for the jobs of a queue, until it or its client is closed.
 * @example
 * const worker = client.queue('emails').work((job) => console.log(job.value));
 * worker.signal.addEventListener('abort', () => console.log(worker.signal.reason));
 * await worker.close();
 */
export class Worker {
  /** @internal */
  readonly consumer: Consumer;
  readonly #environment: FeatureEnvironment;
  readonly #spec: WorkerSpec;
  #runningCount = 0;
  #onIdle = (): void => {};
  #closed: Promise<void> | null = null;
  #isClosed = false;
  #isWatched = false;
  #onClosed = (): void => {};

  /** @internal */
  constructor(environment: FeatureEnvironment, spec: WorkerSpec) {
    this.#environment = environment;
    this.#spec = spec;
    this.consumer = new Consumer(environment, spec, {
      onDelivery: (delivery) => void this.#processJob(delivery),
    });
    const { signal, reporter } = this.consumer;
    onAbort(signal, () => {
      if (!hasCode(signal.reason, 'CLOSED'))
        reporter.onStopped(signal.reason, () => this.#isWatched);
    });
  }

  /**
   * Aborts when the worker takes no more jobs: after `close`, or after an error that retrying cannot
   * overcome, such as `UNAUTHORIZED`. The signal's `reason` gives the cause. Such an error ends the
   * process, unless the worker has `onError` or the application uses this signal.
   */
  get signal(): AbortSignal {
    this.#isWatched = true;
    return this.consumer.signal;
  }

  /**
   * Takes no more jobs, and resolves when the running ones have finished. Jobs that have not started
   * return to the queue, and lose no attempt. It is safe to call more than once. A handler must not
   * await it, because it waits for that handler.
   * @param options With `waitMs`, it aborts the jobs that are still running after that time, and resolves
   * within another second. Their handlers have 600 ms to clean up, and the jobs lose no attempt.
   * A job with `maxAttempts: 1` becomes a dead letter instead, unless its queue has `redeliver`.
   * @example
   * const worker = client.queue('emails').work((job) => console.log(job.value));
   * await worker.close({ waitMs: 10_000 });
   */
  async close(options: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    const waitMs = resolveCloseWait(options);
    this.#closed ??= this.#startClosing(waitMs === null);
    if (waitMs === null) return await this.#closed;
    const { clock } = this.#environment;
    await waitAtMost(clock, waitMs, this.#closed);
    if (this.#isClosed) return;
    const message = `the worker was closed, and the job did not finish within ${waitMs} ms`;
    const reason = withoutStack(clientError('work', 'CLOSED', message));
    await waitAtMost(clock, ABORT_WAIT_MS, this.consumer.abort(reason));
    // Other calls, such as that of `await using`, must not wait for a handler that ignores its signal.
    this.#onClosed();
  }

  #startClosing(warnsIfSlow: boolean): Promise<void> {
    const { clock } = this.#environment;
    const cancelTimer = warnsIfSlow
      ? clock.after(SLOW_CLOSE_MS, () => this.#warnOfSlowClose())
      : null;
    this.consumer.stop();
    return new Promise<void>((resolve, reject) => {
      this.#onClosed = resolve;
      this.consumer.ended.then(() => {
        if (this.#runningCount === 0) resolve();
        else this.#onIdle = resolve;
      }, reject);
    }).finally(() => {
      this.#isClosed = true;
      cancelTimer?.();
    });
  }

  #warnOfSlowClose(): void {
    const awaited = this.#runningCount > 0 ? plural(this.#runningCount, 'job') : 'the cluster';
    this.#environment.stalls.warn(
      `closing the worker of the queue ${this.#spec.queue} has been waiting for ${awaited} for ${SLOW_CLOSE_MS / 1000} s; pass waitMs to set a deadline, and do not await close() in a handler`,
    );
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #processJob(delivery: Delivery): Promise<void> {
    this.#runningCount += 1;
    delivery.start(this.#environment.clock.now());
    let outcome = RETURNED;
    try {
      const context = this.consumer.flagsWrites ? this.#environment.jobContext : undefined;
      const result = await (context
        ? context.run(() => this.#callHandler(delivery))
        : this.#callHandler(delivery));
      if (result !== undefined) outcome = { kind: 'returned', result };
    } catch (reason) {
      outcome = { kind: 'threw', reason };
      // A handler that throws at once must not start the next job from within this call.
      await undefined;
    }
    // The request comes first, so that the job's acknowledgement precedes the next take.
    delivery.finish(outcome);
    this.consumer.freeSlot(delivery);
    this.#runningCount -= 1;
    if (this.#runningCount === 0) this.#onIdle();
  }

  #callHandler(delivery: Delivery): unknown {
    const { handler, timeoutMs } = this.#spec;
    if (timeoutMs === null) return handler(delivery.job);
    return new Promise((resolve, reject) => {
      const cancelTimer = this.#environment.clock.after(timeoutMs, () => {
        const message = `job ${delivery.job.id} timed out after ${timeoutMs} ms`;
        const error = withoutStack(clientError('work', 'TIMEOUT', message));
        reject(error);
        delivery.abort('timeout', error);
      });
      const call = async (): Promise<unknown> => handler(delivery.job);
      call().then(resolve, reject).finally(cancelTimer);
    });
  }
}
