import { PRESENT } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import type { Job } from '../job.ts';
import { hasGroup, type Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { QueueCatalog } from './catalog.ts';
import type { Claim } from './claims.ts';
import type { HeldPlace, ListRow } from './list-rows.ts';
import { readOwner } from './locations.ts';
import type { NameIndex, NameRows } from './name-index.ts';
import { fieldOffset, rowKey, type SummedTable } from './rows.ts';

/** The stored fields of a group, in their order. A group exists only while it has a job. */
const NEW_GROUP = {
  /** The ID of the job that began the group, or 0 while none is due. It stands for the name in other rows. */
  number: 0,
  /** The number of jobs that have a turn. */
  turns: 0,
  /** One of those jobs, or 0. Most groups have only this one, which therefore needs no row. */
  firstTurn: 0,
  /** The places of the held jobs lie from `head` up to `tail`, exclusive. Removals leave gaps. */
  head: 0,
  tail: 0,
  // The rest is 0 until cluster version 11.
  /** The numbers of jobs that have such a place, that are delayed, that are delayed with a turn, and that are dead. */
  held: 0,
  delayed: 0,
  delayedTurns: 0,
  dead: 0,
  /** The `purges` of the queue when the group was last saved. */
  purges: 0,
  /** The part of `turns` whose jobs have been purged with the queue. Those turns hold no job back. */
  purgedTurns: 0,
  /** The target of the task that is purging this group, or 0 (group-purge.ts). */
  purge: 0,
};
const FIELDS = Object.keys(NEW_GROUP) as readonly (keyof StoredGroup)[];
const FIELDS_MIN = 5;

type StoredGroup = typeof NEW_GROUP;
export type Group = StoredGroup & { queueId: number; name: string };
export type GroupName = Pick<Label, 'queueId'> & { readonly group: string };

const BLANK_GROUP: Group = { ...NEW_GROUP, queueId: 0, name: '' };

/** A group that has had only one job, as most have in a queue of very many, stores only its number and any `purges`. */
export const GROUP_ROWS: NameRows<Readonly<Group>> = {
  kind: 'group',
  encode(group) {
    const { number, turns, firstTurn, tail, purges } = group;
    if (turns === 1 && firstTurn === number && tail + sumNewerFields(group) === purges)
      return u48s(purges === 0 ? [number] : [number, purges]);
    const values = FIELDS.map((field) => group[field]);
    while (values.length > FIELDS_MIN && values.at(-1) === 0) values.pop();
    return u48s(values);
  },
  decode(row) {
    const [group, count] = [{ ...BLANK_GROUP }, row.length / U48_BYTES];
    for (let i = 0; i < count; i += 1)
      group[FIELDS[i] as keyof StoredGroup] = readU48BE(row, i * U48_BYTES);
    if (count <= 2) [group.purges, group.turns, group.firstTurn] = [group.turns, 1, group.number];
    return group;
  },
};

function sumNewerFields(group: StoredGroup): number {
  const { held, delayed, delayedTurns, dead, purges, purgedTurns, purge } = group;
  return held + delayed + delayedTurns + dead + purges + purgedTurns + purge;
}

type Running = readonly [count: number, purges: number];

/** Few groups run at once, so this index stays in memory whatever the backlog, and a take reads no row. */
export const RUNNING_ROWS: NameRows<Running> = {
  kind: 'runningOfGroup',
  encode: u48s,
  decode: (row) => [readU48BE(row, 0), readU48BE(row, U48_BYTES)],
  countJobs: ({ running }) => running,
};

export type GroupIndexes = readonly [NameIndex<Readonly<Group>>, NameIndex<Running>];

/** This row holds the key at which the indexing of older jobs continues. */
export const GROUP_CURSOR_KEY = rowKey('groupCursor', []);

const INDEX_KINDS = { delayed: 'delayedOfGroup', dead: 'deadOfGroup' } as const;

/** Returns the position of a delayed or dead job among those of its group. */
export function findIndexPosition(
  list: 'delayed' | 'dead',
  job: Pick<Job, 'id' | 'readyAt'>,
): Buffer {
  return rowKey(INDEX_KINDS[list], [list === 'dead' ? 0 : job.readyAt, job.id]);
}

/** Returns the position of any job in its group: those with a turn, the held, the delayed and then the dead ones. */
export function findMemberPosition({ number }: Group, job: Job, row: ListRow | null): Buffer {
  if (row?.list === 'delayed' || row?.list === 'dead') return findIndexPosition(row.list, job);
  return row && hasPlace(row) ? row.key : rowKey('turn', [number, job.id]);
}

function indexKey(lists: number, name: string, position: Buffer): Buffer {
  const [kind, fields, text] = [position.subarray(0, 1), position.subarray(1), Buffer.from(name)];
  return Buffer.concat([kind, u48s([lists, text.length]), text, fields]);
}

/** Returns whether a row waits for a turn. Other rows of the list `held` have a turn, or no group. */
export function hasPlace({ list, key }: ListRow): boolean {
  return list === 'held' && key.length === fieldOffset(3) && readU48BE(key, fieldOffset(1)) > 0;
}

/** The turns that one entry may give out beyond those that end in it. */
const SPARE_TURNS_PER_ENTRY = 256;

/**
 * The groups of jobs, which exist from cluster version 10. groups/turns.ts has their rules.
 *
 *     group                            u48 queue ID    name    ─►  the numbers of `Group` as u48
 *     turn                             u48 number    u48 job ID
 *     runningOfGroup                   u48 queue ID    name    ─►  the numbers of `Running` as u48
 *     delayedOfGroup or deadOfGroup    u48 lists    u48 size of the name    name    u48 readyAt or 0    u48 job ID
 *
 * The turns and the list `held` lead to every other job of a group, so a job that is never delayed needs no index.
 * The first three belong to the ID of a queue and not to its lists, because running jobs outlast a purge.
 */
export class JobGroups {
  /** What is left of `SPARE_TURNS_PER_ENTRY`. */
  spareTurns = SPARE_TURNS_PER_ENTRY;
  /** Whether jobs are counted and indexed, as they are from cluster version 11. */
  isEnabled: boolean;
  readonly #table: SummedTable;
  readonly #catalog: QueueCatalog;
  readonly #groups: GroupIndexes[0];
  readonly #running: GroupIndexes[1];

  constructor(
    table: SummedTable,
    catalog: QueueCatalog,
    indexes: GroupIndexes,
    isEnabled: boolean,
  ) {
    this.#table = table;
    this.#catalog = catalog;
    [this.#groups, this.#running] = indexes;
    this.isEnabled = isEnabled;
  }

  startEntry(): void {
    this.spareTurns = SPARE_TURNS_PER_ENTRY;
  }

  /** Returns a copy of a group, without the jobs that a purge or the deletion of the queue has removed. */
  open({ queueId, group: name }: GroupName, newNumber = 0): Group {
    const group = { ...(this.#groups.get(queueId, name) ?? BLANK_GROUP) };
    group.queueId = queueId;
    group.name = name;
    group.number ||= newNumber;
    const queue = this.#catalog.findById(queueId);
    if (!this.isEnabled || group.purges === queue?.purges) return group;
    group.purges = queue?.purges ?? 0;
    group.purgedTurns = group.turns && group.turns - this.countRunning(group);
    group.head = group.tail;
    group.held = group.delayed = group.delayedTurns = group.dead = group.purge = 0;
    return group;
  }

  /** Stores the changes to a group, or removes it if it has no job. */
  save(group: Group): void {
    const { queueId, name, number, turns, firstTurn, tail, held, delayed, dead, purge } = group;
    const isDue = turns + held + purge > 0;
    const stored = isDue
      ? { ...group }
      : delayed + dead > 0 && { ...group, number: 0, head: 0, tail: 0 };
    this.#groups.set(queueId, name, stored || null);
    this.#table.addNumberToSum(number + turns + firstTurn + tail + sumNewerFields(group));
  }

  /** Returns up to `limit` names, starting at `from`. They can include groups whose jobs have been purged. */
  listNames(queueId: number, from: string, limit: number): readonly string[] {
    return this.#groups.list(queueId, from, limit);
  }

  /** Returns whether the jobs in a row of a list or in a claim are counted. An upgrade reaches them in the order of the keys. */
  isCounted(findKey: () => Buffer): boolean {
    if (this.#catalog.counters.isIndexingGroups === 0) return this.isEnabled;
    return findKey().compare(this.#table.require(GROUP_CURSOR_KEY)) < 0;
  }

  countRunning({ queueId, name }: Group): number {
    return this.#running.get(queueId, name)?.[0] ?? 0;
  }

  /** Counts jobs that have entered (1) or left (-1) a claim. */
  trackRunning(
    { id, queueId }: Pick<Claim, 'id' | 'queueId'>,
    jobs: readonly Job[],
    sign: 1 | -1,
  ): void {
    if (!this.isCounted(() => rowKey('claim', [queueId, id]))) return;
    const purges = this.#catalog.findById(queueId)?.purges;
    for (const { labels } of jobs) {
      const label = labels?.[0];
      if (!label || !hasGroup(label)) continue;
      const before = this.#running.get(queueId, label.group);
      // `open` must see how many jobs were running at the purge.
      if (before && before[1] !== purges) this.save(this.open(label));
      const count = (before?.[0] ?? 0) + sign;
      this.#running.set(queueId, label.group, count === 0 ? null : [count, purges ?? 0]);
    }
  }

  /** Returns the place of a job that is about to be held, and counts it. */
  addPlace({ lists }: Queue, group: Group): HeldPlace {
    const place = [group.number, group.tail] as const;
    group.tail += 1;
    if (this.isCounted(() => rowKey('held', [lists, ...place]))) group.held += 1;
    return place;
  }

  /**
   * Counts and indexes a row that has entered (1) or left (-1) the lists of its queue.
   *
   * @param opened The group of the row, if the caller will save it.
   */
  track(row: ListRow, sign: 1 | -1, opened?: Group): void {
    const [{ list, run }, label] = [row, row.run.labels?.[0]];
    if (!label || !hasGroup(label) || (list !== 'delayed' && list !== 'dead' && !hasPlace(row)))
      return;
    if (!this.isCounted(() => row.key)) return;
    const group = opened ?? this.open(label);
    group[list as 'held' | 'delayed' | 'dead'] += sign;
    if (list === 'delayed' && this.hasTurn(group, run.id)) group.delayedTurns += sign;
    if (!opened) this.save(group);
    this.#index(row, label.group, sign);
  }

  /** Forgets a row that a purge of its queue has left behind. The caller ends the turns of its jobs. */
  trackPurged(row: ListRow): void {
    if (!this.isEnabled) return;
    for (const [i, label] of row.run.labels?.entries() ?? []) {
      if (!hasGroup(label)) continue;
      this.#index(row, label.group, -1);
      const group = this.open(label);
      if (group.purgedTurns > 0 && this.hasTurn(group, row.run.id + i)) group.purgedTurns -= 1;
      this.save(group);
    }
  }

  /** Returns the IDs of up to `limit` delayed or dead jobs of a group, with the positions that follow `after`. */
  listIndexed({ lists }: Queue, name: string, after: Buffer, limit: number): readonly number[] {
    const from = indexKey(lists, name, Buffer.concat([after, Buffer.of(0)]));
    const to = indexKey(lists, name, Buffer.of(after[0] as number, 0xff));
    const rows = this.#table.firstRows([from, to], limit);
    return rows.map(({ key }) => readU48BE(key, key.length - U48_BYTES));
  }

  #index({ list, key, run }: ListRow, name: string, sign: 1 | -1): void {
    if (list !== 'delayed' && list !== 'dead') return;
    const entry = indexKey(readOwner(key), name, findIndexPosition(list, run));
    if (sign === 1) this.#table.put(entry, PRESENT);
    else this.#table.remove(entry);
  }

  hasTurn({ number, turns, firstTurn }: Group, id: number): boolean {
    if (firstTurn === id) return true;
    return turns > Math.sign(firstTurn) && this.#table.get(rowKey('turn', [number, id])) !== null;
  }

  addTurn(group: Group, id: number): void {
    group.turns += 1;
    if (group.firstTurn === 0) group.firstTurn = id;
    else this.#table.put(rowKey('turn', [group.number, id]), PRESENT);
  }

  removeTurn(group: Group, id: number): void {
    group.turns -= 1;
    if (group.firstTurn === id) group.firstTurn = 0;
    else this.#table.remove(rowKey('turn', [group.number, id]));
  }

  /** Returns up to `limit` IDs of the jobs that have a turn, from `from` upwards. They can include purged jobs. */
  listTurns({ number, firstTurn }: Group, from: number, limit: number): readonly number[] {
    const range = [rowKey('turn', [number, from]), rowKey('turn', [number + 1])] as const;
    const ids = this.#table
      .firstRows(range, limit)
      .map(({ key }) => readU48BE(key, fieldOffset(1)));
    if (firstTurn > 0 && firstTurn >= from) ids.push(firstTurn);
    return ids.sort((a, b) => a - b).slice(0, limit);
  }
}
