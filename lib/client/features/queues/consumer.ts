import type { TakenJob } from '../../../protocol/client/queue-fields.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { abortable, onAbort } from '../../common/abort.ts';
import type { RaftmqError } from '../../common/error.ts';
import { hasCode, isFatal } from '../../common/error-policy.ts';
import { clientError } from '../../common/request.ts';
import { waitAtMost } from '../../time/clock.ts';
import { retry } from '../../time/retry.ts';
import type { Stall } from '../../time/stalls.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { KeepAliveLease } from '../leases/keep-alive-lease.ts';
import { Delivery, type DeliveryListener } from './delivery.ts';
import { type ErrorHandler, ErrorReporter } from './error-reporter.ts';
import { withoutStack } from './reason.ts';
import { RemovalWatch } from './removal-watch.ts';
import { Settler } from './settler.ts';
import { Shortage } from './shortage.ts';
import { StartPacer } from './start-pacer.ts';
import { WorkerLease } from './worker-lease.ts';

export type ConsumerSpec = {
  readonly queue: string;
  readonly concurrency: number;
  /** The most jobs that wait for a slot in this process. The default is 0. */
  readonly prefetch?: number;
  readonly ttlMs: number;
  readonly onError: ErrorHandler | null;
};

export type ConsumerListener = DeliveryListener & {
  /** Receives a job, which uses a slot until it is passed to `freeSlot`. */
  onDelivery(delivery: Delivery): void;
};

/** A node cannot notice every worker that has died, such as one behind a proxy, so takes are renewed. */
const WAIT_MS = { min: 1000, max: 10_000 };
const WAITS_PER_TTL = 3;
/** The time for aborted handlers to clean up and settle their jobs, before the lease is revoked. */
export const CLEANUP_MS = 600;

type TakeResult = {
  readonly claim: number | null;
  readonly jobs: readonly TakenJob[];
  readonly maxAttempts: number;
  readonly redeliver?: boolean;
  readonly resultBytes?: number;
};

/**
 * Takes jobs for the free slots of a worker, with one take in flight. It outlasts outages, and
 * replaces a lease that was lost.
 */
export class Consumer {
  /** Resolves when the consumer has stopped, all its jobs are settled and its leases have ended. */
  readonly ended: Promise<void>;
  readonly reporter: ErrorReporter;
  readonly #environment: FeatureEnvironment;
  readonly #spec: ConsumerSpec;
  readonly #listener: ConsumerListener;
  readonly #settler: Settler;
  readonly #shortage: Shortage;
  readonly #pacer: StartPacer;
  readonly #stall: Stall;
  readonly #stopped = new AbortController();
  readonly #leases = new Set<WorkerLease>();
  readonly #occupied = new Set<Delivery>();
  /** The jobs of the last take that have no slot yet. */
  #buffer: Delivery[] = [];
  #onSlotFreed: (() => void) | null = null;
  #opening: Promise<WorkerLease> | null = null;
  /** Resolves when the last suspension has ended. */
  #resumed: Promise<void> | null = null;
  #isAborted = false;

  constructor(environment: FeatureEnvironment, spec: ConsumerSpec, listener: ConsumerListener) {
    this.#environment = environment;
    this.#spec = spec;
    this.#listener = listener;
    this.reporter = new ErrorReporter(environment, spec.queue, spec.onError);
    this.#shortage = new Shortage(environment, spec.queue, {
      concurrency: spec.concurrency,
      signal: this.signal,
      onLimitChange: () => {
        if (this.#shortage.isPauseDue) this.#returnBuffered();
        this.#wake();
      },
    });
    this.#settler = new Settler(environment, spec.queue, this.reporter, this.#shortage);
    this.#pacer = new StartPacer(environment, {
      canStart: () => this.#buffer.length > 0 && this.#freeSlots > 0,
      startNext: () => this.#startNext(),
    });
    this.#stall = this.reporter.track('work', `the worker of the queue ${spec.queue}`);
    this.ended = this.#run();
  }

  /** Aborts when the consumer takes no more jobs. Its reason has the code `CLOSED` unless it failed. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /** Whether a job has started, and can still finish: its handler or its settlement has not ended. */
  get isBusy(): boolean {
    if (this.#isAborted) return false;
    const isActive = ({ jobs }: WorkerLease): boolean => jobs.values().some((job) => job.isActive);
    return this.#occupied.size > 0 || this.#leases.values().some(isActive);
  }

  get flagsWrites(): boolean {
    return this.#shortage.flagsWrites;
  }

  get #freeSlots(): number {
    return Math.min(this.#spec.concurrency - this.#occupied.size, this.#shortage.freeSlots);
  }

  freeSlot(delivery: Delivery): void {
    if (!this.#occupied.delete(delivery)) return;
    this.#shortage.onJobEnded(delivery);
    // Fast jobs follow each other before the settler sends its batch, so they share one request.
    if (this.#buffer.length > 0 && this.#pacer.hasTime) this.#startNext();
    if (this.#freeSlots > 0) this.#wake();
  }

  /** Takes no more jobs. Those that are running can still be settled. */
  stop(reason: unknown = clientError('queue.take', 'CLOSED', 'the worker was closed')): void {
    this.#returnBuffered();
    this.#stopped.abort(reason);
    for (const lease of this.#leases) lease.retire();
    this.#wake();
  }

  /** Stops, and aborts the running jobs. Those that give up return when the last one has ended. */
  interrupt(reason: unknown): void {
    this.stop(reason);
    const held = [...this.#leases].flatMap(({ jobs }) => [...jobs]);
    // A handler that has settled its job still has a slot.
    for (const delivery of new Set([...held, ...this.#occupied]))
      delivery.abort('shutdown', reason);
  }

  /** Like `interrupt`, but waits only briefly for the jobs. It resolves when the leases have ended. */
  async abort(
    reason: unknown = withoutStack(clientError('queue.take', 'CLOSED', 'the client was closed')),
  ): Promise<void> {
    this.#isAborted = true;
    this.interrupt(reason);
    await waitAtMost(this.#environment.clock, CLEANUP_MS, this.ended);
    for (const lease of this.#leases) lease.revoke();
    await this.ended;
  }

  /** Gives up the lease until `resumed` unless it holds a job, so that a test's skip cannot expire it. */
  async suspendIfIdle(resumed: Promise<void>): Promise<void> {
    this.#resumed = resumed;
    await Promise.allSettled([this.#opening]);
    const idle = [...this.#leases].filter(({ jobs }) => jobs.size === 0);
    for (const lease of idle) lease.revoke();
    await Promise.all(idle.map(({ ended }) => ended));
  }

  async #run(): Promise<void> {
    const options = { stall: this.#stall, signal: this.signal, retries: canPass };
    try {
      await retry(this.#environment.clock, options, async (onProgress) => {
        for (;;) await this.#useLease(onProgress);
      });
    } catch (reason) {
      this.stop(reason);
    }
    await Promise.all([...this.#leases].map(({ ended }) => ended));
  }

  /** Takes jobs with one lease. It resolves only if a suspension has revoked that lease. */
  async #useLease(onTaken: () => void): Promise<void> {
    if (this.#resumed) await abortable(this.#resumed, this.signal);
    this.#opening = this.#openLease();
    const lease = await this.#opening;
    try {
      await this.#takeWhileHeld(lease, onTaken);
    } catch (reason) {
      if (this.signal.aborted || !hasCode(lease.signal.reason, 'CLOSED')) throw reason;
    } finally {
      lease.retire();
    }
  }

  async #openLease(): Promise<WorkerLease> {
    const { client, clock } = this.#environment;
    const options = { signal: this.signal };
    const kept = await KeepAliveLease.open(client, this.#spec.ttlMs, options, clock);
    const lease = new WorkerLease(this.#environment, kept, this.#spec.ttlMs);
    onAbort(lease.signal, () => {
      const { reason } = kept.signal;
      this.#returnBuffered();
      if (hasCode(reason, 'LEASE_EXPIRED')) this.reporter.onLeaseLost(reason);
    });
    this.#leases.add(lease);
    void lease.ended.then(() => this.#leases.delete(lease));
    return lease;
  }

  /** Takes jobs, and rejects when the consumer stops or the lease is lost. */
  async #takeWhileHeld(lease: WorkerLease, onTaken: () => void): Promise<void> {
    const retries = (reason: unknown): boolean => {
      if (hasCode(reason, 'LEASE_EXPIRED')) lease.abandon(reason);
      return canPass(reason) && !lease.signal.aborted;
    };
    const options = { stall: this.#stall, signal: this.signal, retries };
    const watch = new RemovalWatch(this.#environment, this.#spec.queue, lease);
    await retry(this.#environment.clock, options, async (onProgress) => {
      for (;;) {
        await this.#waitForSlot();
        this.signal.throwIfAborted();
        if (lease.signal.aborted) throw leaseLost(lease.signal.reason);
        if (this.#shortage.isPauseDue) await this.#shortage.pause();
        else if (this.#buffer.length > 0) await this.#pacer.yield();
        else await this.#take(lease, watch);
        await this.#pacer.run();
        onProgress();
        onTaken();
      }
    });
  }

  /** The deferral lets the jobs that finish together be settled first, and share the next take. */
  async #waitForSlot(): Promise<void> {
    while (this.#freeSlots <= 0 && !this.signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#onSlotFreed = resolve;
      });
    }
    await new Promise<void>((resolve) => this.#environment.clock.next(resolve));
  }

  #wake(): void {
    this.#onSlotFreed?.();
    this.#onSlotFreed = null;
  }

  async #take(lease: WorkerLease, watch: RemovalWatch): Promise<void> {
    const { queue, ttlMs } = this.#spec;
    const limit = Math.min(this.#freeSlots, JOBS_PER_OPERATION_MAX);
    // The wait ends when the lease is renewed, so the idle workers of a client wake up together.
    const dueMs = Math.min(Math.floor(ttlMs / WAITS_PER_TTL), Math.ceil(lease.untilRenewalMs));
    const wait = Math.min(Math.max(dueMs, WAIT_MS.min), WAIT_MS.max);
    const prefetch = Number.isFinite(this.#shortage.jobsMax) ? 0 : this.#spec.prefetch;
    const consumer = { worker: this.#environment.processName, prefetch: prefetch || undefined };
    const args = { queue, lease: lease.id, limit, wait, serial: lease.serial, ...consumer };
    lease.isTaking = true;
    const options = { signal: lease.signal };
    const result = await this.#environment.client.request('queue.take', args, options);
    lease.isTaking = false;
    const { claim: id, jobs, maxAttempts, redeliver = false, resultBytes } = result as TakeResult;
    if (id === null || lease.signal.aborted) return;
    lease.serial += 1;
    const claim = { id, lease, maxAttempts, redeliver, resultBytes };
    // All jobs are held before the first one runs, because its handler may close the worker.
    this.#buffer = jobs.map((job) => new Delivery(job, claim, this.#settler, this.#listener));
    watch.onTaken(id);
    if (this.signal.aborted || this.#shortage.isPauseDue) this.#returnBuffered();
  }

  #startNext(): void {
    const delivery = this.#buffer.shift() as Delivery;
    if (delivery.isAborted) return delivery.returnUnused();
    this.#occupied.add(delivery);
    this.#shortage.onJobStarted(delivery);
    this.#listener.onDelivery(delivery);
  }

  #returnBuffered(): void {
    for (const delivery of this.#buffer.splice(0)) delivery.returnUnused();
  }
}

/** An outage, a full disk and a limit on leases can all pass. */
function canPass(reason: unknown): boolean {
  return !isFatal(reason);
}

/** A lease may have been given up for an error that would be fatal in a take, which has not failed. */
function leaseLost(cause: unknown): RaftmqError {
  if (hasCode(cause, 'LEASE_EXPIRED')) return cause as RaftmqError;
  return clientError('queue.take', 'LEASE_EXPIRED', `the lease was given up: ${cause}`);
}
