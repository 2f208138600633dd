import type { JobState } from '../../../protocol/client/queue-fields.ts';
import type { Job } from '../job.ts';
import { hasGroup } from '../labels.ts';
import { taskKey } from './cleanup-tasks.ts';
import { findMemberPosition, type GroupName, hasPlace, type JobGroups } from './job-groups.ts';
import type { JobKeys } from './job-keys.ts';
import { findState, type ListRow, readHeldPlace } from './list-rows.ts';
import type { SummedTable } from './rows.ts';

/** The purge of a group that is in progress (cleanup/group-purge.ts). It is the value of its task, as JSON. */
export type GroupPurge = GroupName & {
  readonly states: readonly JobState[];
  readonly keepsRepeating: boolean;
  /** The last job ID and the `head` of the group when the purge began. */
  readonly lastJob: number;
  readonly head: number;
  /** The position of the last job that the purge has passed, in hexadecimal. */
  cursor: string;
  /** The numbers of the removed jobs, and of the repeating ones among them, that no reply has reported. */
  purged: number;
  repeating: number;
};

export class GroupPurges {
  readonly #table: SummedTable;
  readonly #counters: { readonly tasks: number };
  readonly #groups: JobGroups;
  readonly #keys: JobKeys;

  constructor(table: SummedTable, counters: { tasks: number }, groups: JobGroups, keys: JobKeys) {
    this.#table = table;
    this.#counters = counters;
    this.#groups = groups;
    this.#keys = keys;
  }

  find(target: number): GroupPurge | null {
    const row = this.#table.get(taskKey({ kind: 'group', target }));
    return row && JSON.parse(row.toString());
  }

  save(target: number, purge: GroupPurge): void {
    this.#table.put(taskKey({ kind: 'group', target }), Buffer.from(JSON.stringify(purge)));
  }

  /** Returns whether a purge will remove a job. Until then, the job does not move, and its key is free. */
  covers(job: Job, row: ListRow | null): boolean {
    const label = job.labels?.[0];
    if (this.#counters.tasks === 0 || !label || !hasGroup(label)) return false;
    const group = this.#groups.open(label);
    const purge = group.purge > 0 ? this.find(group.purge) : null;
    if (!purge || job.id > purge.lastJob || !purge.states.includes(findState(row))) return false;
    if (purge.keepsRepeating && this.#keys.repeats(job)) return false;
    // A job that was running at the purge can have returned behind the cursor, or behind the held jobs.
    if (row && hasPlace(row) && readHeldPlace(row.key)[1] >= group.head) return false;
    return findMemberPosition(group, job, row).toString('hex') > purge.cursor;
  }
}
