import type { Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../engine/u48.ts';
import { JOB_BYTES } from './job.ts';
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
  /**
   * The sizes of the deduplication keys and of the long reasons of dead letters. They are not
   * stored, so they include older rows only after `QueueStore.count`.
   */
  onceBytes: number;
  reasonBytes: number;
};

/** The initial values of the fields of a queue that are not stored. */
export const UNSTORED_FIELDS = { readyFrom: null, oldestAt: null, onceBytes: 0, reasonBytes: 0 };

const QUEUE_ROW_BYTES = Object.keys(NEW_QUEUE).length * U48_BYTES;

function countJobs({ ready, isolated, delayed, dead, running }: Queue): number {
  return ready + isolated + delayed + dead + running;
}

/**
 * Returns the size of a queue that counts against the quota. The record of a job counts in every
 * state, so that taking or returning a job adds nothing.
 */
export function countStoredBytes(queue: Queue): number {
  const { name, bytes, onceBytes, reasonBytes } = queue;
  const jobBytes = bytes + countJobs(queue) * JOB_BYTES;
  return Buffer.byteLength(name) + QUEUE_ROW_BYTES + jobBytes + onceBytes + reasonBytes;
}

/** The counters that all queues share, in the order of their row. */
const NEW_COUNTERS = {
  /** The last job ID. */
  lastJob: 0,
  /** The last number that was used for the `id` or the `lists` of a queue. */
  lastNumber: 0,
  tasks: 0,
  /** The size of all deduplication keys, including those of deleted queues. */
  onceBytes: 0,
  /** The running checksum of `SummedTable`. */
  sum: 0,
};

export type QueueTotals = {
  readonly jobs: number;
  readonly running: number;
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
  #storedBytes: number | null = null;

  constructor(table: Table) {
    this.#table = table;
    this.counters = decodeFields(NEW_COUNTERS, table.get(COUNTERS_KEY));
    for (const { key, value } of table.rows(...rowRange('queue'))) {
      const name = key.toString('utf8', 1);
      this.add({ ...decodeFields(NEW_QUEUE, value), name, ...UNSTORED_FIELDS });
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
    const queue = this.add({ ...NEW_QUEUE, id, lists: id, name, ...UNSTORED_FIELDS });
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
    this.#storedBytes = null;
  }

  /** Adds to a size that is not stored. It does nothing if the queue has been deleted. */
  addBytes(queue: Queue | null, size: 'onceBytes' | 'reasonBytes', bytes: number): void {
    if (queue === null) return;
    queue[size] += bytes;
    this.#storedBytes = null;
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
    const totals = { jobs: 0, running: 0, bytes: 0, hasReadyJobs: false, delaying: [] as Queue[] };
    for (const queue of this.#byName.values()) {
      totals.jobs += countJobs(queue);
      totals.running += queue.running;
      totals.bytes += queue.bytes;
      totals.hasReadyJobs ||= queue.ready + queue.isolated > 0;
      if (queue.delayed > 0) totals.delaying.push(queue);
    }
    this.#totals = totals;
    return totals;
  }

  /** The size of all queues that counts against the quota. */
  get storedBytes(): number {
    if (this.#storedBytes !== null) return this.#storedBytes;
    let bytes = 0;
    for (const queue of this.#byName.values()) bytes += countStoredBytes(queue);
    this.#storedBytes = bytes;
    return bytes;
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

  protected add(queue: Queue): Queue {
    this.#byName.set(queue.name, queue);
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
