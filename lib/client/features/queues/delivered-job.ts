import type { TakenJob } from '../../../protocol/client/queue-fields.ts';
import { renameStepTimes } from '../../calls/ttl.ts';
import { checkCall, checkOptions, encodeValue } from '../../calls/validate.ts';
import { NO_OPTIONS } from '../../common/request.ts';
import { resolveDelay } from './options.ts';
import type { Outcome, Release } from './outcome.ts';
import { describeReason } from './reason.ts';
import type { Job } from './types.ts';

/** The methods of `Delivery` that a job uses. */
type JobControl = {
  readonly signal: AbortSignal;
  readonly isOpen: boolean;
  settle(release: Release | null, steps?: readonly unknown[], result?: unknown): Promise<void>;
  reportProgress(value: unknown): Promise<void>;
  conclude(outcome: Outcome): Promise<void>;
  report(reason: unknown): void;
  abort(cause: 'shutdown', reason: unknown): void;
};

/** A job as the application sees it. Its methods are bound, so that a handler can destructure it. */
export class DeliveredJob implements Job {
  readonly id: number;
  readonly value: unknown;
  readonly attempt: number;
  readonly delivery: Job['delivery'];
  readonly key: Job['key'];
  readonly group: Job['group'];
  readonly tickAt: Job['tickAt'];
  readonly maxAttempts: Job['maxAttempts'];
  readonly publishedAt: Job['publishedAt'];
  readonly #delivery: JobControl;

  /** @param maxAttempts The setting of the queue, which applies unless the job has its own. */
  constructor(taken: TakenJob, maxAttempts: number, delivery: JobControl) {
    this.id = taken.id;
    this.value = taken.value;
    this.attempt = taken.attempt;
    this.delivery = taken.delivery as number;
    this.key = taken.key;
    this.group = taken.group;
    this.tickAt = taken.tickAt;
    this.maxAttempts = taken.maxAttempts ?? maxAttempts;
    this.publishedAt = taken.publishedAt;
    this.#delivery = delivery;
  }

  static controlOf(job: Job): JobControl {
    return (job as DeliveredJob).#delivery;
  }

  get signal(): AbortSignal {
    return this.#delivery.signal;
  }

  readonly ack: Job['ack'] = (options) => {
    return options === undefined ? this.#delivery.settle(null) : this.#ackWith(options);
  };

  readonly progress: Job['progress'] = (value) => this.#delivery.reportProgress(value);

  readonly retry: Job['retry'] = async (options = {}) => {
    checkOptions('queue.release', options, ['delayMs']);
    const { delayMs } = options;
    const delay = delayMs == null ? undefined : resolveDelay('queue.release', delayMs);
    await this.#delivery.conclude({ kind: 'retried', delay });
  };

  readonly snooze: Job['snooze'] = async (delayMs) => {
    // Without a delay, an unused job would return to the front of the queue.
    const delay = Math.max(1, resolveDelay('snooze', delayMs));
    await this.#delivery.settle({ as: 'unused', delay, isSnooze: true });
  };

  readonly fail: Job['fail'] = (reason) => {
    const text = reason === undefined ? undefined : describeReason(reason);
    const delivery = this.#delivery;
    if (delivery.isOpen) delivery.report(reason ?? 'the worker failed the job');
    return delivery.settle({ as: 'dead', reason: text });
  };

  async #ackWith(options: NonNullable<Parameters<Job['ack']>[0]>): Promise<void> {
    checkOptions('queue.ack', options, ['then', 'result']);
    const { result, ...txn } = options;
    checkCall('txn', txn, NO_OPTIONS);
    const steps = (renameStepTimes(txn)['then'] ?? []) as readonly unknown[];
    // The request may be sent again, when the caller may have changed the values.
    await this.#delivery.settle(
      null,
      steps.map((step) => encodeValue('queue.ack', step)),
      result,
    );
  }
}

/** `raftmq work` returns a job whose command cannot start, and reports how the others end itself. */
export const { controlOf } = DeliveredJob;
