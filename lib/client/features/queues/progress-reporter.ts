import { findProgressProblem } from '../../../protocol/client/queue-conflicts.ts';
import { encodeValue } from '../../calls/validate.ts';
import { isTransient } from '../../common/error-policy.ts';
import { type Arguments, clientError } from '../../common/request.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';

const OP = 'queue.progress';
/** A handler that reports faster than the cluster replies costs one write in this time. */
const INTERVAL_MS = 100;

/** A value that waits to be sent, and the promise of all the calls that it stands for. */
type Report = PromiseWithResolvers<void> & { value: unknown };

/** Sends the progress of one delivery, with one request in flight. A newer value replaces one that waits. */
export class ProgressReporter {
  readonly #environment: FeatureEnvironment;
  readonly #job: Arguments;
  readonly #signal: AbortSignal;
  #onFailure: ((reason: unknown) => void) | null;
  #waiting: Report | null = null;
  /** Numbers the requests, so that the cluster ignores one that arrives after a newer one. */
  #serial = 0;
  #isBusy = false;
  #isSettling = false;

  /**
   * @param job The arguments that identify the delivery.
   * @param signal Aborts when the lease of the job ends.
   * @param onFailure Called for the first failure only.
   */
  constructor(
    environment: FeatureEnvironment,
    job: Arguments,
    signal: AbortSignal,
    onFailure: (reason: unknown) => void,
  ) {
    this.#environment = environment;
    this.#job = job;
    this.#signal = signal;
    this.#onFailure = onFailure;
  }

  /** Resolves when this value or a newer one has been stored, or has failed. */
  report(value: unknown): Promise<void> {
    this.#waiting ??= { ...Promise.withResolvers<void>(), value };
    this.#waiting.value = value;
    const { promise } = this.#waiting;
    if (!this.#isBusy) void this.#sendNext();
    return promise;
  }

  /** Sends the waiting value at once, so that it precedes the settlement, which does not wait for it. */
  flush(): void {
    this.#isSettling = true;
    void this.#send();
  }

  async #sendNext(): Promise<void> {
    this.#isBusy = true;
    await this.#send(() => {
      if (this.#waiting === null) this.#isBusy = false;
      else this.#environment.clock.after(INTERVAL_MS, () => void this.#sendNext());
    });
  }

  /** @param onSent Runs before the callers continue, so that a handler that awaits each report never waits for the interval. */
  async #send(onSent?: () => void): Promise<void> {
    const report = this.#waiting;
    this.#waiting = null;
    try {
      if (report) await this.#request(report.value);
    } catch (reason) {
      if (report && !this.#signal.aborted) this.#onError(reason, report.value);
    }
    onSent?.();
    report?.resolve();
  }

  async #request(progress: unknown): Promise<void> {
    const value = encodeValue(OP, progress);
    const problem = findProgressProblem(value);
    if (problem !== null) throw clientError(OP, 'TOO_LARGE', problem);
    this.#serial += 1;
    const args = { ...this.#job, value, serial: this.#serial };
    await this.#environment.client.request(OP, args, { signal: this.#signal });
  }

  #onError(reason: unknown, value: unknown): void {
    if (isTransient(reason) && !this.#isSettling)
      this.#waiting ??= { ...Promise.withResolvers<void>(), value };
    const onFailure = this.#onFailure;
    this.#onFailure = null;
    onFailure?.(reason);
  }
}
