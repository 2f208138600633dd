import { onAbort } from '../abort.ts';
import { hasCode } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import { clientError } from '../request.ts';
import { Consumer, type ConsumerSpec } from './consumer.ts';
import type { Delivery } from './delivery.ts';
import { describeReason } from './reason.ts';
import type { Release } from './settler.ts';
import { findSpaceError } from './shortage.ts';
import type { Job } from './types.ts';

export type WorkerSpec = ConsumerSpec & {
  readonly handler: (job: Job) => unknown;
  readonly timeoutMs: number | null;
};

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

  /** @internal */
  constructor(environment: RecipeEnvironment, spec: WorkerSpec) {
    this.#environment = environment;
    this.#spec = spec;
    this.consumer = new Consumer(environment, spec, {
      onDelivery: (delivery) => {
        const running = this.#run(delivery).then(() => void this.#running.delete(running));
        this.#running.add(running);
      },
      onStopped: () => {},
      onEnded: () => {},
      onUnsupported: (error) => this.#onUnsupported(error),
    });
    onAbort(this.signal, () => {
      const { reason } = this.signal;
      if (hasCode(reason, 'CLOSED')) return;
      const message = `the worker of the queue ${spec.queue} has stopped: ${describeReason(reason)}`;
      environment.stalls.warn(message);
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
   * return to the queue, and lose no attempt. It is safe to call more than once.
   */
  async close(): Promise<void> {
    this.consumer.stop();
    await this.consumer.ended;
    await Promise.all(this.#running);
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

  async #run(delivery: Delivery): Promise<void> {
    let release: Release | null = null;
    try {
      await this.#callHandler(delivery);
      // The cluster may still accept an acknowledgement, which would lose an unfinished job.
      if (delivery.isInterrupted) throw delivery.signal.reason;
    } catch (reason) {
      delivery.spaceError ??= findSpaceError(reason);
      release = { as: 'retry', reason: describeReason(reason) };
    }
    const { settlement } = delivery;
    // The request comes first, so that the job's acknowledgement precedes the next take.
    const settled = settlement ? this.#finish(delivery, settlement) : delivery.settle(release);
    this.consumer.freeSlot(delivery);
    // A job that cannot be settled is delivered again, because its lease has ended.
    await settled.catch(() => {});
  }

  /** Retries a job if the handler's own `ack` fails after the handler has returned. */
  async #finish(delivery: Delivery, settlement: Promise<void>): Promise<void> {
    try {
      await settlement;
    } catch (reason) {
      await delivery.settle({ as: 'retry', reason: describeReason(reason) });
    }
  }

  #callHandler(delivery: Delivery): unknown {
    const { handler, timeoutMs } = this.#spec;
    if (timeoutMs === null) return handler(delivery.job);
    return new Promise((resolve, reject) => {
      const cancelTimer = this.#environment.clock.after(timeoutMs, () => {
        const message = `job ${delivery.job.id} timed out after ${timeoutMs} ms`;
        const error = clientError('work', 'TIMEOUT', message);
        reject(error);
        delivery.abort(error);
      });
      const call = async (): Promise<unknown> => handler(delivery.job);
      call().then(resolve, reject).finally(cancelTimer);
    });
  }
}
