import { PRESENT } from '../../engine/store.ts';
import { readU48BE } from '../../engine/u48.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** How a lease ended. `unused` means that it was revoked, and that its jobs had not started. */
export type LeaseEnd = 'expired' | 'revoked' | 'unused';

/**
 * Work that may be too much for one entry. `target` is the lease whose jobs must be returned, the
 * `lists` or the `completedList` of a purged queue, or the ID of a deleted queue whose claims or deduplication keys must
 * be removed. From cluster version 11, it can also be the ID of a purged queue whose repeating jobs must be
 * moved, or a number that identifies the purge of a group.
 */
export type CleanupTask = {
  readonly kind: LeaseEnd | 'lists' | 'claims' | 'onceKeys' | 'completed' | 'schedules' | 'group';
  readonly target: number;
};

/** In the order in which they run. Workers wait for the jobs of a lease, so those come first. */
const KINDS: readonly CleanupTask['kind'][] = [
  'unused',
  'revoked',
  'expired',
  'claims',
  'lists',
  'onceKeys',
  'completed',
  'schedules',
  'group',
];

/** The unfinished tasks. Each is a row whose key holds its kind and its target as u48. */
export class CleanupTasks {
  readonly #table: SummedTable;
  readonly #counters: { tasks: number };

  constructor(table: SummedTable, counters: { tasks: number }) {
    this.#table = table;
    this.#counters = counters;
  }

  get count(): number {
    return this.#counters.tasks;
  }

  add(task: CleanupTask): void {
    this.#table.put(taskKey(task), PRESENT);
    this.#counters.tasks += 1;
  }

  remove(task: CleanupTask): void {
    this.#table.remove(taskKey(task));
    this.#counters.tasks -= 1;
  }

  first(limit: number): readonly CleanupTask[] {
    return this.#table.firstRows(rowRange('task'), Math.min(limit, this.count)).map(({ key }) => ({
      kind: KINDS[readU48BE(key, fieldOffset(0))] as CleanupTask['kind'],
      target: readU48BE(key, fieldOffset(1)),
    }));
  }
}

/** Returns the `after` with which a caller continues a purge that has a task. */
export function taskCursor(task: CleanupTask): string {
  return taskKey(task).toString('hex');
}

/** Returns the target in such an `after`, or 0 for the first request of a purge. */
export function readTaskTarget(after: string | null): number {
  return after === null ? 0 : readU48BE(Buffer.from(after, 'hex'), fieldOffset(1));
}

export function taskKey({ kind, target }: CleanupTask): Buffer {
  return rowKey('task', [KINDS.indexOf(kind), target]);
}
