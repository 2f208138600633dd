import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { BenchRequest, OnComplete, Target } from './target.ts';
import type { OperationSource } from './workload.ts';

/** Errors can return instantly, so a slot backs off after one instead of spinning. */
const FAILURE_BACKOFF_MS = 10;
const MICROS_PER_MS = 1000;
const MAX_LATENCY_MICROS = 60_000_000;
const IDLE = -1;

/**
 * A closed-loop load generator: each slot sends a request, waits for the reply, and sends the next.
 * Slots whose replies arrive in the same event loop iteration send their next requests as one
 * batch. A request never waits for a batch to fill.
 */
export class ClosedLoop {
  /** Latencies in µs of the requests that succeeded while `isMeasuring` was set. */
  readonly latencies: RecordableHistogram = createHistogram({ highest: MAX_LATENCY_MICROS });
  /** Failure counts by error code for the whole run, including the warm-up. */
  readonly failures = new Map<string, number>();
  readonly #drained = Promise.withResolvers<void>();
  /** Resolves when the operation source is exhausted and no request is in flight. */
  readonly drained: Promise<void> = this.#drained.promise;
  isMeasuring = false;
  readonly #nextOperation: OperationSource;
  #target: Target | null = null;
  /** The ID of each slot's in-flight request, or IDLE. An ID modulo the slot count is its slot. */
  readonly #ids: Float64Array;
  readonly #sentAt: Float64Array;
  /** The number of batches sent, which makes the request IDs of a slot unique. */
  #generation = 0;
  readonly #readySlots: number[] = [];
  #inFlight = 0;

  constructor(concurrency: number, nextOperation: OperationSource) {
    this.#nextOperation = nextOperation;
    this.#ids = new Float64Array(concurrency).fill(IDLE);
    this.#sentAt = new Float64Array(concurrency);
  }

  /** Starts sending. The target must have been opened with `onComplete` of this loop. */
  start(target: Target): void {
    this.#target = target;
    this.#send(Array.from(this.#ids.keys()));
  }

  readonly onComplete: OnComplete = (id, failure) => {
    const slot = id % this.#ids.length;
    if (this.#ids[slot] !== id) return this.#countFailure('UNASKED');
    this.#ids[slot] = IDLE;
    this.#inFlight--;
    if (failure !== null) {
      this.#countFailure(failure);
      setTimeout(() => this.#send([slot]), FAILURE_BACKOFF_MS);
      return;
    }
    if (this.isMeasuring) {
      const micros = (performance.now() - (this.#sentAt[slot] as number)) * MICROS_PER_MS;
      this.latencies.record(Math.min(MAX_LATENCY_MICROS, Math.max(1, Math.round(micros))));
    }
    if (this.#readySlots.push(slot) === 1) {
      setImmediate(() => this.#send(this.#readySlots.splice(0)));
    }
  };

  /** Counts every request that is still in flight as failed. */
  failInFlight(): void {
    for (let i = 0; i < this.#inFlight; i++) this.#countFailure('NO_REPLY');
  }

  #send(slots: readonly number[]): void {
    const requests: BenchRequest[] = [];
    const now = performance.now();
    this.#generation++;
    for (const slot of slots) {
      const operation = this.#nextOperation();
      if (operation === null) break;
      const id = this.#generation * this.#ids.length + slot;
      this.#ids[slot] = id;
      this.#sentAt[slot] = now;
      requests.push({ id, op: operation.op, key: operation.key });
    }
    this.#inFlight += requests.length;
    if (requests.length > 0) this.#target?.send(requests);
    else if (this.#inFlight === 0) this.#drained.resolve();
  }

  #countFailure(code: string): void {
    this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
  }
}
