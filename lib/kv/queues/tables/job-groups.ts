import { PRESENT } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import type { Label } from '../labels.ts';
import type { SummedTable } from './rows.ts';
import { fieldOffset, rowKey, textKey } from './rows.ts';

/** The state of a group. It exists only while one of its jobs has a turn. */
export type Group = {
  /** The key of its row. */
  readonly key: Buffer;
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

export type GroupName = Pick<Label, 'queueId' | 'groupBytes'> & { readonly group: string };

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

  constructor(table: SummedTable) {
    this.#table = table;
  }

  startEntry(): void {
    this.spareTurns = SPARE_TURNS_PER_ENTRY;
  }

  /** Returns a group. If it does not exist, the result has no turns, and `newNumber` as its number. */
  open({ queueId, group, groupBytes }: GroupName, newNumber = 0): Group {
    const key = textKey('group', queueId, group, groupBytes);
    const row = this.#table.get(key);
    if (row === null) return { key, number: newNumber, turns: 0, firstTurn: 0, head: 0, tail: 0 };
    return {
      key,
      number: readU48BE(row, 0),
      turns: readU48BE(row, U48_BYTES),
      firstTurn: readU48BE(row, 2 * U48_BYTES),
      head: readU48BE(row, 3 * U48_BYTES),
      tail: readU48BE(row, 4 * U48_BYTES),
    };
  }

  /** Stores the changes to a group, or removes it if no job has a turn. */
  save({ key, number, turns, firstTurn, head, tail }: Group): void {
    if (turns === 0) this.#table.remove(key);
    else this.#table.put(key, u48s([number, turns, firstTurn, head, tail]));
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
