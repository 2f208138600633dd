import type { Job, QueueInfo } from '../../../lib/client/features/queues/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { CheckedContext } from '../context.ts';
import { hasAccurateClocks } from './beliefs.ts';

/** The value of a job of this workload, which names its group. */
export type GroupedValue = { readonly group: string; readonly isFatal: boolean };
export type Notice = {
  readonly id: number;
  readonly group?: string;
  readonly value?: GroupedValue;
};

/** Checks the guarantees of groups and dead letter queues, as producers and workers observe them. */
export class GroupedJobChecker {
  readonly #hasAccurateClocks: boolean;
  /** The value of `maxRunningPerGroup`, or null if the groups keep their order. */
  readonly #limit: number | null;
  readonly #running = new Map<Job<GroupedValue>, { readonly isAlive: boolean }>();
  /** By group, the ID of the last job that has started. */
  readonly #lastStarted = new Map<string, number>();

  readonly #published = new Set<number>();
  readonly #started = new Set<number>();
  readonly #acknowledged = new Set<number>();
  /** By the ID of a dead letter, the ID of its notice. */
  readonly #notices = new Map<number, number>();

  constructor(sim: CheckedContext, limit: number | null) {
    this.#hasAccurateClocks = hasAccurateClocks(sim.plan);
    this.#limit = limit;
  }

  /** @param ids The IDs that successive calls of one client have returned. They show the order in a group. */
  onPublished(ids: readonly number[]): void {
    invariant(
      ids.every((id, i) => id > (ids[i - 1] ?? 0)),
      `successive publishes to groups got the IDs ${ids.join(', ')}`,
    );
    for (const id of ids) this.#published.add(id);
  }

  onStarted(job: Job<GroupedValue>, host: { readonly isAlive: boolean }): void {
    const [{ id }, { group }] = [job, job.value];
    invariant(
      job.group === group,
      `job ${id} of ${group} was delivered with the group ${job.group}`,
    );
    this.#started.add(id);
    // Without accurate clocks, a worker may start a job after its lease has ended.
    if (!this.#hasAccurateClocks || job.signal.aborted) return;
    const running = [...this.#running.set(job, host)].filter(
      ([other, { isAlive }]) => other.group === group && isAlive && !other.signal.aborted,
    );
    const ids = running.map(([other]) => other.id).join(', ');
    invariant(running.length <= (this.#limit ?? 1), `the jobs ${ids} of ${group} run at once`);
    const last = this.#lastStarted.get(group) ?? 0;
    invariant(this.#limit !== null || id >= last, `job ${id} of ${group} ran after job ${last}`);
    this.#lastStarted.set(group, id);
  }

  onFinished(job: Job<GroupedValue>): void {
    this.#running.delete(job);
  }

  onAcknowledged({ id }: Job<GroupedValue>): void {
    this.#acknowledged.add(id);
  }

  onNotice({ id: noticeId, value: { id, group, value } }: Job<Notice>): void {
    const first = this.#notices.get(id) ?? noticeId;
    invariant(first === noticeId, `job ${id} has the notices ${first} and ${noticeId}`);
    invariant(group === value?.group, `the notice of job ${id} has the group ${group}`);
    this.#notices.set(id, noticeId);
  }

  /** Checks that each job has ended with either an acknowledgement or a notice, once both queues are idle. */
  checkDrained({ published, acknowledged }: QueueInfo): void {
    for (const id of this.#published)
      invariant(
        this.#started.has(id) || this.#notices.has(id),
        `job ${id} is gone, but has never run`,
      );
    for (const id of this.#notices.keys())
      invariant(!this.#acknowledged.has(id), `job ${id} was acknowledged, but has a notice`);
    const [deaths, notices] = [published - acknowledged, this.#notices.size];
    invariant(deaths === notices, `${deaths} jobs have died, but ${notices} have a notice`);
  }
}
