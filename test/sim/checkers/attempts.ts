import type { DeadLetter, Job } from '../../../lib/client/features/queues/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';

/** These repeat the figures of the manual. */
export const CRASHES_TO_DIE = { min: 5, max: 20 };

/** What the application knows about a job. Its value identifies it. */
export type JobHistory = {
  readonly value: string;
  readonly maxAttempts: number;
  /** Whether the job kills every process that runs it. */
  readonly isPoison: boolean;
  isConfirmed: boolean;
  calls: number;
  /** The `delivery` of each call that had one. */
  readonly deliveries: Set<number>;
  snoozes: number;
  /** The runs that may have failed by their own fault. */
  failures: number;
  /** Whether a handler has finished the work. */
  isDone: boolean;
};

/**
 * Counts the handler calls of each job, and checks what an interruption may cost it. None of this
 * depends on clocks, so it holds under every fault.
 */
export class AttemptChecker {
  readonly #jobs = new Map<unknown, JobHistory>();

  /** Registers a job that is about to be published. */
  create(maxAttempts: number, isPoison: boolean): JobHistory {
    const value = `${isPoison ? 'poison' : 'sound'} job ${this.#jobs.size + 1}`;
    const counts = { calls: 0, snoozes: 0, failures: 0, deliveries: new Set<number>() };
    const history = { value, maxAttempts, isPoison, isConfirmed: false, isDone: false, ...counts };
    this.#jobs.set(value, history);
    return history;
  }

  find(value: unknown): JobHistory {
    const history = this.#jobs.get(value);
    invariant(history !== undefined, `a job has the value ${value}, which was never published`);
    return history;
  }

  onCall({ value, attempt, delivery }: Job): void {
    const history = this.find(value);
    history.calls += 1;
    const { maxAttempts, calls, snoozes, failures, isPoison } = history;
    invariant(
      maxAttempts > 1 || calls <= 1 + snoozes,
      `${value} has one attempt, but ran ${calls} times after ${snoozes} snoozes`,
    );
    invariant(
      attempt <= 1 + failures,
      `${value} is at attempt ${attempt} after ${failures} failures`,
    );
    invariant(!isPoison || calls <= CRASHES_TO_DIE.max, `${value} has killed ${calls} workers`);
    if (delivery === undefined) return;
    invariant(!history.deliveries.has(delivery), `${value} ran twice as delivery ${delivery}`);
    history.deliveries.add(delivery);
  }

  /** Checks that each job is done, or is dead for a documented reason, once nothing else is left. */
  checkDrained(dead: readonly DeadLetter[]): void {
    for (const { value, reason } of dead) {
      const { maxAttempts, failures } = this.find(value);
      const crashes = Number(/crashed (\d+) times/.exec(reason)?.[1]);
      const hasCrashed = crashes >= CRASHES_TO_DIE.min && crashes <= CRASHES_TO_DIE.max;
      invariant(
        maxAttempts === 1 || failures >= maxAttempts || hasCrashed,
        `${value} became a dead letter after ${failures} failures: ${reason}`,
      );
    }
    const deadValues = new Set(dead.map(({ value }) => value));
    for (const { value, isConfirmed, isDone } of this.#jobs.values())
      invariant(
        !isConfirmed || isDone || deadValues.has(value),
        `${value} is gone, but no handler has finished it`,
      );
  }
}
