import type { InterruptionReport } from '../../storage/queue-hooks.ts';
import { ScratchTables } from '../engine/scratch-tables.ts';
import type { Row, Tables } from '../engine/store.ts';
import { readU48BE } from '../engine/u48.ts';
import { CleanupTasks } from './cleanup/cleanup-tasks.ts';
import { AwaitedJobs } from './completed/awaited-jobs.ts';
import { CompletedJobs } from './completed/completed-jobs.ts';
import type { Job } from './job.ts';
import type { Queue } from './queue.ts';
import type { Rules } from './rule-types.ts';
import { QueueCatalog } from './tables/catalog.ts';
import { CatalogFork } from './tables/catalog-fork.ts';
import { Claims } from './tables/claims.ts';
import { FailureReasons } from './tables/failure-reasons.ts';
import { JobKeys } from './tables/job-keys.ts';
import { JobLists } from './tables/job-lists.ts';
import { JobValues } from './tables/job-values.ts';
import { countReasonBytes, decodeListRow } from './tables/list-rows.ts';
import { Locations } from './tables/locations.ts';
import { OnceKeys } from './tables/once-keys.ts';
import { JobProgress } from './tables/progress.ts';
import { fieldOffset, rowRange, SummedTable } from './tables/rows.ts';
import { WallClock } from './tables/wall-clock.ts';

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
  readonly state: { readonly leases: { has(id: number): boolean; hasOwner(id: number): boolean } };
};

export type QueueRules = Rules<QueueDatabase>;

/** Returns the time to record for a job, or 0 if it is unknown. */
export function readWallTime(database: QueueDatabase): number {
  return database.queues.rules.readWallTime(database);
}

/**
 * The work queues of a database (docs/queues.md). A value is written once, to the table `jobs`.
 * Only a small record of the job moves between the lists and claims in the table `queues`:
 *
 *     publish ─► delayed ─► ready ──── take ───► claim ─── ack ───► removed, or completed
 *                   ▲         ▲                    │
 *                   │         └── the lease ends ──┤
 *                   └── retry, repeat, suspect ────┤
 *                            dead ◄── failed ──────┘
 *
 * An isolated suspect waits in the list `isolated` instead of `ready`.
 *
 * Jobs are not keys: they have no revision, and do not enter the change history.
 */
export class QueueStore {
  /** The rules for the next entry. Only compat/versions.ts chooses them. */
  rules: QueueRules;
  readonly catalog: QueueCatalog;
  readonly values: JobValues;
  readonly lists: JobLists;
  readonly claims: Claims;
  readonly completed: CompletedJobs;
  readonly progress: JobProgress;
  readonly awaited = new AwaitedJobs();
  readonly keys: JobKeys;
  readonly onceKeys: OnceKeys;
  readonly tasks: CleanupTasks;
  readonly locations: Locations;
  readonly reasons: FailureReasons;
  readonly wallClock: WallClock;
  /** The table `queues`. */
  readonly index: SummedTable;
  /** See `QueueHooks.activity`. It is cleared before each batch of entries. */
  readonly activity = new Map<string, Set<number>>();
  /** See `QueueHooks.interruptions`. It is cleared at the same time. */
  readonly interruptions: InterruptionReport[] = [];
  /** The term of the entry that is being applied, for `interruptions`. */
  term = 0;
  /** See `JobSizes`. These are not part of the replicated state. */
  endedBytes = 0;
  finishedBytes = 0;
  readonly #source: Pick<Tables, 'open'>;
  readonly #tables: readonly [index: SummedTable, values: SummedTable];

  /** @param fork For a dry run, the state that is otherwise read from the tables. */
  constructor(
    tables: Pick<Tables, 'open'>,
    rules: QueueRules,
    fork?: { readonly catalog: QueueCatalog; readonly nextOnceExpiry: number | null },
  ) {
    const table = tables.open(QUEUE_TABLES.index);
    const valueTable = tables.open(QUEUE_TABLES.values);
    this.catalog = fork?.catalog ?? new QueueCatalog(table);
    const { counters } = this.catalog;
    const index = new SummedTable(table, counters);
    const values = new SummedTable(valueTable, counters);
    // A fork is made inside a transaction, where no table can be opened.
    this.#source = { open: (name) => (name === QUEUE_TABLES.index ? table : valueTable) };
    this.#tables = [index, values];
    this.values = new JobValues(values);
    this.index = index;
    this.rules = rules;
    this.locations = new Locations(index, rules.indexesLocations);
    this.reasons = new FailureReasons(index);
    this.wallClock = new WallClock(index, counters);
    this.lists = new JobLists(index, counters, this.locations, this.wallClock);
    this.claims = new Claims(index, this.locations);
    this.completed = new CompletedJobs(index, this.locations, this.values);
    this.progress = new JobProgress(index, this.catalog);
    this.keys = new JobKeys(index, counters);
    this.onceKeys = new OnceKeys(index, this.catalog, fork?.nextOnceExpiry);
    this.tasks = new CleanupTasks(index, counters);
  }

  /** Returns a copy-on-write view, on which writes can be tried. */
  fork(): QueueStore {
    const state = { catalog: new CatalogFork(this.catalog), nextOnceExpiry: this.onceKeys.next };
    return new QueueStore(new ScratchTables(this.#source), this.rules, state);
  }

  /**
   * Removes what is left of jobs that are in no list or claim.
   *
   * @param queue Null if the jobs no longer count toward any queue.
   */
  discard(queue: Queue | null, runs: readonly Job[]): void {
    for (const run of runs) this.discardDetails(queue, run);
    this.values.remove(runs);
    this.awaited.onDiscarded(runs);
  }

  /** Like `discard`, but keeps the values, which no longer count toward `bytes`. */
  discardDetails(queue: Queue | null, run: Job): void {
    if (queue) queue.bytes -= run.bytes || this.values.measure(run).reduce((a, b) => a + b);
    this.reasons.clear(queue, run);
    this.progress.clear(run);
    if (run.extras.hasKey) this.#discardKey(queue, run.id);
  }

  #discardKey(queue: Queue | null, id: number): void {
    const { successor } = this.keys.remove(queue, id);
    if (successor === null) return;
    this.values.removeSuccessor(id);
    if (queue) queue.bytes -= successor.bytes;
  }

  /** Records that a queue has changed, and that the jobs of `lease` have if one is given. */
  touch(queue: Queue, lease?: number): void {
    this.catalog.touch(queue);
    const leases = this.activity.get(queue.name) ?? new Set();
    this.activity.set(queue.name, leases);
    if (lease !== undefined) leases.add(lease);
  }

  /** Adds the stored rows to `onceBytes` and `reasonBytes` of each queue, and yields between steps. */
  *count(): Iterable<undefined> {
    const [{ catalog }, [index]] = [this, this.#tables];
    const byLists = new Map(catalog.list('', catalog.count).map((queue) => [queue.lists, queue]));
    for (const rows of index.pages(rowRange('dead'))) {
      for (const { key, details } of rows.map(decodeListRow)) {
        const queue = byLists.get(readU48BE(key, fieldOffset(0))) ?? null;
        catalog.addBytes(queue, 'reasonBytes', countReasonBytes(details));
      }
      yield;
    }
    for (const rows of index.pages(rowRange('once'))) {
      for (const { key } of rows) {
        const queue = catalog.findById(readU48BE(key, fieldOffset(0)));
        catalog.addBytes(queue, 'onceBytes', key.length - fieldOffset(1));
      }
      yield;
    }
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
    const { isUpgrading, unlistedFrom } = this.catalog.counters;
    if (this.tasks.count + isUpgrading + unlistedFrom > 0) return now;
    const { ready, delaying } = this.catalog.totals;
    const next = Math.min(
      this.onceKeys.next ?? Number.POSITIVE_INFINITY,
      ready > 0 ? now + BACKLOG_HORIZON_MS : Number.POSITIVE_INFINITY,
      delaying[0]?.dueAt ?? Number.POSITIVE_INFINITY,
      Math.max(now, this.wallClock.next),
    );
    return Number.isFinite(next) ? next : null;
  }

  /** Yields the rows of both tables in their stored form. The catalog must have been flushed. */
  *rows(): Iterable<Row> {
    for (const table of this.#tables) yield* table.rows(null, null);
  }
}
