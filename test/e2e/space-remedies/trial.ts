import assert from 'node:assert/strict';
import { pathToFileURL } from 'node:url';
import type { Client, RaftmqError } from '../../../lib/client/client.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { eventually } from '../../support/wait.ts';
import { type ProcessCluster, retryUntilDone } from '../support/cluster.ts';
import { canMount } from '../support/filled-disk.ts';
import { type Contents, Jobs, Keys } from './contents.ts';
import { SharedDisk } from './disk.ts';
import { MIB, type Plan } from './plan.ts';

/** A timeout that only a hang exceeds. */
const TIMEOUT_MS = 60_000;
/** No disk of a plan holds this many batches. */
const BATCHES_MAX = 5000;

export type Builds = {
  /** The main.js under test. It defaults to that of this build. */
  readonly current?: string | undefined;
  /** Returns the main.js of a release that let the data exceed today's share. */
  readonly getOlder: () => string;
};

/** The cluster, the disk and the application of one seed. */
export class Trial {
  readonly plan: Plan;
  readonly cluster: ProcessCluster;
  readonly builds: Builds;
  readonly disk: SharedDisk;
  readonly contents: Contents;
  #client: Client | null = null;

  constructor(plan: Plan, cluster: ProcessCluster, builds: Builds) {
    const { seed, hasJobs, valueBytes } = plan;
    this.plan = plan;
    this.cluster = cluster;
    this.builds = builds;
    this.disk = new SharedDisk(cluster.data);
    this.contents = hasJobs ? new Jobs(valueBytes) : new Keys(derivePrng(seed, 'keys'), plan);
  }

  get client(): Client {
    assert(this.#client, 'the cluster has not started');
    return this.#client;
  }

  connect(ids: readonly number[]): Client {
    const endpoints = ids.map((id) => this.cluster.address(id).client);
    const follow = ids.length === this.plan.nodes;
    return this.cluster.connect({ endpoints, follow, timeoutMs: TIMEOUT_MS });
  }

  mount(bytesPerNode = this.plan.mebibytesPerNode * MIB): void {
    const isExt4 = this.plan.fileSystem === 'ext4' && canMount('ext4');
    this.disk.mount(isExt4 ? 'ext4' : 'tmpfs', this.plan.nodes * bytesPerNode);
  }

  #boot(binary: string | undefined): void {
    for (const id of this.cluster.ids) {
      this.cluster.setBinary(id, binary);
      this.cluster.boot(id, '--runtime', this.plan.runtime);
    }
  }

  async start(): Promise<void> {
    const { cluster } = this;
    this.#boot(this.builds.current);
    for (const id of cluster.ids) {
      await using node = this.connect([id]);
      await retryUntilDone(() => node.queues());
    }
    this.#client = this.connect(cluster.ids);
  }

  /** Starts an older release, with its own client, because this build's needs a higher cluster version. */
  async startOlder(): Promise<void> {
    const { cluster } = this;
    const binary = this.builds.getOlder();
    this.#boot(binary);
    const library = await import(new URL('../client/client.js', pathToFileURL(binary)).href);
    const endpoints = cluster.ids.map((id) => cluster.address(id).client);
    this.#client = library.connect({ endpoints, timeoutMs: TIMEOUT_MS });
    await eventually(() => this.client.queues(), 'the older release did not enable queues');
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await this.client.close();
    await Promise.all(this.cluster.ids.map((id) => this.cluster.signal(id, signal)));
  }

  async restart(signal: NodeJS.Signals): Promise<void> {
    await this.stop(signal);
    await this.start();
  }

  async measure(): Promise<{ readonly data: number; readonly dataLimit: number }> {
    const { data, dataLimit } = (await this.client.status()).space ?? {};
    assert(data !== undefined && dataLimit !== undefined, 'the status omits the data');
    return { data, dataLimit };
  }

  /** Writes until the values take `bytes`. No write may fail. */
  async growTo(bytes: number): Promise<void> {
    const { contents, plan, client } = this;
    while (contents.count * plan.valueBytes < bytes) await contents.grow(client);
  }

  /** Returns the message of a `NO_SPACE`, or null if the write is accepted. */
  async tryGrow(): Promise<string | null> {
    try {
      await this.contents.grow(this.client);
      return null;
    } catch (error) {
      // The client of an older release has an error class of its own.
      const { code, message } = error as RaftmqError;
      if (code === 'NO_SPACE') return message;
      throw error;
    }
  }

  /** Writes until `NO_SPACE`, and returns its message. */
  async fill(): Promise<string> {
    for (let i = 0; i < BATCHES_MAX; i += 1) {
      const message = await this.tryGrow();
      if (message !== null) return message;
    }
    throw new Error(`none of ${BATCHES_MAX} writes was rejected`);
  }
}
