import TinyQueue from 'tinyqueue';

/** `order` breaks ties between equal times, because a heap is not stable. */
type ScheduledEvent = { readonly at: number; readonly order: number; readonly run: () => void };

/** Yield to the real event loop after this many events, so that signals and output are handled. */
const EVENTS_PER_YIELD = 4096;

/** The simulated clock and its scheduled events. Events with the same time run in FIFO order. */
export class EventQueue {
  now = 0;
  events = 0;
  #wasCancelled = false;
  #scheduled = 0;
  readonly #items = new TinyQueue<ScheduledEvent>([], (a, b) => a.at - b.at || a.order - b.order);

  after(ms: number, run: () => void): void {
    this.#scheduled += 1;
    this.#items.push({ at: this.now + Math.max(0, ms), order: this.#scheduled, run });
  }

  /** Called by an event that was cancelled and does nothing, so that it is not counted. */
  markCancelled(): void {
    this.#wasCancelled = true;
    this.events -= 1;
  }

  /**
   * Runs events until time `end`, or until `isDone` returns true after an event. As in a real
   * process, all microtasks that an event causes finish before the next event runs.
   */
  runUntil(end: number, isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let count = 0;
      const next = (): void => {
        try {
          do {
            if (!this.#step(end) || isDone()) return resolve();
            // A cancelled event queues no microtasks, so there is nothing to wait for.
          } while (this.#wasCancelled);
        } catch (reason) {
          return reject(reason);
        }
        count += 1;
        void RESOLVED.then(count % EVENTS_PER_YIELD === 0 ? yieldToEventLoop : afterMicrotasks);
      };
      // A `nextTick` callback that is queued from a microtask runs once the microtask queue is
      // empty.
      const afterMicrotasks = (): void => process.nextTick(next);
      const yieldToEventLoop = (): void => {
        setImmediate(next);
      };
      void RESOLVED.then(afterMicrotasks);
    });
  }

  /**
   * Runs the next event. If none is due by `end`, advances the clock to `end` and returns false.
   */
  #step(end: number): boolean {
    const next = this.#items.peek();
    if (!next || next.at > end) {
      this.now = end;
      return false;
    }
    this.#items.pop();
    this.now = next.at;
    this.events += 1;
    this.#wasCancelled = false;
    next.run();
    return true;
  }
}

/** Calling `then` on this promise queues a microtask more cheaply than `queueMicrotask`. */
const RESOLVED = Promise.resolve();
