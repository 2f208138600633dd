import type { ProcessInfo } from './process-table.ts';

/** Tracks some processes and their descendants, even after those have lost their parents. */
export class ProcessTree {
  /** The start times of the processes found so far, by their IDs. */
  readonly #known = new Map<number, string>();

  /** Adds `roots`, and returns the members of the tree that are in the process table `all`. */
  update(all: readonly ProcessInfo[], roots: readonly ProcessInfo[] = []): readonly ProcessInfo[] {
    const known = all.filter(({ pid, startedAt }) => this.#known.get(pid) === startedAt);
    const found = new Set([...roots, ...known]);
    // A `Set` iterator also visits the entries that are added during the loop.
    for (const { pid, startedAt } of found) {
      this.#known.set(pid, startedAt);
      for (const other of all) if (other.parent === pid) found.add(other);
    }
    return [...found];
  }
}
