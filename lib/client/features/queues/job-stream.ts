import { onAbort } from '../../common/abort.ts';
import { hasCode } from '../../common/error-policy.ts';
import { DONE, PullStream } from '../../common/item-stream.ts';
import { TIMER_MS_MAX } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { Consumer, type ConsumerSpec } from './consumer.ts';
import type { Delivery } from './delivery.ts';
import type { Job } from './types.ts';

/** Yields the jobs of a queue, while fewer than `concurrency` of them are unsettled. */
export class JobStream extends PullStream<Job> {
  readonly consumer: Consumer;
  protected override readonly isExclusive = true;
  readonly #environment: FeatureEnvironment;
  readonly #spec: ConsumerSpec;
  /** The jobs that have been taken but not yielded. */
  readonly #buffered = new Set<Delivery>();
  readonly #unsettled = new Set<Delivery>();
  /** Cancels the timer of each removed job that is unsettled. */
  readonly #removed = new Map<Delivery, () => void>();
  #isWakeScheduled = false;
  #hasReportedEnd = false;

  constructor(environment: FeatureEnvironment, spec: ConsumerSpec, signal?: AbortSignal) {
    super();
    this.#environment = environment;
    this.#spec = spec;
    this.consumer = new Consumer(environment, spec, {
      onDelivery: (delivery) => {
        this.#buffered.add(delivery);
        this.wake();
      },
      onStopped: (delivery) => this.#onStopped(delivery),
      onEnded: (delivery) => {
        this.#removed.get(delivery)?.();
        this.#removed.delete(delivery);
        this.#forget(delivery);
      },
    });
    const stopListening = signal && onAbort(signal, () => this.close());
    onAbort(this.consumer.signal, () => {
      stopListening?.();
      for (const delivery of [...this.#buffered]) this.#returnUnused(delivery);
      this.wake();
    });
    if (signal?.aborted) this.close();
  }

  close(): void {
    this.consumer.stop();
  }

  protected take(): IteratorResult<Job, undefined> | null {
    const { signal } = this.consumer;
    if (signal.aborted) {
      const isError = !this.#hasReportedEnd && !hasCode(signal.reason, 'CLOSED');
      this.#hasReportedEnd = true;
      if (isError) throw signal.reason;
      return DONE;
    }
    if (this.#unsettled.size >= this.#spec.concurrency) return null;
    for (const delivery of this.#buffered) {
      // Noticing that the lease has run out removes its jobs from the buffer.
      if (delivery.isAborted) continue;
      this.#buffered.delete(delivery);
      this.#unsettled.add(delivery);
      delivery.start(this.#environment.clock.now());
      return { done: false, value: delivery.job };
    }
    return null;
  }

  /** The next take does not wait for an acknowledgement to be confirmed, so both share a commit. */
  #onStopped(delivery: Delivery): void {
    if (delivery.isRemoved && delivery.isOpen) {
      this.#endIfAbandoned(delivery);
      if (!delivery.hasReadSignal) return;
    }
    this.consumer.freeSlot(delivery);
    if (this.#buffered.has(delivery)) this.#returnUnused(delivery);
    else if (delivery.isOpen) this.#forget(delivery);
  }

  /** The application may drop a job whose signal it has seen abort, which would then block its group forever. */
  #endIfAbandoned(delivery: Delivery): void {
    this.#removed.get(delivery)?.();
    const onTimer = (): void => {
      if (delivery.hasReadSignal) delivery.finish({ kind: 'returned' });
      else this.#endIfAbandoned(delivery);
    };
    const delayMs = Math.min(this.#spec.ttlMs, TIMER_MS_MAX);
    this.#removed.set(delivery, this.#environment.clock.after(delayMs, onTimer));
  }

  #returnUnused(delivery: Delivery): void {
    this.#buffered.delete(delivery);
    delivery.returnUnused();
  }

  #forget(delivery: Delivery): void {
    this.#unsettled.delete(delivery);
    if (this.#isWakeScheduled || this.#buffered.size === 0) return;
    this.#isWakeScheduled = true;
    this.#environment.clock.next(() => {
      this.#isWakeScheduled = false;
      this.wake();
    });
  }
}
