type Group = { running: number; readonly waiting: Set<() => void> };

/** Limits the number of tasks with the same name that run at once. Tasks start in order. */
export class ConcurrencyLimit {
  readonly #max: number;
  readonly #groups = new Map<string, Group>();

  constructor(max: number) {
    this.#max = max;
  }

  async run<T>(name: string, task: () => Promise<T>): Promise<T> {
    const group = this.#groups.get(name) ?? { running: 0, waiting: new Set() };
    this.#groups.set(name, group);
    if (group.running < this.#max) group.running += 1;
    else await new Promise<void>((start) => group.waiting.add(start));
    try {
      return await task();
    } finally {
      const [next] = group.waiting;
      if (next) {
        group.waiting.delete(next);
        next();
      } else if (--group.running === 0) this.#groups.delete(name);
    }
  }
}
