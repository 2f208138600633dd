import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { FEATURES } from '../../raft/membership/cluster-version.ts';
import { onAbort } from '../abort.ts';
import { waitAtMost } from '../clock.ts';
import type { RaftmqError } from '../error.ts';
import { hasCode, isFatal } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import { KeepAliveLease } from '../recipes/keep-alive-lease.ts';
import { clientError } from '../request.ts';
import { retry } from '../retry.ts';
import type { Stall } from '../stalls.ts';
import { Delivery, type DeliveryListener, type TakenJob } from './delivery.ts';
import { type ErrorHandler, ErrorReporter } from './error-reporter.ts';
import { Settler } from './settler.ts';
import { StartPacer } from './start-pacer.ts';
import { WorkerLease } from './worker-lease.ts';

export type ConsumerSpec = {
  readonly queue: string;
  readonly concurrency: number;
  readonly ttlMs: number;
  readonly onError: ErrorHandler | null;
};

export type ConsumerListener = DeliveryListener & {
  /** Receives a job, which uses a slot until it is passed to `freeSlot`. */
  onDelivery(delivery: Delivery): void;
  /** If present, the consumer outlasts a cluster version without queues, and reports each failure. */
  onUnsupported?(error: RaftmqError): void;
};

/** A node cannot notice every worker that has died, such as one behind a proxy, so takes are renewed. */
const WAIT_MS = { min: 1000, max: 10_000 };
const WAITS_PER_TTL = 3;
/** After its deadline, a worker that is closing waits this long for each of its two last requests. */
const ABORT_WAIT_MS = 400;
const TAKE_VERSION = FEATURES.queues;

type TakeResult = { readonly claim: number | null; readonly jobs: readonly TakenJob[] };

/**
 * Takes jobs for the free slots of a worker, with one take in flight. It outlasts outages, and
 * replaces a lease that was lost.
 */
export class Consumer {
  /** Resolves when the consumer has stopped, all its jobs are settled and its leases have ended. */
  readonly ended: Promise<void>;
  readonly reporter: ErrorReporter;
  readonly #environment: RecipeEnvironment;
  readonly #spec: ConsumerSpec;
  readonly #listener: ConsumerListener;
  readonly #settler: Settler;
  readonly #pacer: StartPacer;
  readonly #stall: Stall;
  readonly #stopped = new AbortController();
  readonly #leases = new Set<WorkerLease>();
  readonly #occupied = new Set<Delivery>();
  #onSlotFreed: (() => void) | null = null;

  constructor(environment: RecipeEnvironment, spec: ConsumerSpec, listener: ConsumerListener) {
    this.#environment = environment;
    this.#spec = spec;
    this.#listener = listener;
    this.reporter = new ErrorReporter(environment, spec.queue, spec.onError);
    this.#settler = new Settler(environment, spec.queue, this.reporter);
    this.#pacer = new StartPacer(environment.clock);
    this.#stall = this.reporter.track('work', `the worker of the queue ${spec.queue}`);
    this.ended = this.#run();
  }

  /** Aborts when the consumer takes no more jobs. Its reason has the code `CLOSED` unless it failed. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  freeSlot(delivery: Delivery): void {
    if (this.#occupied.delete(delivery)) this.#wake();
  }

  /** Takes no more jobs. Those that are running can still be settled. */
  stop(reason: unknown = clientError('queue.take', 'CLOSED', 'the worker was closed')): void {
    this.#stopped.abort(reason);
    for (const lease of this.#leases) lease.retire();
    this.#wake();
  }

  /** Stops without waiting for running jobs, which are aborted and return to the queue. */
  async abort(): Promise<void> {
    this.stop(clientError('queue.take', 'CLOSED', 'the client was closed'));
    for (const lease of this.#leases) lease.returnJobsLackingSpace();
    await this.#settler.drain();
    for (const lease of this.#leases) lease.revoke();
    await this.ended;
  }

  /** Like `abort`, but aborts the jobs first, and resolves soon even if the cluster does not reply. */
  async abortNow(reason: unknown): Promise<void> {
    const { clock } = this.#environment;
    for (const lease of this.#leases) lease.returnJobsLackingSpace();
    for (const delivery of [...this.#occupied]) delivery.abort(reason);
    await waitAtMost(clock, ABORT_WAIT_MS, this.#settler.drain());
    for (const lease of this.#leases) lease.revoke();
    await waitAtMost(clock, ABORT_WAIT_MS, this.ended);
  }

  /** Returns a job that has not started. If that fails, the job returns when its lease ends. */
  returnUnused(delivery: Delivery): void {
    delivery.settle({ as: 'unused' }).catch(() => {});
  }

  async #run(): Promise<void> {
    const options = { stall: this.#stall, signal: this.signal, retries: canPass };
    try {
      await retry(this.#environment.clock, options, async (onProgress) => {
        const lease = await this.#openLease();
        await this.#takeWhileHeld(lease, onProgress).finally(() => lease.retire());
      });
    } catch (reason) {
      this.stop(reason);
    }
    await Promise.all([...this.#leases].map(({ ended }) => ended));
  }

  async #openLease(): Promise<WorkerLease> {
    const { client, clock } = this.#environment;
    const options = { signal: this.signal };
    const kept = await KeepAliveLease.open(client, this.#spec.ttlMs, options, clock);
    const lease = new WorkerLease(this.#environment, kept, this.#spec.ttlMs);
    onAbort(lease.signal, () => {
      const { reason } = kept.signal;
      if (hasCode(reason, 'LEASE_EXPIRED')) this.reporter.onLeaseLost(reason);
    });
    this.#leases.add(lease);
    void lease.ended.then(() => this.#leases.delete(lease));
    return lease;
  }

  /** Takes jobs, and rejects when the consumer stops or the lease is lost. */
  async #takeWhileHeld(lease: WorkerLease, onTaken: () => void): Promise<void> {
    const { client, clock } = this.#environment;
    let versionAtTake = 0;
    const retries = (reason: unknown): boolean => {
      if (hasCode(reason, 'LEASE_EXPIRED')) lease.abandon(reason);
      if (lease.signal.aborted && canPass(reason)) return false;
      const { onUnsupported } = this.#listener;
      if (!isUnsupported(reason, versionAtTake) || !onUnsupported)
        return canPass(reason) || isFromLaggingNode(reason, versionAtTake);
      onUnsupported(reason);
      return true;
    };
    const options = { stall: this.#stall, signal: this.signal, retries };
    await retry(clock, options, async (onProgress) => {
      for (;;) {
        await this.#waitForSlot();
        this.signal.throwIfAborted();
        if (lease.signal.aborted) throw leaseLost(lease.signal.reason);
        versionAtTake = client.clusterVersion ?? 0;
        await this.#take(lease);
        onProgress();
        onTaken();
      }
    });
  }

  /** The deferral lets the jobs that finish together be settled first, and share the next take. */
  async #waitForSlot(): Promise<void> {
    while (this.#occupied.size >= this.#spec.concurrency && !this.signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#onSlotFreed = resolve;
      });
    }
    await new Promise<void>((resolve) => this.#environment.clock.next(resolve));
    const { shortage } = this.#settler;
    if (shortage.isPauseDue) await shortage.pause(this.signal);
  }

  #wake(): void {
    this.#onSlotFreed?.();
    this.#onSlotFreed = null;
  }

  async #take(lease: WorkerLease): Promise<void> {
    const { queue, concurrency, ttlMs } = this.#spec;
    const limit = Math.min(concurrency - this.#occupied.size, JOBS_PER_OPERATION_MAX);
    const wait = Math.min(Math.max(Math.floor(ttlMs / WAITS_PER_TTL), WAIT_MS.min), WAIT_MS.max);
    const args = { queue, lease: lease.id, limit, wait, serial: lease.serial };
    const options = { signal: lease.signal };
    const result = await this.#environment.client.request('queue.take', args, options);
    const { claim: id, jobs } = result as TakeResult;
    if (id === null || lease.signal.aborted) return;
    lease.serial += 1;
    const claim = { id, lease };
    // All jobs are held before the first one runs, because its handler may close the worker.
    const deliveries = jobs.map((job) => new Delivery(job, claim, this.#settler, this.#listener));
    if (deliveries.length > 0) await this.#pacer.run(deliveries, this.#start);
  }

  readonly #start = (delivery: Delivery): void => {
    if (this.signal.aborted || delivery.isAborted) return this.returnUnused(delivery);
    this.#occupied.add(delivery);
    this.#listener.onDelivery(delivery);
  };
}

/** An older release does not know the operation, and a newer one rejects it as invalid. */
function isUnsupported(reason: unknown, clusterVersion: number): reason is RaftmqError {
  if (clusterVersion >= TAKE_VERSION) return false;
  return hasCode(reason, 'UNKNOWN_OP') || hasCode(reason, 'BAD_REQUEST');
}

/** A node that has not received the upgrade of the cluster yet rejects a take until it catches up. */
function isFromLaggingNode(reason: unknown, clusterVersion: number): boolean {
  if (clusterVersion < TAKE_VERSION || !hasCode(reason, 'BAD_REQUEST')) return false;
  const { reply, message } = reason as RaftmqError;
  if (reply.requiresVersion !== undefined) return reply.requiresVersion === TAKE_VERSION;
  // Nodes up to release 0.4.0 name the version only in the message.
  return message.includes(`requires cluster version ${TAKE_VERSION}`);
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
