import type { Logger } from '../util/logger.ts';

/** A fifth of the default timeout of a command. */
const SLOW_MS = 1000;

type Options = { readonly logger: Logger; readonly pause?: () => Promise<void> };

/** Runs work that reads the whole state, and lets the event loop run between its steps. */
export class StepRunner {
  /** Set while any work is unfinished. The state must not change until it resolves. */
  busyUntil: Promise<unknown> | null = null;
  readonly #options: Options;

  /** Without `pause`, all steps run at once. */
  constructor(options: Options) {
    this.#options = options;
  }

  /** Runs the first step before it returns. */
  async run<T>(steps: Generator<undefined, T>): Promise<T> {
    const { pause, logger } = this.#options;
    let step = steps.next();
    while (!step.done && !pause) step = steps.next();
    if (step.done) return step.value;
    const finish = async (startedAt: number): Promise<T> => {
      for (;;) {
        await pause?.();
        const { done, value } = steps.next();
        if (!done) continue;
        const ms = Math.round(performance.now() - startedAt);
        if (ms >= SLOW_MS) logger.warn('state.slow', { ms });
        return value;
      }
    };
    const finished = finish(performance.now());
    const resumed = Promise.allSettled([this.busyUntil, finished]).then(() => {
      if (this.busyUntil === resumed) this.busyUntil = null;
    });
    this.busyUntil = resumed;
    return await finished;
  }
}
