import { countJobs, countRunningBytes, countStoredBytes, type Queue } from '../queue.ts';

const SUMS = [
  'jobs',
  'running',
  'ready',
  'bytes',
  'storedBytes',
  'runningBytes',
  'completed',
  'completedBytes',
  'keepingCompleted',
] as const;

/** What a queue has contributed to the totals. `dueAt` is null if it had no delayed job. */
type Share = Readonly<Record<(typeof SUMS)[number], number>> & { readonly dueAt: number | null };

/** The sums over all queues. They are updated by difference, so that a write costs the same with any number of queues. */
export class QueueTotals {
  jobs = 0;
  running = 0;
  ready = 0;
  bytes = 0;
  /** The size that counts against the quota. */
  storedBytes = 0;
  /** The part of that size that the running jobs will free. */
  runningBytes = 0;
  completed = 0;
  completedBytes = 0;
  /** The number of queues that have `keepCompleted`. */
  keepingCompleted = 0;
  /** The queues that have delayed jobs, ordered by `dueAt` and then by `id`, as on every node. */
  readonly delaying: Queue[] = [];
  readonly #shares = new Map<Queue, Share>();

  /** Replaces the share of a queue with its current one, or with nothing if it was deleted. */
  update(queue: Queue, exists: boolean): void {
    const [before, after] = [this.#shares.get(queue), exists ? measure(queue) : undefined];
    for (const sum of SUMS) this[sum] += (after?.[sum] ?? 0) - (before?.[sum] ?? 0);
    const [from, to] = [before?.dueAt ?? null, after?.dueAt ?? null];
    if (from !== to && from !== null) this.delaying.splice(this.#findPosition(queue, from), 1);
    if (from !== to && to !== null) this.delaying.splice(this.#findPosition(queue, to), 0, queue);
    if (after) this.#shares.set(queue, after);
    else this.#shares.delete(queue);
  }

  #findPosition({ id }: Queue, dueAt: number): number {
    let [low, high] = [0, this.delaying.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = this.delaying[middle] as Queue;
      const order = (this.#shares.get(other)?.dueAt as number) - dueAt || other.id - id;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function measure(queue: Queue): Share {
  return {
    jobs: countJobs(queue),
    running: queue.running,
    ready: queue.ready + queue.isolated,
    bytes: queue.bytes,
    storedBytes: countStoredBytes(queue),
    runningBytes: countRunningBytes(queue),
    completed: queue.completed,
    completedBytes: queue.completedBytes,
    keepingCompleted: queue.completedList > 0 ? 1 : 0,
    dueAt: queue.delayed > 0 ? queue.dueAt : null,
  };
}
