import type { Millis } from '../../raft/types.ts';
import type { Clock } from './clock.ts';

/** A restartable one-shot timer on an injected clock. At most one timeout is pending at a time. */
export class Timer {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #onTimeout: () => void;
  #cancel: (() => void) | null = null;

  constructor(clock: Pick<Clock, 'after'>, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  get isPending(): boolean {
    return this.#cancel !== null;
  }

  /** Schedules the timeout and cancels the pending one, if any. */
  start(delayMs: Millis): void {
    this.#cancel?.();
    this.#cancel = this.#clock.after(delayMs, this.#fire);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
  }

  readonly #fire = (): void => {
    this.#cancel = null;
    this.#onTimeout();
  };
}
