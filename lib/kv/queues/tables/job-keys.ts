import type { Repeat } from '../../../protocol/client/queue-operations.ts';
import { PRESENT } from '../../engine/store.ts';
import { readU48BE, u48 } from '../../engine/u48.ts';
import { JOB_BYTES, type Job } from '../job.ts';
import type { Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { Counters } from './catalog.ts';
import type { NameIndex, NameRows } from './name-index.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable, textKey } from './rows.ts';

/** What a publish gives a job, apart from its value. */
export type JobOptions = {
  readonly priority: number;
  /** 0 if the queue's setting applies. */
  readonly maxAttempts: number;
  readonly repeat: Repeat | null;
  readonly publishedAt: number;
  /** The end of the delay in log time and on the wall clock (wall-clock.ts). */
  readonly readyAt: number;
  readonly wallAt: number;
};

/** Asks the leader for the first tick of an expression after a time. */
export type TickQuery = {
  readonly cron: string;
  readonly timeZone: string;
  readonly afterMs: number;
  /** Set if the expression was replaced at this time, so that a later tick does not count. */
  readonly untilMs?: number;
};

/** A run that waits for the current one: a known tick, or one that a replaced expression may have had. */
export type OwedRun = { readonly tickAt: number; readonly refunds: number } | TickQuery;

/** What is stored for a job that has a key. */
export type KeyEntry = {
  readonly queueId: number;
  readonly key: string;
  readonly repeat: Repeat | null;
  /** The tick that the job waits for or runs for, or else a time after which its next tick comes. */
  readonly tick: number;
  /** The serial under which the job waits for the leader to plan its tick, or 0. */
  readonly plan: number;
  /** The replacement that waits for the current run to end, with the size of its value. */
  readonly successor: (JobOptions & { readonly bytes: number }) | null;
  // The rest is unset until cluster version 8.
  /** Whether the job is in the index of repeating jobs. */
  readonly isListed: boolean;
  /** What the plan is for, unless that is the first tick of `repeat` after `tick`. */
  readonly query: TickQuery | null;
  readonly owed: readonly OwedRun[];
  // The rest is 0 until cluster version 11.
  /** The ID of the last stand-in for the job's failed runs (run-end.ts). It may be gone. */
  readonly standIn: number;
  /** For such a letter, the number of runs whose notices wait. */
  readonly notices: number;
};

const NO_SCHEDULE = { repeat: null, tick: 0, plan: 0, isListed: false, query: null, owed: [] };
const NO_STAND_IN = { standIn: 0, notices: 0 };

export const KEY_ROWS: NameRows<number> = {
  kind: 'key',
  encode: u48,
  decode: (row) => readU48BE(row, 0),
};

/**
 * The keys of jobs, which exist from cluster version 7:
 *
 *     key          u48 queue ID    key    ─►  u48 ID of the last job that was given the key
 *     keyEntry     u48 job ID             ─►  the fields of `KeyEntry` as JSON
 *     unplanned    u48 serial             ─►  u48 job ID
 *     repeating    u48 queue ID    u48 job ID
 *
 * The first row can lead to a dead letter or a purged job, and the key is then free (`findKeyHolder`).
 * From cluster version 10, only a job that repeats or may be replaced has an entry. Any other has a label.
 */
export class JobKeys {
  readonly #table: SummedTable;
  readonly #counters: Counters;
  readonly #ids: NameIndex<number>;

  constructor(table: SummedTable, counters: Counters, ids: NameIndex<number>) {
    this.#table = table;
    this.#counters = counters;
    this.#ids = ids;
  }

  findId(queueId: number, key: string): number | null {
    return this.#ids.get(queueId, key);
  }

  /** Returns the key of a single job, or null. */
  findKey({ id, extras, labels }: Job): string | null {
    return extras.hasKey ? this.read(id).key : (labels?.[0]?.key ?? null);
  }

  /** Returns whether a job repeats, or will once its run has ended. */
  repeats({ id, extras }: Job): boolean {
    const entry = extras.hasKey ? this.read(id) : null;
    return (entry?.repeat ?? entry?.successor?.repeat) != null;
  }

  /** Gives a job the key in its label. */
  addLabelled({ queueId, key }: Label, id: number): void {
    if (key === null) return;
    this.#ids.set(queueId, key, id);
    this.#table.addNumberToSum(id);
  }

  /** Frees the key in a job's label, unless a later job has taken it. */
  removeLabelled({ queueId, key }: Label, id: number): void {
    if (key === null || this.findId(queueId, key) !== id) return;
    this.#ids.set(queueId, key, null);
    this.#table.addNumberToSum(id);
  }

  /** Returns the entry of a job, which must have a key. */
  read(id: number): KeyEntry {
    const fields = JSON.parse(this.#table.require(rowKey('keyEntry', [id])).toString());
    const [queueId, key, repeat, tick, plan, successor] = fields;
    const [isListed = false, query = null, owed = [], standIn = 0, notices = 0] = fields.slice(6);
    return { queueId, key, repeat, tick, plan, successor, isListed, query, owed, standIn, notices };
  }

  /** Stores the entry of a new job. @param holdsKey False if the job only shows the key. */
  add(queue: Queue, id: number, key: string, holdsKey: boolean): KeyEntry {
    const entry = { queueId: queue.id, key, successor: null, ...NO_SCHEDULE, ...NO_STAND_IN };
    if (holdsKey) this.#setHolder(queue.id, key, id);
    this.#write(id, entry);
    queue.keyBytes += measureEntry(entry);
    return entry;
  }

  update(queue: Queue, id: number, before: KeyEntry, changes: Partial<KeyEntry>): KeyEntry {
    const after = { ...before, ...changes };
    if (after.plan !== before.plan) {
      this.#removePlan(before);
      after.query = changes.query ?? null;
      if (after.plan > 0) this.#table.put(rowKey('unplanned', [after.plan]), u48(id));
      if (after.plan > 0) this.#counters.unplanned += 1;
    }
    if (after.isListed !== before.isListed) this.#setListed(queue, queue.id, id, after.isListed);
    this.#write(id, after);
    queue.keyBytes += measureEntry(after) - measureEntry(before);
    return after;
  }

  /** Removes and returns the entry of a job. @param queue Null if the job no longer counts toward any. */
  remove(queue: Queue | null, id: number): KeyEntry {
    const entry = this.read(id);
    const { queueId, key } = entry;
    if (this.findId(queueId, key) === id) this.#setHolder(queueId, key, null);
    this.#table.remove(rowKey('keyEntry', [id]));
    this.#removePlan(entry);
    if (entry.isListed) this.#setListed(queue, queueId, id, false);
    if (queue) queue.keyBytes -= measureEntry(entry);
    return entry;
  }

  allocatePlan(): number {
    this.#counters.lastPlan += 1;
    return this.#counters.lastPlan;
  }

  /** Returns the ID of the job that waits for the plan with this serial, or null. */
  findUnplanned(serial: number): number | null {
    const row = this.#table.get(rowKey('unplanned', [serial]));
    return row && readU48BE(row, 0);
  }

  /** Returns up to `limit` jobs that wait for a plan, starting at the serial `from`. */
  listUnplanned(from: number, limit: number): readonly { serial: number; id: number }[] {
    const range = [rowKey('unplanned', [from]), rowRange('unplanned')[1]] as const;
    return this.#table
      .firstRows(range, Math.min(limit, this.#counters.unplanned))
      .map(({ key, value }) => ({
        serial: readU48BE(key, fieldOffset(0)),
        id: readU48BE(value, 0),
      }));
  }

  /** Returns up to `limit` IDs of repeating jobs, starting at `from`. They can include purged jobs. */
  listRepeating(queueId: number, from: number, limit: number): readonly number[] {
    const range = [
      rowKey('repeating', [queueId, from]),
      rowKey('repeating', [queueId + 1]),
    ] as const;
    return this.#table.firstRows(range, limit).map(({ key }) => readU48BE(key, fieldOffset(1)));
  }

  /** Sets the job of a key that is in an entry. Earlier releases must arrive at the same checksum. */
  #setHolder(queueId: number, key: string, id: number | null): void {
    this.#ids.set(queueId, key, id);
    this.#table.addRowToSum(textKey('key', queueId, key), id === null ? null : u48(id));
  }

  #setListed(queue: Queue | null, queueId: number, id: number, isListed: boolean): void {
    if (isListed) this.#table.put(rowKey('repeating', [queueId, id]), PRESENT);
    else this.#table.remove(rowKey('repeating', [queueId, id]));
    if (queue) queue.repeating += isListed ? 1 : -1;
  }

  #removePlan({ plan }: KeyEntry): void {
    if (plan === 0) return;
    this.#table.remove(rowKey('unplanned', [plan]));
    this.#counters.unplanned -= 1;
  }

  #write(id: number, entry: KeyEntry): void {
    const { queueId, key, repeat, tick, plan, successor, isListed, query, owed } = entry;
    const newest = entry.standIn + entry.notices > 0 ? [entry.standIn, entry.notices] : [];
    const hasNewer = isListed || query || owed.length + newest.length > 0;
    const newer = hasNewer ? [isListed, query, owed, ...newest] : [];
    const json = JSON.stringify([queueId, key, repeat, tick, plan, successor, ...newer]);
    this.#table.put(rowKey('keyEntry', [id]), Buffer.from(json));
  }
}

/**
 * Returns the size of an entry that counts against the quota. A successor counts as a job of its own,
 * so that the end of the run needs no more space, even if it leaves a dead letter.
 */
export function measureEntry({ key, repeat, successor }: KeyEntry): number {
  const keyBytes = Buffer.byteLength(key);
  const successorBytes = successor ? JOB_BYTES + keyBytes + measureRepeat(successor.repeat) : 0;
  return keyBytes + measureRepeat(repeat) + successorBytes;
}

function measureRepeat(repeat: Repeat | null): number {
  return repeat && 'cron' in repeat ? Buffer.byteLength(repeat.cron + repeat.timeZone) : 0;
}
