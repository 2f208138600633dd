/** Runs asynchronous jobs one at a time, in the order in which they were submitted. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  /** Runs `job` after all earlier jobs have settled, and returns its result. */
  run<T>(job: () => Promise<T>): Promise<T> {
    const done = this.#last.then(job);
    // The caller receives any failure through `done`. It must not prevent the next job from
    // running.
    this.#last = done.catch(() => undefined);
    return done;
  }
}
