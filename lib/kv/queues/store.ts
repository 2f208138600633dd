/**
 * The state of the work queues. writes.ts and reads.ts list their operations. A job passes through the
 * folders `publish`, `take` and `settle`, and `retention` removes it after it has ended.
 */

import type { InterruptionReport } from '../../storage/queue-hooks.ts';
import { ScratchTables } from '../engine/scratch-tables.ts';
import type { Row, Tables } from '../engine/store.ts';
import { readU48BE } from '../engine/u48.ts';
import { isSuspect, type Job, sliceRun } from './job.ts';
import { countLabelBytes } from './labels.ts';
import { countRunningBytes, type Queue } from './queue.ts';
import { AwaitedJobs } from './result-replies.ts';
import type { Rules } from './rule-types.ts';
import { CatalogFork, QueueCatalog } from './tables/catalog.ts';
import { type Claim, Claims } from './tables/claims.ts';
import { CleanupTasks } from './tables/cleanup-tasks.ts';
import { CompletedJobs } from './tables/completed-jobs.ts';
import { FailureReasons } from './tables/failure-reasons.ts';
import { GroupGates } from './tables/group-gates.ts';
import { GroupPurges } from './tables/group-purges.ts';
import { GROUP_ROWS, type GroupIndexes, JobGroups, RUNNING_ROWS } from './tables/job-groups.ts';
import { JobKeys, KEY_ROWS, measureEntry } from './tables/job-keys.ts';
import { JobLists } from './tables/job-lists.ts';
import { JobValues } from './tables/job-values.ts';
import { countReasonBytes, decodeListRow, type ListRow } from './tables/list-rows.ts';
import { Locations, readOwner } from './tables/locations.ts';
import { NameIndex } from './tables/name-index.ts';
import { OnceKeys } from './tables/once-keys.ts';
import { JobProgress } from './tables/progress.ts';
import { fieldOffset, ROW_KINDS, rowRange, SummedTable } from './tables/rows.ts';
import { WallClock } from './tables/wall-clock.ts';

const QUEUE_TABLES = { index: 'queues', values: 'jobs' } as const;

/**
 * The deadline that the store reports while jobs are ready, in ms from now. The leader then advances
 * log time once a minute, so that the age of a backlog survives restarts.
 */
const BACKLOG_HORIZON_MS = 240_000;

/** The part of the database that the operations of queues use. */
export type QueueDatabase = {
  readonly queues: QueueStore;
  /** Cluster time in ms (docs/internals/design-decisions.md#time). */
  readonly now: number;
  readonly lagMs: () => number;
  readonly state: { readonly leases: { has(id: number): boolean; hasOwner(id: number): boolean } };
};

/** A job with the claim or the row of a list that holds it. */
export type FoundJob =
  | { readonly job: Job; readonly claim: Claim; readonly row: null }
  | { readonly job: Job; readonly claim: null; readonly row: ListRow };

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
 * An isolated suspect waits in the list `isolated` instead of `ready`, and a job that needs a turn in
 * its group waits in the list `held` first.
 *
 * Jobs are not keys: they have no revision, and do not enter the change history.
 */
export class QueueStore {
  /** The rules for the next entry. Only stored-entries/queue-rules.ts chooses them. */
  rules: QueueRules;
  readonly catalog: QueueCatalog;
  readonly values: JobValues;
  readonly lists: JobLists;
  readonly claims: Claims;
  readonly completed: CompletedJobs;
  readonly progress: JobProgress;
  readonly awaited = new AwaitedJobs();
  readonly keys: JobKeys;
  readonly groups: JobGroups;
  readonly gates: GroupGates;
  readonly purges: GroupPurges;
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
  /** See `QueueHooks.leasesWithRemovals`. So is this. */
  readonly leasesWithRemovals = new Set<number>();
  /** The term of the entry that is being applied, for `interruptions`. */
  term = 0;
  /** See `JobSizes`. These are not part of the replicated state. */
  endedBytes = 0;
  finishedBytes = 0;
  /** See `NoticeHooks.updates`. */
  noticeUpdates = 0;
  readonly isFork: boolean;
  readonly #names: readonly [keys: NameIndex<number>, ...GroupIndexes];
  readonly #source: Pick<Tables, 'open'>;

  /** @param fork For a dry run, the real store, which has state that is not in the tables, and a fork of its catalog. */
  constructor(
    tables: Pick<Tables, 'open'>,
    rules: QueueRules,
    fork?: { readonly base: QueueStore; readonly catalog: QueueCatalog },
  ) {
    const table = tables.open(QUEUE_TABLES.index);
    const valueTable = tables.open(QUEUE_TABLES.values);
    this.catalog = fork?.catalog ?? new QueueCatalog(table);
    const { counters } = this.catalog;
    const index = new SummedTable(table, counters);
    // A fork is made inside a transaction, where no table can be opened.
    this.#source = { open: (name) => (name === QUEUE_TABLES.index ? table : valueTable) };
    this.values = new JobValues(new SummedTable(valueTable, counters));
    this.index = index;
    this.rules = rules;
    this.locations = new Locations(index, rules.indexesLocations);
    this.reasons = new FailureReasons(index);
    this.wallClock = new WallClock(index, counters);
    this.claims = new Claims(index, this.locations);
    this.completed = new CompletedJobs(index, this.locations, this.values);
    this.progress = new JobProgress(index, this.catalog);
    const baseNames = fork ? fork.base.#names : [];
    this.#names = [
      new NameIndex(table, KEY_ROWS, this.catalog, baseNames[0]),
      new NameIndex(table, GROUP_ROWS, this.catalog, baseNames[1]),
      new NameIndex(table, RUNNING_ROWS, this.catalog, baseNames[2]),
    ];
    const [keyNames, ...groupNames] = this.#names;
    this.keys = new JobKeys(index, counters, keyNames);
    this.groups = new JobGroups(index, this.catalog, groupNames, rules.indexesGroups);
    this.gates = new GroupGates(index, this.catalog);
    this.purges = new GroupPurges(index, counters, this.groups, this.keys);
    this.lists = new JobLists(index, counters, this.locations, this.wallClock, this.groups);
    this.isFork = fork !== undefined;
    this.onceKeys = new OnceKeys(index, this.catalog, fork?.base.onceKeys.next);
    this.tasks = new CleanupTasks(index, counters);
  }

  /** Returns a copy-on-write view, on which writes can be tried. */
  fork(): QueueStore {
    const state = { base: this, catalog: new CatalogFork(this.catalog) };
    return new QueueStore(new ScratchTables(this.#source), this.rules, state);
  }

  /** Writes the state that is held only in memory. It requires a transaction. */
  flush(): void {
    for (const names of this.#names) names.flush();
    this.catalog.flush();
  }

  /** Returns the job with this ID, or null if the queue has none. */
  findJob(queue: Queue, id: number): FoundJob | null {
    const found = this.findStoredJob(queue, id);
    return found?.row && this.purges.covers(found.job, found.row) ? null : found;
  }

  /** Like `findJob`, but also finds a job that the purge of its group has yet to reach. */
  findStoredJob(queue: Queue, id: number): FoundJob | null {
    const key = this.locations.find(id);
    if (key === null) return null;
    const row = this.findRow(queue, id, key);
    if (row) return { job: sliceRun(row.run, id - row.run.id, 1), claim: null, row };
    if (key[0] !== ROW_KINDS.claim || readOwner(key) !== queue.id) return null;
    const claim = this.claims.find(queue.id, readU48BE(key, fieldOffset(1)));
    const job = claim?.jobs.find((held) => held.id === id);
    return claim && job ? { job, claim, row: null } : null;
  }

  /** Returns the row of a job that is in a list, or null. */
  findRow(queue: Queue, id: number, key = this.locations.find(id)): ListRow | null {
    const row = key && key[0] !== ROW_KINDS.claim ? this.lists.find(queue, key) : null;
    return row && id >= row.run.id ? row : null;
  }

  /** Returns the ready, delayed or running job that has this key, or null. */
  findKeyHolder(queue: Queue, key: string): FoundJob | null {
    const id = this.keys.findId(queue.id, key);
    const found = id === null ? null : this.findJob(queue, id);
    return found?.row?.list === 'dead' ? null : found;
  }

  /** Returns the ready or delayed job that has this unique key, or null. */
  findUniqueJob(queue: Queue, key: Uint8Array): FoundJob | null {
    const id = this.lists.findUnique(queue, key);
    return id === null ? null : this.findJob(queue, id);
  }

  /** Updates the counts of a queue for jobs that have just entered (1) or left (-1) a claim. */
  countRunning(queue: Queue, claim: Claim, jobs: readonly Job[], sign: 1 | -1): void {
    if (queue.usesGroups === 1) this.groups.trackRunning(claim, jobs, sign);
    const bytesBefore = countRunningBytes(queue);
    queue.running += sign * jobs.length;
    for (const job of jobs) {
      queue.runningBytes += sign * job.bytes;
      queue.runningReasonBytes += sign * this.reasons.measure(job);
      // A job that was isolated at an earlier cluster version may have been taken without being counted.
      if (job.extras.crashes > 0 && isSuspect(job)) queue.runningSuspects += sign;
      queue.runningKeyBytes += sign * countLabelBytes(job.labels);
      if (job.extras.isRemoved) queue.stopping += sign;
      if (!job.extras.hasKey) continue;
      const entry = this.keys.read(job.id);
      if (entry.isListed) queue.runningRepeating += sign;
      queue.runningKeyBytes += sign * measureEntry(entry);
      queue.runningBytes += sign * (entry.successor?.bytes ?? 0);
    }
    this.endedBytes += Math.max(0, bytesBefore - countRunningBytes(queue));
    this.touch(queue, claim.lease);
  }

  /** Removes the jobs that are in `ids` from a claim and from that set, and returns them. */
  detachJobs(queue: Queue, claim: Claim, ids: Set<number>): readonly Job[] {
    const [detached, kept]: [Job[], Job[]] = [[], []];
    for (const job of claim.jobs) (ids.delete(job.id) ? detached : kept).push(job);
    if (detached.length === 0) return detached;
    this.claims.shrink(claim, kept);
    this.countRunning(queue, claim, detached, -1);
    return detached;
  }

  /** Records that a queue has changed, and that the jobs of `lease` have if one is given. */
  touch(queue: Queue, lease?: number): void {
    this.catalog.touch(queue);
    const leases = this.activity.getOrInsertComputed(queue.name, () => new Set());
    if (lease !== undefined) leases.add(lease);
  }

  /** Adds the stored rows to `onceBytes` and `reasonBytes` of each queue, and yields between steps. */
  *count(): Iterable<undefined> {
    const { catalog, index } = this;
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

  /** The earliest time at which a delayed job or the gate of a group may be due, or null. */
  get nextDue(): number | null {
    const next = Math.min(this.catalog.totals.delaying[0]?.dueAt ?? Infinity, this.gates.next);
    return Number.isFinite(next) ? next : null;
  }

  /** Returns the earliest time at which the queues need a clock entry for anything else, or null. */
  nextDeadline(now: number): number | null {
    if (!this.catalog.isUsed) return null;
    const { isUpgrading, unlistedFrom, isIndexingGroups } = this.catalog.counters;
    if (this.tasks.count + isUpgrading + unlistedFrom + isIndexingGroups > 0) return now;
    if (this.wallClock.isRetiming) return now;
    const { ready } = this.catalog.totals;
    const next = Math.min(
      this.onceKeys.next ?? Number.POSITIVE_INFINITY,
      ready > 0 ? now + BACKLOG_HORIZON_MS : Number.POSITIVE_INFINITY,
      Math.max(now, this.wallClock.next),
    );
    return Number.isFinite(next) ? next : null;
  }

  /** Yields the rows of both tables in their stored form. The catalog must have been flushed. */
  *rows(): Iterable<Row> {
    for (const name of Object.values(QUEUE_TABLES)) yield* this.#source.open(name).rows(null, null);
  }
}

const FIRST_EPOCH_MS = Date.UTC(2020, 0);
/** The IDs reserved for each ms, which is more than a cluster uses. At this rate, 48 bits last until 2159. */
const IDS_PER_MS = 64;
/** The highest ID to skip to, so that a clock that is far ahead leaves IDs for later jobs. */
const FIRST_ID_MAX = 2 ** 48 - 2 ** 44;

/**
 * Returns the first of `count` consecutive new job IDs.
 *
 * A restored or recovered cluster does not know which IDs the original went on to use. It therefore
 * skips to an ID that depends on the wall clock, which the original cannot have reached.
 */
export function allocateJobIds({ queues, now }: QueueDatabase, count: number): number {
  const { counters } = queues.catalog;
  const wallMs = counters.isRestored === 1 ? queues.wallClock.estimate(now) : null;
  if (wallMs !== null) {
    const byClock = Math.min((wallMs - FIRST_EPOCH_MS) * IDS_PER_MS, FIRST_ID_MAX);
    counters.lastJob = Math.max(counters.lastJob, byClock);
    counters.isRestored = 0;
  }
  counters.lastJob += count;
  return counters.lastJob - count + 1;
}
