import type { ClientClock } from '../../time/clock.ts';

/** A larger group would gain little, and its renewals would delay the application's requests. */
export const GROUP_LEASES_MAX = 128;

type Renewal = { readonly start: () => void };

/**
 * Renews the leases of one client that have the same interval together, when the first of them is
 * due. Their renewals then share one message and one sync of the log, and none is later than it
 * would be on a timer of its own.
 */
export class RenewalSchedule {
  readonly #clock: ClientClock;
  /** The group that a new lease joins, for each interval. */
  readonly #groups = new Map<number, RenewalGroup>();

  constructor(clock: ClientClock) {
    this.#clock = clock;
  }

  /** Adds a lease to a group. It must leave that group when it ends. */
  join(lease: object, intervalMs: number): RenewalGroup {
    let group = this.#groups.get(intervalMs);
    if (group === undefined || group.isFull) {
      group = new RenewalGroup(this.#clock, intervalMs, () => {
        if (this.#groups.get(intervalMs) === group) this.#groups.delete(intervalMs);
      });
      this.#groups.set(intervalMs, group);
    }
    group.add(lease);
    return group;
  }
}

/** Leases that share a timer. */
export class RenewalGroup {
  readonly #clock: ClientClock;
  readonly #intervalMs: number;
  readonly #onEmpty: () => void;
  readonly #leases = new Set<object>();
  readonly #waiting = new Set<Renewal>();
  #cancelTimer: (() => void) | null = null;
  /** The time of the timer. Without one, it is the time for which the next one is expected. */
  #dueAtMs: number;

  constructor(clock: ClientClock, intervalMs: number, onEmpty: () => void) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
    this.#onEmpty = onEmpty;
    this.#dueAtMs = clock.now() + intervalMs;
  }

  get isFull(): boolean {
    return this.#leases.size >= GROUP_LEASES_MAX;
  }

  /** The time until the group is renewed. It is a whole interval if the renewals are overdue. */
  get untilDueMs(): number {
    const leftMs = this.#dueAtMs - this.#clock.now();
    return leftMs > 0 ? leftMs : this.#intervalMs;
  }

  add(lease: object): void {
    this.#leases.add(lease);
  }

  leave(lease: object): void {
    if (this.#leases.delete(lease) && this.#leases.size === 0) this.#onEmpty();
  }

  /** Calls `start` after `delayMs` at the latest. Returns a function that cancels the call. */
  within(delayMs: number, start: () => void): () => void {
    // Retries and slow replies get their own timers, or they would speed up the whole group.
    if (delayMs < this.#intervalMs / 2) return this.#clock.after(delayMs, start);
    const dueAtMs = this.#clock.now() + delayMs;
    if (this.#cancelTimer === null || dueAtMs < this.#dueAtMs) {
      this.#stopTimer();
      this.#dueAtMs = dueAtMs;
      this.#cancelTimer = this.#clock.after(delayMs, () => this.#renewAll());
    }
    const renewal = { start };
    this.#waiting.add(renewal);
    return () => {
      if (this.#waiting.delete(renewal) && this.#waiting.size === 0) this.#stopTimer();
    };
  }

  #stopTimer(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
  }

  #renewAll(): void {
    const due = [...this.#waiting];
    this.#waiting.clear();
    this.#cancelTimer = null;
    this.#dueAtMs = this.#clock.now() + this.#intervalMs;
    for (const { start } of due) start();
  }
}
