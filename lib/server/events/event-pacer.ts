import { RANGE_KEYS_MAX } from '../../kv/keys/range-page.ts';
import type { Clock } from '../common/clock.ts';

/** The number of events per event loop iteration. It equals the largest batch of applied puts. */
const STEP_EVENTS = 1024;

/**
 * Spreads events over event loop iterations, and keeps their order. One range delete can change
 * thousands of keys, and the event of each costs more than its deletion.
 */
export class EventPacer {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  get hasBacklog(): boolean {
    return this.#waiting.length > 0;
  }

  /** Queues a function that publishes an event. Unless there was a backlog, `advance` must follow. */
  add(publish: () => void): void {
    this.#waiting.push(publish);
  }

  /** Publishes the next events. It leaves at most those of one write, so writes cannot outrun it. */
  advance(): void {
    this.flush(Math.max(STEP_EVENTS, this.#waiting.length - RANGE_KEYS_MAX));
    if (!this.hasBacklog || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.defer(() => {
      this.#isScheduled = false;
      this.advance();
    });
  }

  flush(count = this.#waiting.length): void {
    for (const publish of this.#waiting.splice(0, count)) publish();
  }
}
