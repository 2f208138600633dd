import type { Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../engine/u48.ts';
import { rowKey, rowRange } from './rows.ts';

/** All queues are kept in memory, so their number is limited. */
export const QUEUES_MAX = 10_000;

/** The stored fields of a queue, in the order of its row, with the values of a new queue. */
export const NEW_QUEUE = {
  /** Identifies the queue in claims and deduplication keys. It is never reused. */
  id: 0,
  /** Identifies the lists of jobs. A purge replaces it, and the old lists are removed later. */
  lists: 0,
  maxAttempts: 5,
  maxBytes: 256 << 20,
  backoff: 1000,
  /** The lengths of the lists (job-lists.ts), and the number of jobs in claims. */
  ready: 0,
  isolated: 0,
  delayed: 0,
  dead: 0,
  running: 0,
  /** The size of the values of all jobs, and of the running ones. */
  bytes: 0,
  runningBytes: 0,
  /** The log time at which the first delayed job is due, if there is one. */
  dueAt: 0,
  published: 0,
  acknowledged: 0,
} as const;

export type Queue = Record<keyof typeof NEW_QUEUE, number> & {
  readonly name: string;
  /**
   * A lower bound of the keys in the ready list. A scan starts there, so that it does not pass the
   * tombstones of earlier takes. It is not stored, and does not affect any result.
   */
  readyFrom: Buffer | null;
  /** Caches the `readyAt` of the oldest ready job. */
  oldestAt: number | null;
};

/** The counters that all queues share, in the order of their row. */
const NEW_COUNTERS = {
  /** The last job ID. */
  lastJob: 0,
  /** The last number that was used for the `id` or the `lists` of a queue. */
  lastNumber: 0,
  tasks: 0,
  onceBytes: 0,
  /** The running checksum of `SummedTable`. */
  sum: 0,
};

export type QueueTotals = {
  readonly jobs: number;
  readonly bytes: number;
  readonly hasReadyJobs: boolean;
  /** The queues that have delayed jobs. */
  readonly delaying: readonly Queue[];
};

const COUNTERS_KEY = rowKey('counters', []);

/**
 * The queues by name. Each is a row of u48 fields, keyed by its name. They change with nearly every
 * entry, so they are written only when the database is.
 */
export class QueueCatalog {
  readonly counters: typeof NEW_COUNTERS;
  readonly #table: Table;
  readonly #byName = new Map<string, Queue>();
  readonly #byId = new Map<number, Queue>();
  readonly #changedNames = new Set<string>();
  #sortedNames: readonly string[] | null = null;
  #totals: QueueTotals | null = null;

  constructor(table: Table) {
    this.#table = table;
    this.counters = decodeFields(NEW_COUNTERS, table.get(COUNTERS_KEY));
    for (const { key, value } of table.rows(...rowRange('queue'))) {
      this.#add(key.toString('utf8', 1), decodeFields(NEW_QUEUE, value));
    }
  }

  get count(): number {
    return this.#byName.size;
  }

  /** False until the first queue is created. The tables are empty until then. */
  get isUsed(): boolean {
    return this.counters.lastNumber > 0;
  }

  /** The caller must call `touch` if it changes the queue. */
  find(name: string): Queue | null {
    return this.#byName.get(name) ?? null;
  }

  findById(id: number): Queue | null {
    return this.#byId.get(id) ?? null;
  }

  create(name: string): Queue {
    const id = this.allocateNumber();
    const queue = this.#add(name, { ...NEW_QUEUE, id, lists: id });
    this.touch(queue);
    return queue;
  }

  allocateNumber(): number {
    this.counters.lastNumber += 1;
    return this.counters.lastNumber;
  }

  remove(queue: Queue): void {
    this.#byName.delete(queue.name);
    this.#byId.delete(queue.id);
    this.#sortedNames = null;
    this.touch(queue);
  }

  touch({ name }: Queue): void {
    this.#changedNames.add(name);
    this.#totals = null;
  }

  /** Returns up to `limit` queues in the order of their names, starting at `from`. */
  list(from: string, limit: number): readonly Queue[] {
    this.#sortedNames ??= [...this.#byName.keys()].sort();
    const first = this.#sortedNames.findIndex((name) => name >= from);
    const names = first < 0 ? [] : this.#sortedNames.slice(first, first + limit);
    return names.map((name) => this.#byName.get(name) as Queue);
  }

  get totals(): QueueTotals {
    if (this.#totals !== null) return this.#totals;
    const totals = { jobs: 0, bytes: 0, hasReadyJobs: false, delaying: [] as Queue[] };
    for (const queue of this.#byName.values()) {
      totals.jobs += queue.ready + queue.isolated + queue.delayed + queue.dead + queue.running;
      totals.bytes += queue.bytes;
      totals.hasReadyJobs ||= queue.ready + queue.isolated > 0;
      if (queue.delayed > 0) totals.delaying.push(queue);
    }
    this.#totals = totals;
    return totals;
  }

  /** Writes the changed queues and the counters. It requires a transaction. */
  flush(): void {
    if (!this.isUsed) return;
    for (const name of this.#changedNames) {
      const [key, queue] = [rowKey('queue', [], Buffer.from(name)), this.#byName.get(name)];
      if (queue) this.#table.put(key, encodeFields(NEW_QUEUE, queue));
      else this.#table.remove(key);
    }
    this.#changedNames.clear();
    this.#table.put(COUNTERS_KEY, encodeFields(NEW_COUNTERS, this.counters));
  }

  #add(name: string, fields: Record<keyof typeof NEW_QUEUE, number>): Queue {
    const queue: Queue = { ...fields, name, readyFrom: null, oldestAt: null };
    this.#byName.set(name, queue);
    this.#byId.set(queue.id, queue);
    this.#sortedNames = null;
    return queue;
  }
}

function encodeFields<Name extends string>(
  layout: Readonly<Record<Name, number>>,
  fields: Readonly<Record<NoInfer<Name>, number>>,
): Buffer {
  return u48s(Object.keys(layout).map((name) => fields[name as Name]));
}

export function decodeFields<Name extends string>(
  layout: Readonly<Record<Name, number>>,
  row: Buffer | null,
): Record<Name, number> {
  if (row === null) return { ...layout };
  const entries = Object.keys(layout).map((name, i) => [name, readU48BE(row, i * U48_BYTES)]);
  return Object.fromEntries(entries);
}
