import { setTimeout as sleep } from 'node:timers/promises';
import { RaftmqError } from '../../../lib/client/client.ts';
import type { Starvation } from './checks/starvation.ts';
import { describeError, type Report } from './report.ts';

/** Every step has shorter timeouts of its own, so only a hang exceeds this. */
const STEP_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 20;

/** The errors that an outage explains. Any other error is a finding in every phase. */
export const OUTAGE_CODES: ReadonlySet<string> = new Set([
  'BUSY',
  'CONNECTION_LOST',
  'LEADERSHIP_LOST',
  'LEASE_EXPIRED',
  'NOT_LEADER',
  'NOT_READY',
  'NO_LEADER',
  'SESSION_EXPIRED',
  'SHUTTING_DOWN',
  'TIMEOUT',
  'TRANSFERRING',
  'UNREACHABLE',
]);

export function isOutage(error: unknown): error is RaftmqError {
  return error instanceof RaftmqError && OUTAGE_CODES.has(error.code);
}

export type StepOptions = {
  /** Keeps the interval at every pace, for a light step whose timing is checked. */
  readonly isUnpaced?: boolean;
};

/** Runs the steps of the workloads at a steady pace, and turns their failures into findings. */
export class Load {
  /** Whether requests may fail as they do in an outage. */
  toleratesOutages = true;
  /** Whether the computer has enough spare CPU time at this pace for limits on time to apply. */
  isTimed = false;
  /** The share of the full load that is offered, from above 0 to 1. */
  pace = 1;
  /** The time that the successful steps of each name would have taken at the full load. */
  readonly completedMs = new Map<string, number>();
  /** Is set in the calm phases of a run that checks timing. */
  starvation: Starvation | null = null;
  readonly #report: Pick<Report, 'fail'>;
  readonly #running = new Set<{ readonly name: string }>();
  #holds = 0;

  constructor(report: Pick<Report, 'fail'>) {
    this.#report = report;
  }

  get isCalm(): boolean {
    return this.starvation !== null;
  }

  /**
   * Repeats `step` until the process exits, every `intervalMs` at the full load. A slow step delays
   * the next one and the lost time is not made up, so an outage builds no backlog.
   */
  every(
    name: string,
    intervalMs: number,
    step: () => Promise<unknown>,
    { isUnpaced = false }: StepOptions = {},
  ): void {
    const client = { name };
    const runStep = async (): Promise<void> => {
      const startedAt = performance.now();
      if (await this.run(name, step)) {
        this.completedMs.set(name, (this.completedMs.get(name) ?? 0) + intervalMs);
        return this.starvation?.onSuccess(client);
      }
      const problem = this.starvation?.onFailure(client, startedAt, performance.now());
      if (problem) this.#report.fail('starvation', problem);
    };
    const repeat = async (): Promise<never> => {
      for (let dueAt = performance.now(); ;) {
        const isHeld = this.#holds > 0;
        if (!isHeld) await runStep();
        const pace = isHeld || isUnpaced ? 1 : this.pace;
        dueAt = Math.max(dueAt + intervalMs / pace, performance.now());
        await sleep(Math.max(0, dueAt - performance.now()));
      }
    };
    void repeat();
  }

  /** Returns whether the step has succeeded. */
  async run(name: string, step: () => Promise<unknown>): Promise<boolean> {
    const running = { name };
    this.#running.add(running);
    try {
      await step();
      return true;
    } catch (error) {
      if (!isOutage(error)) this.#report.fail(name, describeError(error));
      else if (!this.toleratesOutages) {
        this.#report.fail('calm requests', `${name}: ${describeError(error)}`);
      }
      return false;
    } finally {
      this.#running.delete(running);
    }
  }

  /** Waits for the steps in progress, and starts no others until `task` has finished. */
  async hold<T>(task: () => Promise<T>): Promise<T> {
    this.#holds += 1;
    try {
      const deadline = performance.now() + STEP_TIMEOUT_MS;
      while (this.#running.size > 0 && performance.now() < deadline) await sleep(POLL_INTERVAL_MS);
      for (const { name } of this.#running) {
        this.#report.fail(name, `a step did not finish within ${STEP_TIMEOUT_MS / 1000} s`);
      }
      this.#running.clear();
      return await task();
    } finally {
      this.#holds -= 1;
    }
  }
}

/** Like `Promise.all`, but it lets every request finish before it rejects. */
export async function settleAll<T>(requests: readonly Promise<T>[]): Promise<T[]> {
  const errors: unknown[] = [];
  await Promise.all(requests.map((request) => request.catch((error) => errors.push(error))));
  // An outage must not hide a failed check.
  if (errors.length > 0) throw errors.find((error) => !isOutage(error)) ?? errors[0];
  return await Promise.all(requests);
}
