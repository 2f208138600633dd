import { Deadline } from '../../calls/deadline.ts';
import { RaftmqError } from '../../common/error.ts';
import { hasPolicy } from '../../common/error-policy.ts';
import type { LeaseResult, RevokeResult } from '../../common/operations.ts';
import { clientError, type RequestOptions } from '../../common/request.ts';
import { type ClientClock, TIMER_MS_MAX } from '../../time/clock.ts';
import { type RenewalGroup, RenewalSchedule } from './renewal-schedule.ts';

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
/** A failed renewal is retried after this fraction of the usual interval. */
const RETRY_INTERVAL_RATIO = 0.25;

/** A TTL is reported as too short once this many leases in a row ran out before they could be used. */
export const LOST_LEASES_MAX = 10;

export function ttlTooShort(op: string, ttlMs: number): RaftmqError {
  const message =
    `a TTL of ${ttlMs} ms is too short: ${LOST_LEASES_MAX} leases in a row ran out before they could be ` +
    'used. The TTL is in milliseconds, and must be several times the latency of a write';
  return clientError(op, 'BAD_REQUEST', message);
}

/** The methods of `Client` that a keep-alive lease uses. */
export interface LeaseClient {
  /** Without it, each lease is renewed on its own. */
  readonly renewals?: RenewalSchedule | undefined;
  grantLease(ttlMs: number, options?: RequestOptions): Promise<LeaseResult>;
  renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult>;
  revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult>;
}

/**
 * A lease that is renewed automatically until it is closed or a renewal does not succeed in time.
 */
export class KeepAliveLease {
  readonly id: number;
  readonly #client: LeaseClient;
  readonly #ttlMs: number;
  readonly #clock: ClientClock;
  readonly #group: RenewalGroup;
  readonly #lost = new AbortController();
  /** Measures the time since the last successful grant or renewal was sent. */
  #sinceRenewal: Stopwatch;
  #renewalSentAtMs: number;
  #cancelRenewal = (): void => {};
  #cancelExpiryCheck = (): void => {};
  #closed: Promise<void> | null = null;

  static async open(
    client: LeaseClient,
    requestedTtlMs: number,
    options: RequestOptions,
    clock: ClientClock,
  ): Promise<KeepAliveLease> {
    const ttlMs = Math.ceil(Number(requestedTtlMs));
    const deadline = new Deadline(clock, 'lease.grant', options);
    let stopwatch = new Stopwatch(clock);
    const { lease } = await client.grantLease(ttlMs, options);
    // A new client may spend much of the TTL finding the cluster, so renew right away.
    if (stopwatch.elapsedMs > ttlMs / RENEWALS_PER_TTL) {
      stopwatch = new Stopwatch(clock);
      await client.renewLease(lease, deadline.requestOptions());
    }
    return new KeepAliveLease(client, lease, ttlMs, stopwatch, clock);
  }

  private constructor(
    client: LeaseClient,
    id: number,
    ttlMs: number,
    sinceRenewal: Stopwatch,
    clock: ClientClock,
  ) {
    this.#client = client;
    this.id = id;
    this.#ttlMs = ttlMs;
    this.#sinceRenewal = sinceRenewal;
    this.#clock = clock;
    this.#renewalSentAtMs = clock.now();
    this.#group = (client.renewals ?? new RenewalSchedule(clock)).join(this, this.#intervalMs);
    this.#scheduleRenewal();
    this.#scheduleExpiryCheck();
  }

  /**
   * Aborts as soon as the lease may have expired. Reading this property checks the clock, so it is
   * accurate even right after the process was paused.
   */
  get signal(): AbortSignal {
    this.#checkExpiry();
    return this.#lost.signal;
  }

  /**
   * The time until the client renews this lease together with its others.
   * @internal
   */
  get untilRenewalMs(): number {
    return this.#group.untilDueMs;
  }

  /** Revokes the lease, which deletes its keys. It is safe to call more than once. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.abandon(clientError('lease', 'CLOSED', 'the lease was closed'));
    try {
      await this.#client.revokeLease(this.id, { timeoutMs: this.#timeoutMs });
    } catch (reason) {
      // If the revocation fails, the lease still expires, because it is no longer renewed.
      if (!(reason instanceof RaftmqError)) throw reason;
    }
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  get #timeoutMs(): number {
    return Math.max(1, Math.min(RENEW_INTERVAL_MS_MAX, this.#ttlMs));
  }

  get #remainingMs(): number {
    return this.#ttlMs * (1 - CLOCK_DRIFT_RATIO) - this.#sinceRenewal.elapsedMs;
  }

  #checkExpiry(): void {
    if (this.#remainingMs > 0 || this.#lost.signal.aborted) return;
    const { stepMs } = this.#sinceRenewal;
    const isStepToBlame = this.#remainingMs + stepMs > this.#ttlMs / RENEWALS_PER_TTL;
    const message = isStepToBlame
      ? `the system clock jumped forward by ${Math.round(stepMs)} ms, as it does after a suspend, so the lease of ${this.#ttlMs} ms may have expired`
      : `the lease could not be renewed within ${this.#ttlMs} ms and may have expired`;
    this.abandon(clientError('lease', 'LEASE_EXPIRED', message));
  }

  /**
   * Stops renewing the lease and aborts `signal` with `reason`, without revoking the lease.
   * @internal
   */
  abandon(reason: unknown): void {
    this.#cancelRenewal();
    this.#cancelExpiryCheck();
    this.#group.leave(this);
    this.#lost.abort(reason);
  }

  /**
   * Renews a lease whose `signal` has aborted, and returns a new object that keeps it alive.
   * @internal
   */
  async resume(signal: AbortSignal): Promise<KeepAliveLease> {
    const stopwatch = new Stopwatch(this.#clock);
    await this.#client.renewLease(this.id, { timeoutMs: this.#timeoutMs, signal });
    return new KeepAliveLease(this.#client, this.id, this.#ttlMs, stopwatch, this.#clock);
  }

  /**
   * Starts a renewal if its timer is late, because the event loop is blocked. It does so even after
   * `signal` has aborted, because the replies to earlier renewals may only be unread.
   * @returns whether it has started one.
   * @internal
   */
  renewIfOverdue(): boolean {
    const sinceSentMs = this.#clock.now() - this.#renewalSentAtMs;
    if (sinceSentMs < this.#intervalMs * (1 + RETRY_INTERVAL_RATIO)) return false;
    void this.#renew();
    return true;
  }

  get #intervalMs(): number {
    return Math.min(RENEW_INTERVAL_MS_MAX, this.#ttlMs / RENEWALS_PER_TTL);
  }

  /** The interval counts from when the last renewal was sent, so a slow reply does not lengthen it. */
  #scheduleRenewal(isRetry = false): void {
    const intervalMs = this.#intervalMs;
    const delayMs = isRetry
      ? intervalMs * RETRY_INTERVAL_RATIO
      : Math.max(0, intervalMs - this.#sinceRenewal.elapsedMs);
    this.#cancelRenewal();
    this.#cancelRenewal = this.#group.within(delayMs, () => {
      if (!this.signal.aborted) void this.#renew();
    });
  }

  #scheduleExpiryCheck(): void {
    const delayMs = Math.min(TIMER_MS_MAX, Math.max(0, this.#remainingMs) + 1);
    this.#cancelExpiryCheck();
    this.#cancelExpiryCheck = this.#clock.after(delayMs, () => {
      if (!this.signal.aborted) this.#scheduleExpiryCheck();
    });
  }

  async #renew(): Promise<void> {
    this.#cancelRenewal();
    this.#renewalSentAtMs = this.#clock.now();
    const stopwatch = new Stopwatch(this.#clock);
    try {
      await this.#client.renewLease(this.id, { timeoutMs: this.#timeoutMs });
      this.#sinceRenewal = stopwatch;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (hasPolicy(reason, 'endsLease')) this.abandon(reason);
    }
    if (this.signal.aborted) return;
    this.#scheduleRenewal(this.#sinceRenewal !== stopwatch);
    // Moving the check is cheaper than waking the process for one that finds nothing.
    this.#scheduleExpiryCheck();
  }
}

/**
 * Measures elapsed time as the larger of the monotonic and wall clock readings, because the former can
 * stop during a suspend and the latter can be set back.
 */
class Stopwatch {
  readonly #clock: ClientClock;
  readonly #monotonicStart: number;
  readonly #wallStart: number;

  constructor(clock: ClientClock) {
    this.#clock = clock;
    this.#monotonicStart = clock.now();
    this.#wallStart = clock.wall();
  }

  get elapsedMs(): number {
    return Math.max(this.#clock.now() - this.#monotonicStart, this.#clock.wall() - this.#wallStart);
  }

  /** The part of `elapsedMs` that only the wall clock shows. */
  get stepMs(): number {
    return this.elapsedMs - (this.#clock.now() - this.#monotonicStart);
  }
}
