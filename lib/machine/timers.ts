type Timer = { readonly key: string; readonly at: number };

/**
 * Orders replicated timers by due time, and by key at equal times, so that all nodes fire them in
 * the same order. The heap keeps cancelled and moved timers until they reach its top.
 */
export class TimerQueue {
  readonly #dueTimes: Map<string, number>;
  #heap: Timer[] = [];

  /** @param dueTimes the log time of each timer, which is part of the replicated state. */
  constructor(dueTimes: Map<string, number>) {
    this.#dueTimes = dueTimes;
    this.#rebuild();
  }

  /** The timer that is due first. */
  get first(): Timer | undefined {
    for (let [top] = this.#heap; top !== undefined; [top] = this.#heap) {
      if (this.#dueTimes.get(top.key) === top.at) return top;
      this.#removeTop();
    }
    return undefined;
  }

  set(key: string, at: number): void {
    this.#dueTimes.set(key, at);
    if (this.#heap.length > 2 * this.#dueTimes.size + 64) this.#rebuild();
    else this.#push({ key, at });
  }

  cancel(key: string): void {
    this.#dueTimes.delete(key);
  }

  #rebuild(): void {
    this.#heap = [];
    for (const [key, at] of this.#dueTimes) this.#push({ key, at });
  }

  #push(timer: Timer): void {
    const heap = this.#heap;
    let position = heap.length;
    for (; position > 0; position = (position - 1) >> 1) {
      const parent = heap[(position - 1) >> 1] as Timer;
      if (!isBefore(timer, parent)) break;
      heap[position] = parent;
    }
    heap[position] = timer;
  }

  #removeTop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Timer;
    if (heap.length === 0) return;
    let position = 0;
    for (let child = 1; child < heap.length; child = 2 * position + 1) {
      const sibling = heap[child + 1];
      if (sibling !== undefined && isBefore(sibling, heap[child] as Timer)) child += 1;
      if (!isBefore(heap[child] as Timer, last)) break;
      heap[position] = heap[child] as Timer;
      position = child;
    }
    heap[position] = last;
  }
}

function isBefore(a: Timer, b: Timer): boolean {
  return a.at < b.at || (a.at === b.at && a.key < b.key);
}
