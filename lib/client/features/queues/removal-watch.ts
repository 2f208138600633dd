import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { onAbort } from '../../common/abort.ts';
import type { Arguments, Result } from '../../common/request.ts';
import { retry } from '../../time/retry.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import type { WorkerLease } from './worker-lease.ts';

/** A job that is held for a whole interval starts the watch. Shorter ones therefore cost no request. */
const INTERVAL_MS = 200;
const WAIT_MS = 30_000;
/** The pause after a rejection, as by a cluster that has not finished its upgrade. */
const REJECTED_MS = 10_000;

/**
 * Aborts the jobs of a lease that are removed. One read waits on a node for the lease's count of removals
 * to grow, however many jobs come and go meanwhile. Only then does it ask which of them are lost.
 */
export class RemovalWatch {
  readonly #environment: FeatureEnvironment;
  readonly #queue: string;
  readonly #lease: WorkerLease;
  #removals = 0;
  #lastClaim = 0;
  #isActive = false;
  /** Set if a take was in flight during the last check, so that its jobs may have been removed unnoticed. */
  #hasMissedTake = false;
  #cancelTimer: (() => void) | undefined;

  constructor(environment: FeatureEnvironment, queue: string, lease: WorkerLease) {
    this.#environment = environment;
    this.#queue = queue;
    this.#lease = lease;
    onAbort(lease.signal, () => this.#cancelTimer?.());
  }

  /** Must be called when the lease has got jobs. */
  onTaken(claim: number): void {
    this.#lastClaim = claim;
    // After a rejection, the worker still learns of a removal when it settles the job.
    if (this.#hasMissedTake) this.#check().catch(() => {});
    if (!this.#isActive) this.#watchAfter(INTERVAL_MS);
  }

  #watchAfter(delayMs: number): void {
    const [{ jobs, signal }, lastClaim] = [this.#lease, this.#lastClaim];
    this.#isActive = jobs.size > 0 && !signal.aborted;
    if (!this.#isActive) return;
    this.#cancelTimer = this.#environment.clock.after(delayMs, () => {
      const [oldest] = jobs;
      if (!oldest || oldest.claimId > lastClaim) return this.#watchAfter(INTERVAL_MS);
      this.#wait().then(
        () => this.#watchAfter(INTERVAL_MS),
        () => this.#watchAfter(REJECTED_MS),
      );
    });
  }

  /** The count only grows, so any node may reply. */
  async #wait(): Promise<void> {
    const reply = await this.#read({ removals: this.#removals, wait: WAIT_MS, read: 'stale' });
    if (Number(reply['removals']) <= this.#removals) return;
    await this.#check();
    this.#removals = Number(reply['removals']);
  }

  async #check(): Promise<void> {
    this.#hasMissedTake = this.#lease.isTaking;
    const held = [...this.#lease.jobs];
    while (held.length > 0) {
      const page = held.splice(0, JOBS_PER_OPERATION_MAX);
      const ids = page.map(({ job }) => job.id);
      const lost = new Set((await this.#read({ ids, read: 'linearizable' }))['lost'] as number[]);
      for (const it of page) if (lost.has(it.job.id)) it.onRemoved();
    }
  }

  #read(args: Arguments): Promise<Result> {
    const [{ client, clock }, { id: lease, signal }] = [this.#environment, this.#lease];
    return retry(clock, { stall: null, signal }, () =>
      client.request('queue.lost', { queue: this.#queue, lease, ...args }, { signal }),
    );
  }
}
