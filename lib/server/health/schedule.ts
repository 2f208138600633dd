import type { Clock } from '../common/clock.ts';
import { Timer } from '../common/timer.ts';
import type { IdleDetector } from '../turns/idle-detector.ts';
import type { HealthMonitor } from './monitor.ts';

const INTERVAL_MS = 250;
/** The disk and the key files, which can change without a turn, are not checked more often. */
const IDLE_INTERVAL_MS = 1000;

type Monitor = Pick<HealthMonitor, 'sample' | 'isAtRest'>;
type Idle = Pick<IdleDetector, 'isIdle' | 'onWake'>;

/** Samples the health of a node at regular intervals, and less often while a single node is idle. */
export class HealthSchedule {
  readonly #monitor: Monitor;
  readonly #idle: Idle;
  readonly #timer: Timer;
  #hasWoken = false;
  #isResting = false;

  constructor(clock: Pick<Clock, 'after'>, monitor: Monitor, idle: Idle) {
    this.#monitor = monitor;
    this.#idle = idle;
    this.#timer = new Timer(clock, () => this.#sample());
    this.#timer.start(INTERVAL_MS);
    idle.onWake(() => {
      this.#hasWoken = true;
      // A stall is measured from the last good sample, which must not lie in the idle time.
      if (this.#isResting) this.#sample();
    });
  }

  stop(): void {
    this.#isResting = false;
    this.#timer.stop();
  }

  #sample(): void {
    this.#monitor.sample();
    this.#isResting = !this.#hasWoken && this.#idle.isIdle && this.#monitor.isAtRest;
    this.#hasWoken = false;
    this.#timer.start(this.#isResting ? IDLE_INTERVAL_MS : INTERVAL_MS);
  }
}
