import { countAdmitted, holdAtGate, readGate, recallReadyJobs, saveGate } from '../groups/gates.ts';
import { groupOf, type Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import type { Gate } from '../tables/group-gates.ts';
import type { Details } from '../tables/list-rows.ts';

/** Applies the pauses and the rate limit of groups to one take, and stores each gate once. */
export class GateCheck {
  readonly #database: QueueDatabase;
  readonly #queue: Queue;
  /** The gates that have changed, each with the number of jobs that it has admitted. */
  readonly #changed = new Map<string, { readonly gate: Gate; admitted: number }>();
  readonly #rejected: (readonly [Gate, Job, Details])[] = [];

  constructor(database: QueueDatabase, queue: Queue) {
    this.#database = database;
    this.#queue = queue;
  }

  /** Whether the take has rejected as many jobs as one entry may move. */
  get isSpent(): boolean {
    return this.#database.queues.gates.steps <= 0;
  }

  /** Counts the delivery of a job, or returns false if its gate is closed. Either way, it must leave its list. */
  admit(job: Job, details: Details): boolean {
    const [database, queue, group] = [this.#database, this.#queue, groupOf(job)];
    if (group === null) return true;
    const use = this.#changed.get(group) ?? { gate: readGate(database, queue, group), admitted: 0 };
    const isOpen = countAdmitted(queue, use.gate) > 0;
    if (isOpen && queue.groupRateCount === 0) return true;
    this.#changed.set(group, use);
    if (isOpen) {
      if (use.gate.deliveries === 0) use.gate.periodStart = database.now;
      use.gate.deliveries += 1;
      use.admitted += 1;
    } else {
      this.#rejected.push([use.gate, job, details]);
      database.queues.gates.steps -= 1;
    }
    return isOpen;
  }

  /** Moves the rejected jobs to their gates, and returns whether there were any. */
  holdRejected(): boolean {
    const rejected = this.#rejected.splice(0);
    for (const it of rejected) holdAtGate(this.#database, this.#queue, ...it);
    return rejected.length > 0;
  }

  finish(): void {
    const [database, queue] = [this.#database, this.#queue];
    this.holdRejected();
    for (const { gate, admitted } of this.#changed.values()) {
      if (countAdmitted(queue, gate) === 0) recallReadyJobs(database, queue, gate, admitted);
      saveGate(database, queue, gate);
    }
  }
}
