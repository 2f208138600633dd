import { PRESENT } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import { decodeFields, type QueueCatalog } from './catalog.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable, textKey } from './rows.ts';

/** The stored fields of a gate, in the order of its row. */
const NEW_GATE = {
  /** The time at which the pause ends, or 0. */
  pausedUntil: 0,
  /** The times at which the latest period begins and ends, and its number of deliveries. */
  periodStart: 0,
  periodEnd: 0,
  deliveries: 0,
  /** 1 if jobs may be waiting at the gate. */
  isHolding: 0,
  /** The number of those jobs that the gate has yet to make ready. */
  owed: 0,
  /** The time of the gate's deadline, or 0. */
  dueAt: 0,
};
const FIELDS = Object.keys(NEW_GATE) as readonly (keyof typeof NEW_GATE)[];

/** The pause and the rate of one group. It does not depend on whether the group has jobs. */
export type Gate = typeof NEW_GATE & { readonly queueId: number; readonly group: string };

/** The deadline of a gate, or a sweep through all gates of a queue that continues at the name `from`. */
export type GateDeadline = { readonly queueId: number } & (
  | { readonly group: string }
  | { readonly from: string }
);

/** The gates and jobs that one entry may visit. */
const STEPS_PER_ENTRY = 512;
/** The time of every sweep, so that a new one replaces an unfinished one. */
const SWEEP_AT = 1;

/**
 * The gates of groups, which exist from cluster version 11. groups/gates.ts has their rules.
 *
 *     gate            u48 queue ID    name                ─►  the fields of `NEW_GATE` as u48
 *     pausedGroup     u48 queue ID    name
 *     gateDeadline    u48 time    u48 queue ID    name
 *     gateDeadline    u48 1       u48 queue ID            ─►  the name at which a sweep continues
 */
export class GroupGates {
  /** What is left of `STEPS_PER_ENTRY`. */
  steps = STEPS_PER_ENTRY;
  readonly #table: SummedTable;
  readonly #catalog: QueueCatalog;
  /** A lower bound of the deadlines, so that a scan does not pass the tombstones of those with the same time. */
  #from: Buffer | null = null;

  constructor(table: SummedTable, catalog: QueueCatalog) {
    this.#table = table;
    this.#catalog = catalog;
  }

  startEntry(): void {
    this.steps = STEPS_PER_ENTRY;
  }

  /** No deadline is before this time. It is infinite if there is none. */
  get next(): number {
    return this.#catalog.counters.gateDueAt || Number.POSITIVE_INFINITY;
  }

  find(queueId: number, group: string): Gate | null {
    const row = this.#table.get(textKey('gate', queueId, group));
    return row && { ...decodeFields(NEW_GATE, row), queueId, group };
  }

  create(queueId: number, group: string): Gate {
    return { ...NEW_GATE, queueId, group };
  }

  /** Stores a gate, or removes it if it has nothing to remember. */
  save(gate: Gate): void {
    const { queueId, group, pausedUntil, dueAt } = gate;
    const [key, before] = [textKey('gate', queueId, group), this.find(queueId, group)];
    const exists = pausedUntil + gate.deliveries + gate.isHolding > 0;
    if (exists) this.#table.put(key, u48s(FIELDS.map((name) => gate[name])));
    else if (before) this.#table.remove(key);

    if (pausedUntil && !before?.pausedUntil)
      this.#table.put(textKey('pausedGroup', queueId, group), PRESENT);
    else if (!pausedUntil && before?.pausedUntil)
      this.#table.remove(textKey('pausedGroup', queueId, group));
    if (before?.dueAt && before.dueAt !== dueAt)
      this.#table.remove(deadlineKey(before.dueAt, queueId, group));
    if (dueAt && before?.dueAt !== dueAt) this.#addDeadline(dueAt, queueId, group, PRESENT);

    const queue = this.#catalog.findById(queueId);
    if (queue === null || exists === (before !== null)) return;
    queue.gateBytes += (exists ? 1 : -1) * (key.length + FIELDS.length * U48_BYTES);
    this.#catalog.touch(queue);
  }

  /** Returns up to `limit` names of groups that have a gate or a pause, in the order of their bytes. */
  list(kind: 'gate' | 'pausedGroup', queueId: number, from: string, limit: number): string[] {
    const range = [textKey(kind, queueId, from), rowRange(kind, queueId)[1]] as const;
    return this.#table
      .firstRows(range, limit)
      .map(({ key }) => key.toString('utf8', fieldOffset(1)));
  }

  /** Records where the sweep of a queue continues, or with null, that it has ended. */
  setSweep(queueId: number, from: string | null): void {
    if (from === null) this.#table.remove(deadlineKey(SWEEP_AT, queueId, ''));
    else this.#addDeadline(SWEEP_AT, queueId, '', Buffer.from(from));
  }

  /** Returns the first deadline if it is due, and otherwise null. */
  findDue(now: number): GateDeadline | null {
    if (this.next > now) return null;
    const from = this.#from ?? rowKey('gateDeadline', [this.next]);
    const [row] = this.#table.firstRows([from, rowRange('gateDeadline')[1]], 1);
    this.#from = row?.key ?? null;
    this.#catalog.counters.gateDueAt = row ? readU48BE(row.key, fieldOffset(0)) : 0;
    if (!row || this.next > now) return null;
    const queueId = readU48BE(row.key, fieldOffset(1));
    const group = row.key.toString('utf8', fieldOffset(2));
    return group === '' ? { queueId, from: row.value.toString() } : { queueId, group };
  }

  #addDeadline(at: number, queueId: number, group: string, value: Uint8Array): void {
    const key = deadlineKey(at, queueId, group);
    this.#table.put(key, value);
    if (this.#from?.compare(key) === 1) this.#from = key;
    this.#catalog.counters.gateDueAt = Math.min(this.next, at);
  }
}

function deadlineKey(at: number, queueId: number, group: string): Buffer {
  return rowKey('gateDeadline', [at, queueId], Buffer.from(group));
}
