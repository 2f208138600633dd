/** The checks of groups and of the notices of dead letters. */
import type { Job } from '../../../../lib/client/client.ts';

type Run = Pick<Job<number>, 'group' | 'signal' | 'value'>;

/** Checks the runs of jobs whose values increase in the order of their publishes. */
export class GroupRuns {
  /** The last value of each group that has run. */
  readonly last = new Map<string | undefined, number>();
  readonly #running = new Set<Run>();

  /** Returns what is wrong with a run that starts, or null. */
  start(run: Run): string | null {
    const { group, value, signal } = run;
    // A delivery can be lost before its handler runs, and a later one may have started already.
    if (signal.aborted) return null;
    const last = this.last.get(group) ?? value;
    const overlaps = [...this.#running].some((it) => it.group === group && !it.signal.aborted);
    this.#running.add(run);
    this.last.set(group, value);
    if (overlaps) return `two jobs of the group ${group} overlap`;
    return value < last ? `value ${value} of the group ${group} ran after value ${last}` : null;
  }

  stop(run: Run): void {
    this.#running.delete(run);
  }
}

/** Returns what is wrong with the notices of dead letters, or null. Both lists have the IDs of letters. */
export function checkNotices(notices: readonly number[], dead: readonly number[]): string | null {
  const [found, expected] = [notices, dead].map((ids) => ids.toSorted((a, b) => a - b).join(', '));
  return found === expected ? null : `the dead letters [${expected}] have notices for [${found}]`;
}
