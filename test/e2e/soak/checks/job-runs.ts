/** The checks of jobs that have keys, repeat, or run beside crashed ones. */
import type { Job } from '../../../../lib/client/client.ts';

type Run = Pick<Job<number>, 'key' | 'signal' | 'value'>;

/** Checks the runs of jobs whose value increases each time that their key is replaced. */
export class KeyRuns {
  /** The newest value of each key that has run. */
  readonly newest = new Map<string | undefined, number>();
  readonly #running = new Set<Run>();

  /** Returns what is wrong with a run that starts, or null. */
  start(run: Run): string | null {
    const { key, value, signal } = run;
    // A delivery can be lost before its handler runs, and a later one may have started already.
    if (signal.aborted) return null;
    const newest = this.newest.get(key) ?? value;
    const overlaps = [...this.#running].some((other) => other.key === key && !other.signal.aborted);
    this.#running.add(run);
    this.newest.set(key, Math.max(newest, value));
    if (overlaps) return `two runs of the key ${key} overlap`;
    return value < newest ? `value ${value} of the key ${key} ran after value ${newest}` : null;
  }

  stop(run: Run): void {
    this.#running.delete(run);
  }
}

/** Returns what is wrong with the number of runs of a repeating job during `elapsedMs`, or null. */
export function checkRunCount(runs: number, elapsedMs: number, periodMs: number): string | null {
  // At the start of the interval, one run may have been in progress and another one due.
  const runsMax = Math.floor(elapsedMs / periodMs) + 1 + 2;
  if (runs <= runsMax) return null;
  return `a job that repeats every ${periodMs} ms ran ${runs} times in ${Math.round(elapsedMs)} ms`;
}

/** Returns what is wrong with the jobs per second before and after a worker crashed, or null. */
export function checkRate(before: number, after: number): string | null {
  if (after >= before / 2) return null;
  return `after a crash, other jobs ran at ${after.toFixed(1)} per second instead of ${before.toFixed(1)}`;
}
