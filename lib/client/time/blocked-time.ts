import type { ClientClock } from './clock.ts';

/** This much of each block still counts, so calls also time out in a process that never rests. */
const SAMPLE_MS = 25;
/** A longer time between two samples means that the event loop was blocked. */
const SAMPLE_GAP_MS_MAX = 2 * SAMPLE_MS;

const METERS = new WeakMap<ClientClock, BlockedTime>();

type Activity = { readonly isBusy: boolean };

/** Measures the time for which the event loop is blocked while calls are pending. */
export class BlockedTime {
  readonly #clock: ClientClock;
  readonly #activities = new Set<Activity>();
  #totalMs = 0;
  /** Null while nothing is measured, so that an idle client does not wake its process. */
  #sampledAtMs: number | null = null;

  /** Returns the meter of the event loop on which `clock` runs. */
  static of(clock: ClientClock): BlockedTime {
    return METERS.getOrInsertComputed(clock, () => new BlockedTime(clock));
  }

  private constructor(clock: ClientClock) {
    this.#clock = clock;
  }

  /** Returns the blocked time so far. It is an integer, which V8 stores without allocating. */
  read(nowMs: number = this.#clock.now()): number {
    const gapMs = nowMs - (this.#sampledAtMs ?? nowMs);
    return this.#totalMs + (gapMs > SAMPLE_GAP_MS_MAX ? Math.floor(gapMs) - SAMPLE_MS : 0);
  }

  /** Measures from now until the first sample at which `activity` is not busy. */
  measure(activity?: Activity): void {
    if (activity) this.#activities.add(activity);
    if (this.#sampledAtMs !== null) return;
    this.#sampledAtMs = this.#clock.now();
    this.#clock.after(SAMPLE_MS, () => this.#sample());
  }

  #sample(): void {
    this.#totalMs = this.read();
    this.#sampledAtMs = null;
    for (const activity of this.#activities)
      if (!activity.isBusy) this.#activities.delete(activity);
    if (this.#activities.size > 0) this.measure();
  }
}

/**
 * The clock on which one call times out. Until the call's first attempt, it pauses while the event
 * loop is blocked, because the client can send nothing in that time.
 */
export class CallClock {
  readonly #meter: BlockedTime;
  readonly #blockedMsAtStart: number;
  #blockedMsAtAttempt: number | null = null;

  /** @param nowMs The reading of the client's clock, at which this one starts. */
  constructor(meter: BlockedTime, nowMs: number) {
    this.#meter = meter;
    this.#blockedMsAtStart = meter.read(nowMs);
  }

  onAttempt(nowMs: number): void {
    this.#blockedMsAtAttempt ??= this.#meter.read(nowMs);
  }

  /** Converts the current reading of the client's clock. */
  read(nowMs: number): number {
    return nowMs - ((this.#blockedMsAtAttempt ?? this.#meter.read(nowMs)) - this.#blockedMsAtStart);
  }
}
