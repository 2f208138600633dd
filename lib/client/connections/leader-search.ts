import type { Platform } from '../platform/platform.ts';
import type { ClientClock } from '../time/clock.ts';
import type { Connection } from './connection.ts';

export type LeaderSearchContext = {
  readonly requests: {
    readonly isBusy: boolean;
    /** The number of application requests that have succeeded. */
    readonly successCount: number;
    /** Whether some request is backing off because no node could serve it. */
    readonly isWaitingForLeader: boolean;
  };
  /** Returns the nodes that are connected and have no status request in flight. */
  readonly candidates: () => readonly Connection[];
  readonly requestStatus: (connection: Connection) => void;
};

/** Pending requests that get no result for this long may be waiting for an unreachable leader. */
export const STALL_MS = 150;
const STALL_CHECK_MS = 50;
const POLL_MS_MIN = 3;
const POLL_MS_MAX = 250;
/** The polling interval, and thus the delay that the client adds, as a part of the time waited. */
const POLL_FRACTION = 0.08;

/**
 * Finds a new leader soon after its election, by polling one node at a time while requests make no
 * progress. The load is the same however many requests are waiting, and falls as an outage lasts.
 */
export class LeaderSearch {
  readonly #context: LeaderSearchContext;
  readonly #clock: ClientClock;
  #cancelCheck: (() => void) | null = null;
  #successCount = 0;
  #progressAtMs = 0;
  /** The time since which requests have been held up, or null if there is no search. */
  #startedAtMs: number | null = null;
  #pollCount: number;
  #isClosed = false;

  constructor({ clock, random }: Platform, context: LeaderSearchContext) {
    this.#clock = clock;
    this.#pollCount = Math.floor(random() * 1000);
    this.#context = context;
  }

  get isActive(): boolean {
    return this.#startedAtMs !== null;
  }

  /** Starts checking for a stall. Call it for each new request. */
  onRequest(): void {
    if (this.#cancelCheck !== null) return;
    this.#progressAtMs = this.#clock.now();
    this.#schedule(STALL_CHECK_MS);
  }

  /** Starts a search without waiting for a stall, because the leader is probably gone. */
  start(): void {
    if (this.isActive) return;
    this.#startedAtMs = this.#clock.now();
    this.#successCount = this.#context.requests.successCount;
    this.#schedule(POLL_MS_MIN);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  #schedule(delayMs: number): void {
    this.#cancelCheck?.();
    if (!this.#isClosed) this.#cancelCheck = this.#clock.after(delayMs, () => this.#check());
  }

  #check(): void {
    const { requests, candidates, requestStatus } = this.#context;
    const now = this.#clock.now();
    this.#cancelCheck = null;
    if (requests.successCount !== this.#successCount || !requests.isBusy) {
      this.#successCount = requests.successCount;
      this.#progressAtMs = now;
      if (!requests.isWaitingForLeader) this.#startedAtMs = null;
    }
    if (!requests.isBusy) return;
    if (now - this.#progressAtMs >= STALL_MS) this.#startedAtMs ??= this.#progressAtMs;
    if (this.#startedAtMs === null) return this.#schedule(STALL_CHECK_MS);
    const intervalMs = (now - this.#startedAtMs) * POLL_FRACTION;
    this.#schedule(Math.min(Math.max(intervalMs, POLL_MS_MIN), POLL_MS_MAX));
    const nodes = candidates();
    const next = nodes[this.#pollCount++ % nodes.length];
    if (next) requestStatus(next);
  }
}
