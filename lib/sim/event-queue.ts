type ScheduledEvent = { readonly at: number; readonly run: () => void };

/** Events between two trips of the real event loop: signals and output must get their turn. */
const EVENTS_PER_YIELD = 4096;

/** What will happen when, in simulated ms; what falls on the same moment happens in order. */
export class EventQueue {
  now = 0;
  events = 0;
  #wasCancelled = false;
  /** What is due last comes first, so that the next is taken from the end. */
  readonly #items: ScheduledEvent[] = [];

  after(ms: number, run: () => void): void {
    const at = this.now + Math.max(0, ms);
    let [low, high] = [0, this.#items.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#items[middle] as ScheduledEvent).at > at) low = middle + 1;
      else high = middle;
    }
    this.#items.splice(low, 0, { at, run });
  }

  /** Said by what was due and has been called off meanwhile: it does nothing, and is no event. */
  markCancelled(): void {
    this.#wasCancelled = true;
    this.events -= 1;
  }

  /**
   * Lets things happen until `isOver`, which is asked after each, or until `end`. Each event is over,
   * with all the promises that it settled and all that these settled, before the next one happens: as
   * in a real process, where microtasks are done before the event loop moves on.
   */
  runUntil(end: number, isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let count = 0;
      const next = (): void => {
        try {
          do {
            if (!this.#step(end) || isDone()) return resolve();
            // what did nothing has settled no promise either
          } while (this.#wasCancelled);
        } catch (reason) {
          return reject(reason);
        }
        count += 1;
        void RESOLVED.then(count % EVENTS_PER_YIELD === 0 ? yieldToEventLoop : afterMicrotasks);
      };
      // What is queued for the next tick runs once no microtask is left, however many there will be.
      const afterMicrotasks = (): void => process.nextTick(next);
      const yieldToEventLoop = (): void => {
        setImmediate(next);
      };
      void RESOLVED.then(afterMicrotasks);
    });
  }

  /** @returns false, with the clock at `end`, if nothing happens until then. */
  #step(end: number): boolean {
    const next = this.#items.at(-1);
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

/** Its `then` queues a microtask for a part of what `queueMicrotask` costs. */
const RESOLVED = Promise.resolve();
