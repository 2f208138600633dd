import type { Status } from '../../../lib/client/client.ts';
import { until } from '../../support/wait.ts';
import type { ProcessCluster } from './cluster.ts';
import type { WriteTracker } from './write-tracker.ts';

/** The number of writes that must be acknowledged before and after each restart. */
const WRITES = 50;
/** The number of writes that must be acknowledged while the node is down. */
const WRITES_WHILE_DOWN = 100;

/** The steps of a rolling upgrade, for tests with real processes. */
export class RollingUpgrade {
  readonly cluster: ProcessCluster;
  readonly load: WriteTracker;
  /** The signal that stops a node. The default causes a graceful shutdown. */
  signal: NodeJS.Signals = 'SIGTERM';

  constructor(cluster: ProcessCluster, load: WriteTracker) {
    this.cluster = cluster;
    this.load = load;
  }

  /**
   * Stops a node, calls `change` to reconfigure it, restarts it, and waits until it has caught up.
   *
   * @returns The longest gap between acknowledged writes, in milliseconds.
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

  /** Waits until a node has applied all writes acknowledged so far. */
  async waitForCatchUp(id: number): Promise<void> {
    const { rev } = this.load;
    await this.#until(id, `rev ${rev}`, (status) => status.rev >= rev);
  }

  /** Waits until a node knows that the cluster has enabled `version`. */
  async waitForVersion(id: number, version: number): Promise<void> {
    await this.#until(id, `cluster version ${version}`, ({ clusterVersion = 1 }) => {
      return clusterVersion >= version;
    });
  }

  async #until(
    id: number,
    description: string,
    predicate: (status: Status) => boolean,
  ): Promise<void> {
    const client = this.cluster.singleNodeClient(id);
    await until(description, () => client.status({ timeoutMs: 2000 }), predicate).catch((cause) => {
      throw new Error(`node ${id} did not reach ${description}:\n${this.cluster.allLogs()}`, {
        cause,
      });
    });
    await client.close();
  }
}
