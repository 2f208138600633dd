import { PRESENT } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import type { Label } from '../labels.ts';
import type { NameIndex, NameRows } from './name-index.ts';
import type { SummedTable } from './rows.ts';
import { fieldOffset, rowKey } from './rows.ts';

/** The state of a group. It exists only while one of its jobs has a turn. */
export type Group = {
  readonly queueId: number;
  readonly name: string;
  /** The ID of the job that began the group. It stands for the name in other rows. */
  readonly number: number;
  /** The number of jobs that have a turn. */
  turns: number;
  /** One of those jobs, or 0. Most groups have only this one, which therefore needs no row. */
  firstTurn: number;
  /** The places of the held jobs lie from `head` up to `tail`, exclusive. Removals leave gaps. */
  head: number;
  tail: number;
};

export type GroupName = Pick<Label, 'queueId'> & { readonly group: string };

type StoredGroup = Readonly<Omit<Group, 'queueId' | 'name'>>;

/** A group that has had only one job, as most have in a queue of very many, stores only its number. */
export const GROUP_ROWS: NameRows<StoredGroup> = {
  kind: 'group',
  encode({ number, turns, firstTurn, head, tail }) {
    const hasOneJob = turns === 1 && firstTurn === number && tail === 0;
    return u48s(hasOneJob ? [number] : [number, turns, firstTurn, head, tail]);
  },
  decode(row) {
    const at = (i: number): number => readU48BE(row, i * U48_BYTES);
    const number = at(0);
    if (row.length === U48_BYTES) return { number, turns: 1, firstTurn: number, head: 0, tail: 0 };
    return { number, turns: at(1), firstTurn: at(2), head: at(3), tail: at(4) };
  },
};

export type GroupIndex = NameIndex<StoredGroup>;

/** The turns that one entry may give out beyond those that end in it. */
const SPARE_TURNS_PER_ENTRY = 256;

/**
 * The groups of jobs, which exist from cluster version 10. groups/turns.ts has their rules.
 *
 *     group    u48 queue ID    name       ─►  the numbers of `Group` as u48
 *     turn     u48 number    u48 job ID
 *
 * The rows belong to the ID of a queue and not to its lists, because running jobs outlast a purge.
 */
export class JobGroups {
  /** What is left of `SPARE_TURNS_PER_ENTRY`. */
  spareTurns = SPARE_TURNS_PER_ENTRY;
  readonly #table: SummedTable;
  readonly #groups: GroupIndex;

  constructor(table: SummedTable, groups: GroupIndex) {
    this.#table = table;
    this.#groups = groups;
  }

  startEntry(): void {
    this.spareTurns = SPARE_TURNS_PER_ENTRY;
  }

  /** Returns a group. If it does not exist, the result has no turns, and `newNumber` as its number. */
  open({ queueId, group: name }: GroupName, newNumber = 0): Group {
    const stored = this.#groups.get(queueId, name);
    if (stored === null)
      return { queueId, name, number: newNumber, turns: 0, firstTurn: 0, head: 0, tail: 0 };
    const { number, turns, firstTurn, head, tail } = stored;
    return { queueId, name, number, turns, firstTurn, head, tail };
  }

  /** Stores the changes to a group, or removes it if no job has a turn. */
  save({ queueId, name, number, turns, firstTurn, head, tail }: Group): void {
    this.#groups.set(queueId, name, turns === 0 ? null : { number, turns, firstTurn, head, tail });
    this.#table.addNumberToSum(number + turns + firstTurn + tail);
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
