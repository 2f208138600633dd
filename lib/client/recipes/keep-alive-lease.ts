import { RaftmqError } from '../error.ts';
import type { LeaseResult, RevokeResult } from '../operations.ts';
import { clientError, type RequestOptions } from '../request.ts';

/**
 * The safety margin for clock drift between this process and the cluster. Real drift is far
 * smaller.
 */
const CLOCK_DRIFT_RATIO = 0.01;
/**
 * A lease is renewed this many times per TTL. The interval is capped, because a TTL can exceed the
 * range of a timer.
 */
const RENEWALS_PER_TTL = 3;
const RENEW_INTERVAL_MS_MAX = 600_000;

/** The methods of `Client` that a keep-alive lease uses. */
export interface LeaseClient {
  grantLease(ttlMs: number, options?: RequestOptions): Promise<LeaseResult>;
  renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult>;
  revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult>;
}

export type LeaseClock = {
  /** Reads the monotonic clock, in milliseconds. */
  readonly now: () => number;
  /** Reads the wall clock, in milliseconds. */
  readonly wall: () => number;
  /** Runs `task` once after `ms`. Returns a function that cancels it. */
  readonly after: (ms: number, task: () => void) => () => void;
};

const SYSTEM_CLOCK: LeaseClock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  // The client keeps the process alive; lease timers must not.
  after: (ms, task) => {
    const timer = setTimeout(task, ms).unref();
    return () => clearTimeout(timer);
  },
};

/**
 * A lease that is renewed automatically until it is closed or a renewal does not succeed in time.
 */
export class KeepAliveLease {
  readonly id: number;
  readonly #client: LeaseClient;
  readonly #ttlMs: number;
  readonly #clock: LeaseClock;
  readonly #lost = new AbortController();
  /** Returns the time since the last successful grant or renewal was sent. */
  #msSinceRenewal: () => number;
  #cancelTimers = (): void => {};
  #closed: Promise<void> | null = null;

  static async open(
    client: LeaseClient,
    ttlMs: number,
    options: RequestOptions,
    clock = SYSTEM_CLOCK,
  ): Promise<KeepAliveLease> {
    let elapsedMs = startStopwatch(clock);
    const { lease } = await client.grantLease(ttlMs, options);
    // A new client may spend much of the TTL finding the cluster, so renew right away.
    if (elapsedMs() > ttlMs / RENEWALS_PER_TTL) {
      elapsedMs = startStopwatch(clock);
      await client.renewLease(lease, options);
    }
    return new KeepAliveLease(client, lease, ttlMs, elapsedMs, clock);
  }

  private constructor(
    client: LeaseClient,
    id: number,
    ttlMs: number,
    elapsedMs: () => number,
    clock: LeaseClock,
  ) {
    this.#client = client;
    this.id = id;
    this.#ttlMs = ttlMs;
    this.#msSinceRenewal = elapsedMs;
    this.#clock = clock;
    this.#schedule();
  }

  /**
   * Aborts as soon as the lease may have expired. Reading this property checks the clock, so it is
   * accurate even right after the process was paused.
   */
  get signal(): AbortSignal {
    this.#checkExpiry();
    return this.#lost.signal;
  }

  /** Revokes the lease, which deletes its keys. It is safe to call more than once. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#abort(clientError('lease', 'CLOSED', 'the lease was closed'));
    try {
      await this.#client.revokeLease(this.id, { timeoutMs: this.#timeoutMs });
    } catch (reason) {
      // If the revocation fails, the lease still expires, because it is no longer renewed.
      if (!(reason instanceof RaftmqError)) throw reason;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  get #timeoutMs(): number {
    return Math.max(1, Math.min(RENEW_INTERVAL_MS_MAX, this.#ttlMs));
  }

  get #remainingMs(): number {
    return this.#ttlMs * (1 - CLOCK_DRIFT_RATIO) - this.#msSinceRenewal();
  }

  #checkExpiry(): void {
    if (this.#remainingMs > 0 || this.#lost.signal.aborted) return;
    const message = `the lease could not be renewed within ${this.#ttlMs} ms and may have expired`;
    this.#abort(clientError('lease', 'LEASE_EXPIRED', message));
  }

  #abort(reason: RaftmqError): void {
    this.#cancelTimers();
    this.#lost.abort(reason);
  }

  #schedule(): void {
    this.#cancelTimers();
    const intervalMs = Math.min(RENEW_INTERVAL_MS_MAX, this.#ttlMs / RENEWALS_PER_TTL);
    const remainingMs = Math.max(0, Math.min(2 ** 31 - 2, this.#remainingMs));
    const cancelRenewal = this.#clock.after(intervalMs, () => void this.#renew());
    const cancelExpiryCheck = this.#clock.after(remainingMs + 1, () => this.#checkExpiry());
    this.#cancelTimers = () => {
      cancelRenewal();
      cancelExpiryCheck();
    };
  }

  async #renew(): Promise<void> {
    const elapsedMs = startStopwatch(this.#clock);
    try {
      await this.#client.renewLease(this.id, { timeoutMs: this.#timeoutMs });
      this.#msSinceRenewal = elapsedMs;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.code === 'LEASE_EXPIRED' || reason.code === 'CLOSED') this.#abort(reason);
    }
    this.#checkExpiry();
    if (!this.#lost.signal.aborted) this.#schedule();
  }
}

/**
 * Returns a function that reports the elapsed time. It uses the larger of the monotonic and wall
 * clock readings, because the former can stop during a suspend and the latter can be set back.
 */
function startStopwatch({ now, wall }: LeaseClock): () => number {
  const [monotonicStart, wallStart] = [now(), wall()];
  return () => Math.max(now() - monotonicStart, wall() - wallStart);
}
