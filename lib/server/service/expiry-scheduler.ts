import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis, Term } from '../../raft/types.ts';
import type { LogTime } from '../../storage/state-machine.ts';
import { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';

/** A clock entry is due after this fraction of the time that remains until the next expiry. */
const INTERVAL_FRACTION = 0.25;
/** The bounds of the interval between clock entries. An imminent expiry overrides the minimum. */
const MIN_INTERVAL_MS = 1000;
const MAX_INTERVAL_MS = 60_000;
/** The shortest interval between the entries that end delays, so that many jobs share one. */
const DELAY_STEP_MS = 10;

/**
 * A clock entry of an embedded machine fires only a few timers. While more are due, the entries are
 * requested in bursts, which grow as long as one delays other commands for only a moment.
 */
const BURST_MAX = 256;
const BURST_GROWTH = 4;
const SHORT_BURST_MS = 50;
const LONG_BURST_MS = 200;

/** As the time of the last clock entry, this keeps the next one due until it has been requested. */
const LONG_AGO: Millis = Number.NEGATIVE_INFINITY;

const NO_LOG_TIME: LogTime = { now: 0, entries: 0, next: null, isTimed: () => false };

type ExpiryContext = Pick<ServiceContext, 'clock' | 'stateMachine'>;
type OnError = (error: unknown) => void;

/**
 * Decides when the leader appends a clock entry, which advances log time and so expires TTLs.
 *
 * While any TTL is pending, the scheduler requests an entry when this node becomes leader, when the
 * next expiry is due, and periodically in between, so that little elapsed time is lost if all nodes
 * stop. It waits for each request to be applied, so that a leader without a quorum does not fill its log.
 */
export class ExpiryScheduler {
  readonly #context: ExpiryContext;
  readonly #timer: Timer;
  /** The term in which this node is the leader, or null. */
  #leaderTerm: Term | null = null;
  /** The number of clock entries applied so far. */
  #clockEntryCount: number;
  /** The log time after those entries. */
  #logTimeMs: Millis = 0;
  /** The time from which the next clock entry is scheduled. */
  #lastEntryAt: Millis;
  /** The time at which the latest clock entry was applied. */
  #advancedAt: Millis;
  /** Requests are served before `onApplied`, when log time already includes the earlier lag. */
  readonly #lagMs = (): Millis =>
    this.#logTime.entries !== this.#clockEntryCount
      ? 0
      : this.#context.clock.now() - this.#advancedAt;
  /** True from the request for a clock entry until one is applied. */
  #isRequested = false;
  #dueAt: Millis = Number.POSITIVE_INFINITY;
  #burst = { size: 1, startedAt: 0, lastEntryCount: 0 };

  /** @param fail Stops the node, if the database cannot be read. */
  constructor(context: ExpiryContext, requestClockEntry: () => void, fail: OnError) {
    this.#context = context;
    this.#clockEntryCount = this.#logTime.entries;
    this.#lastEntryAt = this.#advancedAt = context.clock.now();
    this.#logTime.setLagSource?.(this.#lagMs);
    this.#timer = new Timer(context.clock, () => {
      try {
        if (this.#postponeIfRenewed()) return;
      } catch (error) {
        return fail(error);
      }
      this.#dueAt = Number.POSITIVE_INFINITY;
      this.#isRequested = true;
      const size = this.#nextBurstSize();
      const lastEntryCount = this.#clockEntryCount + size;
      this.#burst = { size, startedAt: context.clock.now(), lastEntryCount };
      for (let i = 0; i < size; i += 1) requestClockEntry();
    });
  }

  onLeadershipChange({ role, term }: RaftStatus): void {
    const leaderTerm = role === 'leader' ? term : null;
    if (leaderTerm === this.#leaderTerm) return;
    this.#leaderTerm = leaderTerm;
    // Only the core knows how much time has passed since the last clock entry, so a new leader
    // requests one immediately.
    this.#lastEntryAt = LONG_AGO;
    this.#isRequested = false;
    this.#reschedule();
  }

  onApplied(): void {
    const logTime = this.#logTime;
    const { entries } = logTime;
    // A snapshot may have replaced the object that had the source.
    logTime.setLagSource?.(this.#lagMs);
    if (entries !== this.#clockEntryCount) {
      this.#clockEntryCount = entries;
      this.#onClockEntries(logTime.now);
    }
    // A follower has no timer, and finding the next expiry updates the totals of the queues.
    if (this.#leaderTerm !== null) this.#reschedule();
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Not cached, because restoring a snapshot replaces the object. */
  get #logTime(): LogTime {
    return this.#context.stateMachine.logTime ?? NO_LOG_TIME;
  }

  /**
   * A clock entry lacks the time that has passed since it was written. That can be long after a
   * pause or a disk stall, or if an earlier leader wrote it, so another entry is then due at once.
   */
  #onClockEntries(logTimeMs: Millis): void {
    const now = this.#context.clock.now();
    // An entry holds the time since the previous one, which dates those that came with a write.
    const writtenAt = this.#isRequested
      ? this.#burst.startedAt
      : this.#lastEntryAt + (logTimeMs - this.#logTimeMs);
    this.#lastEntryAt = now - writtenAt > MIN_INTERVAL_MS ? LONG_AGO : Math.min(now, writtenAt);
    this.#logTimeMs = logTimeMs;
    this.#advancedAt = now;
    this.#isRequested = false;
  }

  /**
   * Returns true if the entry was due only for an expiry that a renewal has postponed. The search
   * costs more than a renewal, so it runs only when it can save a write.
   */
  #postponeIfRenewed(): boolean {
    if (!this.#logTime.skipRenewed) return false;
    const dueAt = this.#dueAt;
    this.#logTime.skipRenewed();
    this.#reschedule();
    return this.#dueAt !== dueAt;
  }

  #nextBurstSize(): number {
    const { clock, stateMachine } = this.#context;
    const { next, now } = this.#logTime;
    if (!stateMachine.deployment || next === null || next > now) return 1;
    const { size, startedAt } = this.#burst;
    const elapsedMs = clock.now() - startedAt;
    if (elapsedMs > LONG_BURST_MS) return Math.ceil(size / BURST_GROWTH);
    return elapsedMs > SHORT_BURST_MS ? size : Math.min(size * BURST_GROWTH, BURST_MAX);
  }

  #reschedule(): void {
    const { next, now, clusterTime } = this.#logTime;
    const isNeeded = this.#leaderTerm !== null && next !== null && !this.#isRequested;
    // The rest of a burst normally follows at once, but the core drops requests during a transfer.
    const { size, lastEntryCount } = this.#burst;
    const waitMs = size > 1 && this.#clockEntryCount < lastEntryCount ? LONG_BURST_MS : 0;
    const untilDueMs = (clusterTime?.nextDue() ?? Number.POSITIVE_INFINITY) - now;
    const dueAt = isNeeded
      ? this.#lastEntryAt + Math.max(waitMs, entryInterval(next - now, untilDueMs))
      : Number.POSITIVE_INFINITY;
    if (dueAt === this.#dueAt) return;
    this.#dueAt = dueAt;
    if (dueAt < Number.POSITIVE_INFINITY)
      this.#timer.start(Math.max(0, dueAt - this.#context.clock.now()));
    else this.#timer.stop();
  }
}

/** Returns the time from one clock entry to the next, given the times from it to the next expiry and delayed job. */
function entryInterval(untilExpiryMs: Millis, untilDueMs: Millis): Millis {
  // The last clock entry could not remove everything that had expired.
  if (untilExpiryMs <= 0) return 0;
  if (untilDueMs < CLOCK_STEP_MS) return Math.max(untilDueMs, DELAY_STEP_MS);
  // Wait at least `CLOCK_STEP_MS`: under load, a write usually brings a clock entry by then.
  if (untilExpiryMs <= MIN_INTERVAL_MS) return Math.max(untilExpiryMs, CLOCK_STEP_MS);
  return Math.min(Math.max(untilExpiryMs * INTERVAL_FRACTION, MIN_INTERVAL_MS), MAX_INTERVAL_MS);
}
