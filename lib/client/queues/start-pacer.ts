import type { ClientClock } from '../clock.ts';

/** A worker lets the event loop run once its handlers have blocked it for this long. */
const SLICE_MS = 25;
const GROWTH_MAX = 16;

/**
 * Starts the jobs of a take. Handlers that block would otherwise run back to back, and together keep the
 * lease from being renewed. The pacer starts them in groups, whose size follows the time that they took.
 */
export class StartPacer {
  readonly #clock: ClientClock;
  #groupSize = 1;

  constructor(clock: ClientClock) {
    this.#clock = clock;
  }

  /** Calls `start` for each item, and resolves after the last call. */
  async run<Item>(items: readonly Item[], start: (item: Item) => void): Promise<void> {
    const clock = this.#clock;
    let sliceEndMs = clock.now() + SLICE_MS;
    for (let next = 0; ; ) {
      const [first, startMs] = [next, clock.now()];
      do start(items[next++] as Item);
      while (next < items.length && next - first < this.#groupSize && clock.now() < sliceEndMs);
      // A handler may block only after its first `await`, so the measurement waits for those callbacks.
      const measure = (): void => this.#adapt(next - first, clock.now() - startMs);
      clock.next(measure);
      if (next === items.length) return;
      await new Promise<void>((resolve) => clock.next(resolve));
      if (clock.now() < sliceEndMs) continue;
      await new Promise<void>((resolve) => clock.defer(resolve));
      sliceEndMs = clock.now() + SLICE_MS;
    }
  }

  #adapt(count: number, elapsedMs: number): void {
    const fitting = Math.floor((count * SLICE_MS) / elapsedMs);
    this.#groupSize = Math.max(1, Math.min(fitting, Math.max(this.#groupSize, count * GROWTH_MAX)));
  }
}
