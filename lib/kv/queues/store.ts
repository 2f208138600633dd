import type { Row, Tables } from '../engine/store.ts';
import { type Queue, QueueCatalog } from './catalog.ts';
import { Claims } from './claims.ts';
import { CleanupTasks } from './cleanup-tasks.ts';
import { JobLists } from './job-lists.ts';
import { JobValues } from './job-values.ts';
import { OnceKeys } from './once-keys.ts';
import { SummedTable } from './rows.ts';

export const QUEUE_TABLES = { index: 'queues', values: 'jobs' } as const;

/**
 * While jobs are ready, the store claims that something expires this far ahead. The leader then
 * advances log time once a minute, so that the age of a backlog survives restarts.
 */
const BACKLOG_HORIZON_MS = 240_000;

/** The part of the database that the operations of queues use. */
export type QueueDatabase = {
  readonly queues: QueueStore;
  /** Log time in ms. */
  readonly now: number;
  readonly lagMs: () => number;
  readonly state: { readonly leases: { find(id: number): unknown } };
};

/**
 * The work queues of a database (docs/queues.md). A value is written once, to the table `jobs`.
 * Only a small record of the job moves between the lists and claims in the table `queues`:
 *
 *     publish ─► delayed ─► ready ──── take ───► claim ─── ack ───► removed
 *                   ▲         ▲                    │
 *                   └─ retry ─┴── unused, revoked ─┤
 *                          isolated ◄── expired ───┤
 *                            dead ◄── failed ──────┘
 *
 * Jobs are not keys: they have no revision, and do not enter the change history.
 */
export class QueueStore {
  readonly catalog: QueueCatalog;
  readonly values: JobValues;
  readonly lists: JobLists;
  readonly claims: Claims;
  readonly onceKeys: OnceKeys;
  readonly tasks: CleanupTasks;
  /** See `QueueHooks.activity`. It is cleared before each batch of entries. */
  readonly activity = new Map<string, Set<number>>();
  readonly #tables: readonly SummedTable[];

  constructor(tables: Tables) {
    const table = tables.open(QUEUE_TABLES.index);
    this.catalog = new QueueCatalog(table);
    const { counters } = this.catalog;
    const index = new SummedTable(table, counters);
    const values = new SummedTable(tables.open(QUEUE_TABLES.values), counters);
    this.#tables = [index, values];
    this.values = new JobValues(values);
    this.lists = new JobLists(index);
    this.claims = new Claims(index);
    this.onceKeys = new OnceKeys(index, counters);
    this.tasks = new CleanupTasks(index, counters);
  }

  /** Records that a queue has changed, and that the jobs of `lease` have if one is given. */
  touch(queue: Queue, lease?: number): void {
    this.catalog.touch(queue);
    const leases = this.activity.get(queue.name) ?? new Set();
    this.activity.set(queue.name, leases);
    if (lease !== undefined) leases.add(lease);
  }

  /** The size of the values and deduplication keys, which counts against the quota. */
  get storedBytes(): number {
    return this.catalog.totals.bytes + this.catalog.counters.onceBytes;
  }

  /** The numbers that a digest includes. There are none until the first queue is created. */
  get digestCounters(): readonly number[] {
    if (!this.catalog.isUsed) return [];
    const { totals, counters, count } = this.catalog;
    return [counters.sum, count, totals.jobs, totals.bytes];
  }

  /** Returns the earliest log time at which the queues need a clock entry, or null. */
  nextDeadline(now: number): number | null {
    if (!this.catalog.isUsed) return null;
    if (this.tasks.count > 0) return now;
    const { hasReadyJobs, delaying } = this.catalog.totals;
    let next = this.onceKeys.next ?? Number.POSITIVE_INFINITY;
    if (hasReadyJobs) next = Math.min(next, now + BACKLOG_HORIZON_MS);
    for (const { dueAt } of delaying) next = Math.min(next, dueAt);
    return Number.isFinite(next) ? next : null;
  }

  /** Yields the rows of both tables in their stored form. The catalog must have been flushed. */
  *rows(): Iterable<Row> {
    for (const table of this.#tables) yield* table.rows(null, null);
  }
}
