import { onAbort } from '../../common/abort.ts';
import type { RaftmqError } from '../../common/error.ts';
import { sleep, TIMER_MS_MAX } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';

/** A worker pauses for half as long as the shortage has lasted, within these limits. */
const PAUSE_MS = { min: 250, max: 10_000 };
/** A job that lacks space waits for two pauses, so that another is tried first, and at least this long. */
const DELAY_MS_MIN = 1000;
/**
 * A worker also runs more jobs after this long without an error, so that one long job does not hold up
 * all others. It adds twice the time that a job has taken to fail, because the next may be as slow.
 */
const QUIET_MS = 10_000;
const WARN_EVERY_MS = 60_000;

type ShortageListener = {
  readonly concurrency: number;
  /** Aborts when the worker stops. */
  readonly signal: AbortSignal;
  onLimitChange(): void;
};

/**
 * Slows a worker down while its jobs lack space, and warns the application. A handler may have side
 * effects before it fails, so the worker tries one job at a time, at growing intervals. Each success
 * doubles the number of jobs again. Only the jobs that start meanwhile count, since the others may
 * run for hours.
 */
export class Shortage {
  /** The most probes that the worker may run, apart from its own settings. */
  jobsMax = Number.POSITIVE_INFINITY;
  /**
   * Whether a handler has ever failed with `NO_SPACE`. Its writes then succeed only because they are flagged
   * (see `JobContext`), so no later success shows that the shortage is over.
   */
  flagsWrites = false;
  readonly #environment: FeatureEnvironment;
  readonly #queue: string;
  readonly #worker: ShortageListener;
  /** The running jobs that count against `jobsMax`, which all started after `#probesSinceMs`. */
  readonly #probes = new Set<object>();
  #probesSinceMs = 0;
  /** The longest time that a job has taken to fail in this shortage. */
  #slowestFailureMs = 0;
  /** The time of the first error since the last success, or null. */
  #sinceMs: number | null = null;
  #pausedUntilMs: number | null = null;
  #warnedAtMs = Number.NEGATIVE_INFINITY;
  #cancelQuietTimer: (() => void) | undefined;

  constructor(environment: FeatureEnvironment, queue: string, worker: ShortageListener) {
    this.#environment = environment;
    this.#queue = queue;
    this.#worker = worker;
    onAbort(worker.signal, () => this.#cancelQuietTimer?.());
  }

  /** The number of further jobs that may start. */
  get freeSlots(): number {
    return this.jobsMax - this.#probes.size;
  }

  /** Whether an error has occurred since the last pause. */
  get isPauseDue(): boolean {
    return this.#pausedUntilMs !== null;
  }

  /** The time to wait before trying the same job again. */
  get delayMs(): number {
    return Math.max(2 * this.#pauseMs, DELAY_MS_MIN);
  }

  get #pauseMs(): number {
    return Math.min(Math.max(Math.round(this.#elapsedMs / 2), PAUSE_MS.min), PAUSE_MS.max);
  }

  get #elapsedMs(): number {
    return this.#sinceMs === null ? 0 : this.#environment.clock.now() - this.#sinceMs;
  }

  onJobStarted(job: object): void {
    if (Number.isFinite(this.jobsMax)) this.#probes.add(job);
  }

  onJobEnded(job: object): void {
    this.#probes.delete(job);
  }

  /** @param startedAtMs The start of the job that has failed, or null if a release has failed. */
  slowDown(startedAtMs: number | null): void {
    const now = this.#environment.clock.now();
    const isNew = !Number.isFinite(this.jobsMax);
    // If each older job that fails made room for a probe, the worker would keep its concurrency.
    if (isNew || (startedAtMs !== null && startedAtMs > this.#probesSinceMs)) {
      this.#probes.clear();
      this.#probesSinceMs = now;
    }
    const ranMs = now - (startedAtMs ?? now);
    this.#slowestFailureMs = Math.max(isNew ? 0 : this.#slowestFailureMs, ranMs);
    this.#sinceMs ??= now;
    this.#pausedUntilMs = now + this.#pauseMs;
    this.#setLimit(1);
  }

  onSuccess(): void {
    this.#sinceMs = null;
    if (Number.isFinite(this.jobsMax)) this.#raiseLimit();
  }

  #raiseLimit(): void {
    const isOver = this.jobsMax >= this.#worker.concurrency;
    this.#setLimit(isOver ? Number.POSITIVE_INFINITY : 2 * this.jobsMax);
  }

  #setLimit(jobsMax: number): void {
    this.jobsMax = jobsMax;
    this.#cancelQuietTimer?.();
    const quietMs = Math.min(this.#pauseMs + QUIET_MS + 2 * this.#slowestFailureMs, TIMER_MS_MAX);
    if (Number.isFinite(jobsMax) && !this.#worker.signal.aborted)
      this.#cancelQuietTimer = this.#environment.clock.after(quietMs, () => this.#raiseLimit());
    this.#worker.onLimitChange();
  }

  warn({ code, message }: RaftmqError): void {
    const { clock, stalls } = this.#environment;
    const now = clock.now();
    if (now - this.#warnedAtMs < WARN_EVERY_MS) return;
    this.#warnedAtMs = now;
    const effect =
      code === 'QUEUE_FULL'
        ? 'Each of these jobs is delayed and tried again'
        : 'The worker tries one job at a time until one succeeds';
    stalls.warn(
      `jobs of the queue ${this.#queue} are waiting for space, which uses no attempts: ${message}. ${effect}`,
    );
  }

  /** Waits for the end of the pause. Another one is due if a job has lacked space meanwhile. */
  async pause(): Promise<void> {
    const untilMs = this.#pausedUntilMs;
    const leftMs = (untilMs ?? 0) - this.#environment.clock.now();
    if (leftMs > 0) await this.wait(leftMs);
    if (this.#pausedUntilMs === untilMs) this.#pausedUntilMs = null;
  }

  /** Resolves after `ms`, or when the worker stops. */
  wait(ms: number): Promise<void> {
    return sleep(this.#environment.clock, ms, this.#worker.signal);
  }
}
