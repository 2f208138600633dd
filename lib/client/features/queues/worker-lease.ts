import { onAbort } from '../../common/abort.ts';
import { RaftmqError } from '../../common/error.ts';
import { clientError } from '../../common/request.ts';
import { RELEASE_WAIT_MS_MAX, TIMER_MS_MAX } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import type { KeepAliveLease } from '../leases/keep-alive-lease.ts';

export type HeldJob = {
  readonly job: { readonly id: number };
  readonly claimId: number;
  /** Whether the job has started, and has not ended. */
  readonly isActive: boolean;
  abort(cause: 'lost' | 'shutdown', reason: unknown): void;
  onRemoved(): void;
};

/** A lease of a worker, and the jobs that it holds. It is revoked once it is retired and has none. */
export class WorkerLease {
  /**
   * Numbers the takes that deliver jobs. A take that is repeated after an unknown outcome gets the
   * same claim, so no job is left with a worker that has never seen it.
   */
  serial = 1;
  /** Whether a take is in flight, whose jobs the lease may hold without knowing them. */
  isTaking = false;
  readonly #ended = Promise.withResolvers<void>();
  /** Resolves when the lease has been revoked, or left to expire. */
  readonly ended: Promise<void> = this.#ended.promise;
  readonly #environment: FeatureEnvironment;
  readonly #lease: KeepAliveLease;
  readonly #jobs = new Set<HeldJob>();
  #isRetired = false;
  #isRevoked = false;
  /** Whether a job has started and was not settled, so that it must not return as unused. */
  #hasUnsettledJobs = false;
  #cancelTimer: (() => void) | undefined;

  constructor(environment: FeatureEnvironment, lease: KeepAliveLease, ttlMs: number) {
    this.#environment = environment;
    this.#lease = lease;
    environment.closure?.revocations?.workerLeases?.add(lease.id);
    const { signal } = lease;
    onAbort(signal, () => {
      for (const job of [...this.#jobs]) job.abort('lost', signal.reason);
      if (this.#isRevoked) return;
      // The application may never settle an aborted job, which would keep this object forever.
      this.#cancelTimer = environment.clock.after(Math.min(ttlMs, TIMER_MS_MAX), () =>
        this.revoke(),
      );
    });
  }

  get id(): number {
    return this.#lease.id;
  }

  /** Aborts as soon as the lease may have expired. Reading it checks the clock. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  get untilRenewalMs(): number {
    return this.#lease.untilRenewalMs;
  }

  get jobs(): ReadonlySet<HeldJob> {
    return this.#jobs;
  }

  /** Stops renewing the lease, and aborts its jobs. */
  abandon(reason: unknown): void {
    this.#lease.abandon(reason);
  }

  /** Renews the lease between handlers that block the event loop one after the other. */
  renewIfOverdue(): void {
    if (!this.#isRevoked && this.#lease.renewIfOverdue()) this.#environment.client.flushNow?.();
  }

  hold(job: HeldJob): void {
    this.#jobs.add(job);
  }

  /** @param isSettled False if the cluster may still count the job as running. */
  forget(job: HeldJob, isSettled: boolean): void {
    this.#jobs.delete(job);
    this.#hasUnsettledJobs ||= !isSettled;
    this.#revokeIfDone();
  }

  /** Declares that the lease takes no more jobs. */
  retire(): void {
    this.#isRetired = true;
    this.#revokeIfDone();
  }

  #revokeIfDone(): void {
    if (!this.#isRetired || this.#jobs.size > 0) return;
    if (!this.#hasUnsettledJobs || !this.isTaking || this.signal.aborted) return this.revoke();
    // The revocation would count the jobs of the take as started. A renewal follows the take in the
    // log, so those jobs arrive before its reply, and can be returned first.
    this.isTaking = false;
    const { client, clock } = this.#environment;
    const retry = (): void => clock.next(() => this.#revokeIfDone());
    client.renewLease(this.id, { signal: this.signal }).then(retry, retry);
  }

  /** Ends the lease now. `unused` covers the jobs of a take whose reply has not arrived. */
  revoke(): void {
    if (this.#isRevoked) return;
    this.#isRevoked = true;
    this.#cancelTimer?.();
    const unused = !this.#hasUnsettledJobs && ![...this.#jobs].some((job) => job.isActive);
    this.abandon(clientError('queue.take', 'CLOSED', 'the worker was closed'));
    const args = { lease: this.id, unused };
    this.#environment.client
      .request('lease.revoke', args, { timeoutMs: RELEASE_WAIT_MS_MAX })
      .catch((reason: unknown) => {
        // The lease expires instead, because it is no longer renewed.
        if (!(reason instanceof RaftmqError)) throw reason;
      })
      .finally(this.#ended.resolve);
  }
}
