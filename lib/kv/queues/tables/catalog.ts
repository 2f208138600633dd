import type { ErrorReply } from '../../../protocol/client/request.ts';
import { bisect } from '../../../util/bisect.ts';
import { ScratchTable } from '../../engine/scratch-tables.ts';
import type { Table } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import { OwnerCounts } from '../../owners.ts';
import { queueShareUsed, tooManyQueues } from '../../stored-errors.ts';
import { NO_DOWNTIME } from '../../time/downtime.ts';
import {
  countJobs,
  countRunningBytes,
  countState,
  countStoredBytes,
  NEW_QUEUE,
  QUEUE_FIELDS_MIN,
  type Queue,
  UNSTORED_FIELDS,
} from '../queue.ts';
import { fieldOffset, rowKey, rowRange } from './rows.ts';

/** The most queues in a database. Their number is limited because all of them are kept in memory. */
export const QUEUES_MAX = 10_000;

/** Returns the error that creating a queue would produce, or null. */
export function findCreationError(
  { count, owners }: Pick<QueueCatalog, 'count' | 'owners'>,
  { queue, owner }: { readonly queue: string; readonly owner: number | null },
): ErrorReply | null {
  if (count >= QUEUES_MAX) return tooManyQueues(queue, QUEUES_MAX);
  if (!owner || owners.hasRoom(owner, count, QUEUES_MAX)) return null;
  return queueShareUsed(queue, owners.count(owner), QUEUES_MAX);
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
  // The rest is 0 until cluster version 6.
  /** Orders the jobs that go to the end of a list after their publish (job-lists.ts). */
  lastRequeue: 0,
  /** 1 while location-upgrade.ts has work left. */
  isUpgrading: 0,
  /** 1 from a change of the cluster ID until the next job ID is allocated (`allocateJobIds`). */
  isRestored: 0,
  /** The last estimate of the wall clock, and its cluster time (wall-clock.ts). */
  wallMs: 0,
  wallLogTime: 0,
  /** The number of deadlines on the wall clock. None of them is before `wallDueAt`. */
  wallDeadlines: 0,
  wallDueAt: 0,
  // The rest is 0 until cluster version 7.
  /** Grows whenever a job that is not isolated is suspected of a crash (crashes.ts). */
  suspects: 0,
  /** Orders the dead letters that have the same time. */
  lastDeath: 0,
  /** The number of jobs that wait for the leader to plan a tick, and the last serial (job-keys.ts). */
  unplanned: 0,
  lastPlan: 0,
  // The rest is 0 until cluster version 8.
  /** The job ID at which repeating-upgrade.ts continues, or 0 if it has no work left. */
  unlistedFrom: 0,
  // The rest is 0 until cluster version 10.
  /** The space that new notices may take plus 1, or 0 if no leader has limited it (notices.ts). */
  noticeRoom: 0,
  // The rest is 0 until cluster version 11.
  /** 1 while group-upgrade.ts has work left. */
  isIndexingGroups: 0,
  /** No deadline of a gate is before this time (group-gates.ts). It is 0 if there is none. */
  gateDueAt: 0,
  ...NO_DOWNTIME,
  /** No job with an earlier deadline on the wall clock is left (retiming.ts). It is 1 once none is. */
  retimedUntil: 0,
};
const COUNTER_FIELDS_MIN = 5;

export type Counters = typeof NEW_COUNTERS;

const COUNTERS_KEY = rowKey('counters', []);

/**
 * The queues by name. Each is a row of u48 fields, keyed by its name. They change with nearly every
 * entry, so they are written only when the database is. The setting that is not a number is written at once:
 *
 *     deadLetterQueue    u48 queue ID    ─►  the name of the other queue
 */
export class QueueCatalog {
  readonly counters: Counters;
  readonly owners: OwnerCounts;
  readonly #table: Table;
  readonly #byName = new Map<string, Queue>();
  readonly #byId = new Map<number, Queue>();
  readonly #changedNames = new Set<string>();
  #sortedNames: readonly string[] | null = null;
  readonly #totals = new QueueTotals();
  /** The queues whose changes `#totals` lacks. */
  readonly #uncounted = new Set<Queue>();

  constructor(table: Table, baseOwners?: OwnerCounts) {
    this.owners = new OwnerCounts(baseOwners);
    this.#table = table;
    this.counters = decodeFields(NEW_COUNTERS, table.get(COUNTERS_KEY));
    for (const { key, value } of table.rows(...rowRange('queue'))) {
      const name = key.toString('utf8', 1);
      const queue = this.add({ ...decodeFields(NEW_QUEUE, value), name, ...UNSTORED_FIELDS });
      this.owners.add(queue.owner, 1);
    }
    for (const { key, value } of table.rows(...rowRange('deadLetterQueue'))) {
      const queue = this.#byId.get(readU48BE(key, fieldOffset(0))) as Queue;
      queue.deadLetterQueue = value.toString();
    }
  }

  get count(): number {
    return this.#byName.size;
  }

  /** False while there is nothing to store, which is usually until the first queue is created. */
  get isUsed(): boolean {
    const { lastNumber, isRestored, wallMs } = this.counters;
    return lastNumber + isRestored + wallMs > 0;
  }

  /** Returns the queue with this name, or null. The caller must call `touch` if it changes the queue. */
  find(name: string): Queue | null {
    return this.#byName.get(name) ?? null;
  }

  findById(id: number): Queue | null {
    return this.#byId.get(id) ?? null;
  }

  create(name: string, owner = 0): Queue {
    const id = this.allocateNumber();
    const queue = this.add({ ...NEW_QUEUE, id, lists: id, owner, name, ...UNSTORED_FIELDS });
    this.owners.add(owner, 1);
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
    this.owners.add(queue.owner, -1);
    this.#sortedNames = null;
    this.touch(queue);
  }

  touch(queue: Queue): void {
    this.#changedNames.add(queue.name);
    this.#uncounted.add(queue);
  }

  /** Adds to a size that is not stored. It does nothing if the queue has been deleted. */
  addBytes(queue: Queue | null, size: 'onceBytes' | 'reasonBytes', bytes: number): void {
    if (queue === null) return;
    queue[size] += bytes;
    this.#uncounted.add(queue);
  }

  /** Returns up to `limit` queues in the order of their names, starting at `from`. */
  list(from: string, limit: number): readonly Queue[] {
    this.#sortedNames ??= [...this.#byName.keys()].sort();
    const first = this.#sortedNames.findIndex((name) => name >= from);
    const names = first < 0 ? [] : this.#sortedNames.slice(first, first + limit);
    return names.map((name) => this.#byName.get(name) as Queue);
  }

  get totals(): Readonly<QueueTotals> {
    if (this.#uncounted.size === 0) return this.#totals;
    for (const queue of this.#uncounted) this.#totals.update(queue, this.#byId.has(queue.id));
    this.#uncounted.clear();
    return this.#totals;
  }

  /** Writes the changed queues and the counters. It requires a transaction. */
  flush(): void {
    if (!this.isUsed) return;
    for (const name of this.#changedNames) {
      const [key, queue] = [rowKey('queue', [], Buffer.from(name)), this.#byName.get(name)];
      if (queue) this.#table.put(key, encodeFields(NEW_QUEUE, queue, QUEUE_FIELDS_MIN));
      else this.#table.remove(key);
    }
    this.#changedNames.clear();
    this.#table.put(COUNTERS_KEY, encodeFields(NEW_COUNTERS, this.counters, COUNTER_FIELDS_MIN));
  }

  protected add(queue: Queue): Queue {
    this.#byName.set(queue.name, queue);
    this.#byId.set(queue.id, queue);
    this.#uncounted.add(queue);
    this.#sortedNames = null;
    return queue;
  }
}

/** Encodes a row without trailing zeros beyond `countMin`, so it has its older form until a later field is used. */
function encodeFields<Name extends string>(
  layout: Readonly<Record<Name, number>>,
  fields: Readonly<Record<NoInfer<Name>, number>>,
  countMin: number,
): Buffer {
  const values = Object.keys(layout).map((name) => fields[name as Name]);
  while (values.length > countMin && values.at(-1) === 0) values.pop();
  return u48s(values);
}

export function decodeFields<Name extends string>(
  layout: Readonly<Record<Name, number>>,
  row: Buffer | null,
): Record<Name, number> {
  if (row === null) return { ...layout };
  const read = (at: number): number => (at < row.length ? readU48BE(row, at) : 0);
  const entries = Object.keys(layout).map((name, i) => [name, read(i * U48_BYTES)]);
  return Object.fromEntries(entries);
}

/** What a queue has contributed to the totals. `dueAt` is null if it had no delayed job. */
type Share = ReturnType<typeof measure>;
type Sum = Exclude<keyof Share, 'dueAt'>;

const SUMS = Object.keys(measure({ ...NEW_QUEUE, name: '', ...UNSTORED_FIELDS })).filter(
  (name) => name !== 'dueAt',
) as readonly Sum[];

/** The sums over all queues. They are updated by difference, so that a write costs the same with any number of queues. */
class QueueTotals {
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
  /** The number of queues that have `deadLetterQueue`. */
  forwarding = 0;
  /** The queues that have unforwarded dead letters, each with an object that every change of the queue replaces. */
  readonly unforwarded = new Map<Queue, object>();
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
    // A changed queue goes last, so that busy ones cannot keep the leader from examining the others.
    if (this.unforwarded.size > 0) this.unforwarded.delete(queue);
    if (after && queue.unforwarded > 0) this.unforwarded.set(queue, after);
  }

  #findPosition({ id }: Queue, dueAt: number): number {
    return bisect(0, this.delaying.length, (at) => {
      const other = this.delaying[at] as Queue;
      return ((this.#shares.get(other)?.dueAt as number) - dueAt || other.id - id) < 0;
    });
  }
}

function measure(queue: Queue) {
  return {
    jobs: countJobs(queue),
    running: queue.running,
    ready: countState(queue, 'ready'),
    bytes: queue.bytes,
    storedBytes: countStoredBytes(queue),
    runningBytes: countRunningBytes(queue),
    completed: queue.completed,
    completedBytes: queue.completedBytes,
    keepingCompleted: queue.completedList > 0 ? 1 : 0,
    forwarding: queue.deadLetterQueue === '' ? 0 : 1,
    dueAt: queue.delayed > 0 ? queue.dueAt : null,
  };
}

/**
 * A catalog for a dry run. It copies a queue from its base when the queue is first used, so its cost
 * does not depend on the number of queues. It supports only what writes need, so it cannot list them.
 */
export class CatalogFork extends QueueCatalog {
  readonly #base: QueueCatalog;
  /** The names that were looked up in the base. */
  readonly #usedNames = new Set<string>();
  #copiedCount = 0;

  constructor(base: QueueCatalog) {
    super(new ScratchTable(null), base.owners);
    this.#base = base;
    Object.assign(this.counters, base.counters);
  }

  override get count(): number {
    return this.#base.count - this.#copiedCount + super.count;
  }

  override find(name: string): Queue | null {
    if (this.#usedNames.has(name)) return super.find(name);
    this.#usedNames.add(name);
    const original = this.#base.find(name);
    if (original === null) return null;
    this.#copiedCount += 1;
    return this.add({ ...original });
  }

  override findById(id: number): Queue | null {
    const original = this.#base.findById(id);
    if (original !== null) this.find(original.name);
    return super.findById(id);
  }

  /** The change in the stored size of the queues, compared with the base. */
  get growth(): number {
    const sizeOf = (queue: Queue | null): number => (queue ? countStoredBytes(queue) : 0);
    const growthOf = (name: string) => sizeOf(this.find(name)) - sizeOf(this.#base.find(name));
    return this.#usedNames.values().reduce((sum, name) => sum + growthOf(name), 0);
  }
}
