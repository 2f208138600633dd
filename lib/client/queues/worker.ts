import { plural } from '../../util/plural.ts';
import { onAbort } from '../abort.ts';
import { waitAtMost } from '../clock.ts';
import { hasCode } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import { clientError } from '../request.ts';
import { Consumer, type ConsumerSpec } from './consumer.ts';
import { resolveCloseWait } from './consumer-options.ts';
import type { Delivery } from './delivery.ts';
import { describeReason, withoutStack } from './reason.ts';
import type { Release } from './settler.ts';
import { findSpaceError } from './shortage.ts';
import type { Job } from './types.ts';

export type WorkerSpec = ConsumerSpec & {
  readonly handler: (job: Job) => unknown;
  readonly timeoutMs: number | null;
};

/** A `close` without a deadline says what it is waiting for after this time. */
const SLOW_CLOSE_MS = 10_000;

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
  readonly #environment: RecipeEnvironment;
  readonly #spec: WorkerSpec;
  readonly #running = new Set<Promise<void>>();
  #hasReportedUnsupported = false;
  #closed: Promise<void> | null = null;
  #isClosed = false;
  #onClosed = (): void => {};

  /** @internal */
  constructor(environment: RecipeEnvironment, spec: WorkerSpec) {
    this.#environment = environment;
    this.#spec = spec;
    this.consumer = new Consumer(environment, spec, {
      onDelivery: (delivery) => {
        const running = this.#processJob(delivery).then(() => void this.#running.delete(running));
        this.#running.add(running);
      },
      onStopped: () => {},
      onEnded: () => {},
      onUnsupported: (error) => this.#onUnsupported(error),
    });
    onAbort(this.signal, () => {
      const { reason } = this.signal;
      if (!hasCode(reason, 'CLOSED')) this.consumer.reporter.onStopped(reason);
    });
  }

  /**
   * Aborts when the worker takes no more jobs: after `close`, or after an error that retrying cannot
   * overcome, such as `UNAUTHORIZED`. The signal's `reason` gives the cause.
   */
  get signal(): AbortSignal {
    return this.consumer.signal;
  }

  /**
   * Takes no more jobs, and resolves when the running ones have finished. Jobs that have not started
   * return to the queue, and lose no attempt. It is safe to call more than once. A handler must not
   * await it, because it waits for that handler.
   * @param options With `waitMs`, it aborts the jobs that are still running after that time, and resolves
   * within another second.
   * @example
   * const worker = client.queue('emails').work((job) => console.log(job.value));
   * await worker.close({ waitMs: 10_000 });
   */
  async close(options: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    const waitMs = resolveCloseWait(options);
    this.#closed ??= this.#startClosing(waitMs === null);
    if (waitMs === null) return await this.#closed;
    await waitAtMost(this.#environment.clock, waitMs, this.#closed);
    if (this.#isClosed) return;
    const message = `the worker was closed, and the job did not finish within ${waitMs} ms`;
    await this.consumer.abortNow(withoutStack(clientError('work', 'CLOSED', message)));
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
      this.consumer.ended.then(() => Promise.all(this.#running)).then(() => resolve(), reject);
    }).finally(() => {
      this.#isClosed = true;
      cancelTimer?.();
    });
  }

  #warnOfSlowClose(): void {
    const awaited = this.#running.size > 0 ? plural(this.#running.size, 'job') : 'the cluster';
    this.#environment.stalls.warn(
      `closing the worker of the queue ${this.#spec.queue} has been waiting for ${awaited} for ${SLOW_CLOSE_MS / 1000} s; pass waitMs to set a deadline, and do not await close() in a handler`,
    );
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** During a rolling upgrade, an application starts its workers before the cluster has queues. */
  #onUnsupported({ message }: Error): void {
    if (this.#hasReportedUnsupported) return;
    this.#hasReportedUnsupported = true;
    const warning = `the worker of the queue ${this.#spec.queue} is waiting for an upgrade: ${message}`;
    this.#environment.stalls.warn(warning);
  }

  async #processJob(delivery: Delivery): Promise<void> {
    let release: Release | null = null;
    try {
      await this.#callHandler(delivery);
      // The cluster may still accept an acknowledgement, which would lose an unfinished job.
      if (delivery.isInterrupted && delivery.settlement === null) throw delivery.signal.reason;
      // A plain acknowledgement would drop the steps of one whose error the handler has caught.
      if (delivery.failedSettlement) throw delivery.failedSettlement.reason;
    } catch (reason) {
      delivery.spaceError ??= findSpaceError(reason);
      delivery.report(reason);
      release = { as: 'retry', reason: describeReason(reason) };
    }
    const { settlement } = delivery;
    // The request comes first, so that the job's acknowledgement precedes the next take.
    const settled = settlement ? this.#finish(delivery, settlement) : delivery.settle(release);
    this.consumer.freeSlot(delivery);
    // A job that cannot be settled was removed, or is delivered again because its lease has ended.
    await settled.catch((reason: unknown) => delivery.report(reason));
  }

  /** Retries a job if the handler's own `ack` fails after the handler has returned. */
  async #finish(delivery: Delivery, settlement: Promise<void>): Promise<void> {
    try {
      await settlement;
    } catch (reason) {
      delivery.report(reason);
      await delivery.settle({ as: 'retry', reason: describeReason(reason) });
    }
  }

  #callHandler(delivery: Delivery): unknown {
    const { handler, timeoutMs } = this.#spec;
    if (timeoutMs === null) return handler(delivery.job);
    return new Promise((resolve, reject) => {
      const cancelTimer = this.#environment.clock.after(timeoutMs, () => {
        const message = `job ${delivery.job.id} timed out after ${timeoutMs} ms`;
        const error = withoutStack(clientError('work', 'TIMEOUT', message));
        reject(error);
        delivery.abort(error);
      });
      const call = async (): Promise<unknown> => handler(delivery.job);
      call().then(resolve, reject).finally(cancelTimer);
    });
  }
}
