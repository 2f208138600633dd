import { RaftmqError } from '../error.ts';
import type { LeaseResult, RevokeResult } from '../operations.ts';
import { clientError, type RequestOptions } from '../request.ts';

/** Of a lease the cluster may measure a little less time than this process: quartz differs by far less. */
const CLOCK_DRIFT = 0.01;
/** It is kept so many times within its time to live; no timer is as long as the longest of these. */
const RENEWALS_PER_TTL = 3;
const RENEW_INTERVAL_MS_MAX = 600_000;

/** The methods of `Client` that a keep-alive lease uses. */
export interface LeaseClient {
  grantLease(ttlMs: number, options?: RequestOptions): Promise<LeaseResult>;
  renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult>;
  revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult>;
}

export type LeaseClock = {
  readonly now: () => number;
  readonly wall: () => number;
  /** Runs `task` once after `ms`; the returned function calls it off. */
  readonly after: (ms: number, task: () => void) => () => void;
};

const SYSTEM_CLOCK: LeaseClock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  // the client keeps the process alive, not the timers of its leases
  after: (ms, task) => {
    const timer = setTimeout(task, ms).unref();
    return () => clearTimeout(timer);
  },
};

/** A lease that keeps itself, until it is closed or the cluster cannot be asked in time. */
export class KeepAliveLease {
  readonly id: number;
  readonly #client: LeaseClient;
  readonly #ttlMs: number;
  readonly #clock: LeaseClock;
  readonly #lost = new AbortController();
  /** Since the last request was sent that has given it its whole time. */
  #msSinceRenewal: () => number;
  /** Calls off what is to be done next. */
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
    // a client that has just been made has to find the cluster first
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

  /** Aborts once the lease may have ended; looked at, also right after a pause of the process. */
  get signal(): AbortSignal {
    this.#checkExpiry();
    return this.#lost.signal;
  }

  /** Ends the lease, and its keys with it. More than once is fine. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#abort(clientError('lease', 'CLOSED', 'the lease was closed'));
    try {
      await this.#client.revokeLease(this.id, { timeoutMs: this.#timeoutMs });
    } catch (reason) {
      // nobody keeps it any more, so it ends by itself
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
    return this.#ttlMs * (1 - CLOCK_DRIFT) - this.#msSinceRenewal();
  }

  #checkExpiry(): void {
    if (this.#remainingMs > 0 || this.#lost.signal.aborted) return;
    const message = `nobody could keep it for ${this.#ttlMs} ms, so it may have ended`;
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

/** How much time has passed, by the clock that has gone further: one may stand still, or be set. */
function startStopwatch({ now, wall }: LeaseClock): () => number {
  const [monotonicStart, wallStart] = [now(), wall()];
  return () => Math.max(now() - monotonicStart, wall() - wallStart);
}
