import type { WriteTracker } from '../../bench/write-tracker.ts';
import type { Status } from '../../lib/client/client.ts';
import type { TestCluster } from './cluster.ts';
import { until } from './members.ts';

/** Writes that must be acknowledged before and after a node is restarted. */
const WRITES = 50;
/** And while it is away. */
const WRITES_WHILE_DOWN = 100;

/** Steps of a rolling upgrade, for stories with real processes. */
export class RollingUpgrade {
  readonly cluster: TestCluster;
  readonly load: WriteTracker;
  /** How nodes are stopped: in order, unless that is said to be otherwise. */
  signal: NodeJS.Signals = 'SIGTERM';

  constructor(cluster: TestCluster, load: WriteTracker) {
    this.cluster = cluster;
    this.load = load;
  }

  /**
   * Stops a node, lets `change` say how it is to come back, starts it, and waits until it
   * has caught up.
   *
   * @returns the longest time without an acknowledged write, in ms.
   */
  async restart(id: number, change: () => void, ...options: readonly string[]): Promise<number> {
    await this.load.waitForAcks(WRITES);
    this.load.sampleGapMs();
    await this.cluster.signal(id, this.signal);
    const stopGapMs = this.load.sampleGapMs();
    await this.load.waitForAcks(WRITES_WHILE_DOWN);
    change();
    this.cluster.boot(id, ...options);
    await this.waitForCatchUp(id);
    await this.load.waitForAcks(WRITES);
    return Math.max(stopGapMs, this.load.sampleGapMs());
  }

  /** Waits until a node serves what is acknowledged by now. */
  async waitForCatchUp(id: number): Promise<void> {
    const { rev } = this.load;
    await this.#until(id, `had rev ${rev}`, (status) => status.rev >= rev);
  }

  /** Waits until a node knows that the cluster has switched on a version. */
  async waitForVersion(id: number, version: number): Promise<void> {
    await this.#until(id, `knew version ${version}`, ({ clusterVersion = 1 }) => {
      return clusterVersion >= version;
    });
  }

  async #until(
    id: number,
    description: string,
    predicate: (status: Status) => boolean,
  ): Promise<void> {
    const client = this.cluster.singleNodeClient(id);
    await until(description, () => client.status({ timeoutMs: 2000 }), predicate);
    await client.close();
  }

  /** Who is restarted when: the others in their order, and the leader before or after them. */
  async restartOrder(leaderFirst: boolean): Promise<readonly number[]> {
    const { leader } = await this.cluster.leader();
    const others = this.cluster.ids.filter((id) => id !== leader);
    return leaderFirst ? [leader, ...others] : [...others, leader];
  }
}
