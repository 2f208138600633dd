import type { FeatureEnvironment } from '../leases/environment.ts';

/** A worker lets the event loop run once its handlers have blocked it for this long. */
const SLICE_MS = 25;
const GROWTH_MAX = 16;

/** The jobs that wait to be started. */
export type Backlog = {
  /** Whether a job is waiting and has a free slot. */
  canStart(): boolean;
  startNext(): void;
};

/**
 * Starts the jobs that a worker has taken. Handlers that block would otherwise run back to back, and
 * together keep the lease from being renewed. The pacer starts them in groups, whose size follows the time
 * that they took.
 */
export class StartPacer {
  readonly #environment: FeatureEnvironment;
  readonly #backlog: Backlog;
  #groupSize = 1;
  #sliceEndMs = 0;

  constructor(environment: FeatureEnvironment, backlog: Backlog) {
    this.#environment = environment;
    this.#backlog = backlog;
  }

  /** Whether a job may start without letting the event loop run first. */
  get hasTime(): boolean {
    return this.#environment.clock.now() < this.#sliceEndMs;
  }

  /** Starts jobs until none can start. Call it when the event loop has just run. */
  async run(): Promise<void> {
    const [{ clock }, backlog] = [this.#environment, this.#backlog];
    this.#sliceEndMs = clock.now() + SLICE_MS;
    while (backlog.canStart()) {
      const startMs = clock.now();
      let count = 0;
      do backlog.startNext();
      while (++count < this.#groupSize && backlog.canStart() && this.hasTime);
      // A handler may block only after its first `await`, so the measurement waits for those callbacks.
      clock.next(() => this.#adapt(count, clock.now() - startMs));
      if (!backlog.canStart()) return;
      await new Promise<void>((resolve) => clock.next(resolve));
      if (!this.hasTime) await this.yield();
    }
  }

  /** Sends the acknowledgements so far, which the next handler could hold up, and lets the event loop run. */
  async yield(): Promise<void> {
    const { client, clock } = this.#environment;
    client.flushNow?.();
    await new Promise<void>((resolve) => clock.defer(resolve));
    this.#sliceEndMs = clock.now() + SLICE_MS;
  }

  #adapt(count: number, elapsedMs: number): void {
    const fitting = Math.floor((count * SLICE_MS) / elapsedMs);
    this.#groupSize = Math.max(1, Math.min(fitting, Math.max(this.#groupSize, count * GROWTH_MAX)));
  }
}
