import { setTimeout as sleep } from 'node:timers/promises';
import { RaftmqError } from '../../../lib/client/client.ts';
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

/** Runs the steps of the workloads at a steady pace, and turns their failures into findings. */
export class Load {
  /** Whether requests may fail as they do in an outage. */
  toleratesOutages = true;
  readonly #report: Pick<Report, 'fail'>;
  readonly #running = new Set<{ readonly name: string }>();
  #holds = 0;

  constructor(report: Pick<Report, 'fail'>) {
    this.#report = report;
  }

  /**
   * Repeats `step` every `intervalMs` until the process exits. A slow step delays the next one and
   * the lost time is not made up, so an outage builds no backlog.
   */
  every(name: string, intervalMs: number, step: () => Promise<unknown>): void {
    const repeat = async (): Promise<never> => {
      for (let dueAt = performance.now(); ; ) {
        if (this.#holds === 0) await this.run(name, step);
        dueAt = Math.max(dueAt + intervalMs, performance.now());
        await sleep(dueAt - performance.now());
      }
    };
    void repeat();
  }

  async run(name: string, step: () => Promise<unknown>): Promise<void> {
    const running = { name };
    this.#running.add(running);
    try {
      await step();
    } catch (error) {
      if (!isOutage(error)) this.#report.fail(name, describeError(error));
      else if (!this.toleratesOutages) {
        this.#report.fail('calm requests', `${name}: ${describeError(error)}`);
      }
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
