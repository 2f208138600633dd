import { hasOpenLog, isRunning } from '../process-usage.ts';
import type { Report } from '../report.ts';

const POLL_INTERVAL_MS = 250;
/** A node ends as soon as it notices that its host has, which takes a while only if it is loading. */
const ORPHAN_MS_MAX = 5000;

type NodeProcess = { readonly id: number; readonly hostPid: number; hostSeenAt: number };

/**
 * Tracks the child processes in which the hosts run their nodes. It checks that none is left behind,
 * and that no two use one data directory.
 */
export class NodeProcesses {
  readonly #report: Pick<Report, 'fail'>;
  readonly #now: () => number;
  readonly #byPid = new Map<number, NodeProcess>();

  constructor(report: Pick<Report, 'fail'>, now = (): number => performance.now()) {
    this.#now = now;
    this.#report = report;
    setInterval(() => this.check(), POLL_INTERVAL_MS).unref();
  }

  add(id: number, hostPid: number, pid: number): void {
    this.#byPid.set(pid, { id, hostPid, hostSeenAt: this.#now() });
  }

  /** Returns the process ID of a host's node, or null if that is not running. */
  childOf(hostPid: number | null): number | null {
    const found = [...this.#byPid].findLast(([, node]) => node.hostPid === hostPid);
    return found && isRunning(found[0]) ? found[0] : null;
  }

  /**
   * Returns the process IDs of the hosts whose child runs node `id`. It looks at open files, because
   * the lock is what is being tested.
   */
  holdersOf(id: number): readonly number[] {
    const nodes = [...this.#byPid].filter(([pid, node]) => node.id === id && hasOpenLog(pid));
    // A second look excludes a node that ended just before the next one was inspected.
    return nodes.filter(([pid]) => hasOpenLog(pid)).map(([, { hostPid }]) => hostPid);
  }

  /** Forgets the processes that have ended, and reports and kills those that outlive their host. */
  check(): void {
    const now = this.#now();
    for (const [pid, node] of this.#byPid) {
      if (!isRunning(pid)) this.#byPid.delete(pid);
      else if (isRunning(node.hostPid)) node.hostSeenAt = now;
      else if (now - node.hostSeenAt > ORPHAN_MS_MAX) {
        const problem = `node ${node.id} (pid ${pid}) still runs ${ORPHAN_MS_MAX} ms after its host ended`;
        this.#report.fail('orphaned node', problem);
        this.kill(pid);
      }
    }
    const ids = [...this.#byPid.values()].map(({ id }) => id);
    for (const id of new Set(ids.filter((id, i) => ids.indexOf(id) !== i))) {
      const holders = this.holdersOf(id);
      if (holders.length > 1) this.#report.fail('two nodes', `processes ${holders} run node ${id}`);
    }
  }

  kill(pid: number): void {
    this.#byPid.delete(pid);
    try {
      process.kill(pid, 'SIGKILL');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  killAll(): void {
    for (const pid of this.#byPid.keys()) this.kill(pid);
  }
}
