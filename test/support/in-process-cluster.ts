import { Client, type ClientOptions, connect } from '../../lib/client/client.ts';
import { PrivateLink } from '../../lib/client/platform/private-link.ts';
import { SYSTEM_PLATFORM } from '../../lib/client/platform/system-platform.ts';
import type { ClientClock } from '../../lib/client/time/clock.ts';
import { committedVersion } from '../../lib/raft/state/configurations.ts';
import { freeAddress } from '../../lib/util/free-ports.ts';
import { type Config, createConfig, type RunningNode, SILENT } from '../../streams/index.ts';
import { runNode } from '../../streams/startup/run-node.ts';
import { type LinkPair, openLinkPair } from './link-pair.ts';
import { temporaryDirectory } from './temporary.ts';
import { eventually } from './wait.ts';

/** Long timeouts prevent spurious elections, since the nodes share one thread on a busy host. */
const SLOW_ELECTIONS = { 'raft.heartbeat': 100, 'raft.election': [1000, 2000] };
const TIMEOUT_MS = 30_000;

/** A cluster whose nodes run in this process, with real sockets and files. */
export class InProcessCluster {
  /** Makes the clients of all later clusters reach each node over a private link, as that of `startNode` does. */
  static usesPrivateLinks = false;
  readonly config: Config;
  readonly #running = new Map<number, RunningNode>();
  readonly #clients: Client[] = [];
  #platform = SYSTEM_PLATFORM;

  constructor(config: Config) {
    this.config = config;
  }

  /** @param settings overrides for this node only. */
  async boot(
    id: number,
    settings: Partial<Config> = {},
    logger = SILENT,
    secret?: string,
  ): Promise<void> {
    const [config, link] = [{ ...this.config, ...settings }, await this.#link(id)];
    this.#running.set(id, await runNode(config, id, logger, null, {}, { secret, link }));
  }

  async #link(id: number): Promise<LinkPair['node'] | undefined> {
    const address = this.config.nodes.find((node) => node.id === id);
    if (!InProcessCluster.usesPrivateLinks || !address) return undefined;
    const { node, application } = await openLinkPair();
    const link = new PrivateLink({ ...application, endpoints: [address.client, address.events] });
    this.#platform = link.applyTo(this.#platform);
    return node;
  }

  /**
   * Starts the only node of a new cluster without the election timeout, which is a wait for a former
   * cluster. It resolves once the node has enabled its cluster version, which no request then precedes.
   */
  async bootAlone(id: number): Promise<void> {
    const internal = { hasNewAddress: true, link: await this.#link(id) };
    const node = await runNode(this.config, id, SILENT, null, {}, internal);
    this.#running.set(id, node);
    const version = this.config.clusterVersion;
    await eventually(() => {
      const status = node.status();
      return status?.hasCommitted === true && committedVersion(status) === version;
    }, `node ${id} did not enable cluster version ${version}`);
  }

  async stop(id: number): Promise<void> {
    const node = this.#running.get(id);
    this.#running.delete(id);
    await node?.stop();
  }

  /** Returns a client of all nodes, which is closed with the cluster. */
  client(options: Partial<ClientOptions> = {}, clock?: ClientClock): Client {
    const endpoints = this.config.nodes.map(({ client }) => client);
    const all = { endpoints, timeoutMs: TIMEOUT_MS, ...options };
    const platform = clock ? { ...this.#platform, clock } : this.#platform;
    const client = platform === SYSTEM_PLATFORM ? connect(all) : new Client(all, platform);
    this.#clients.push(client);
    return client;
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close({ waitMs: 0 });
    await Promise.all([...this.#running.keys()].map((id) => this.stop(id)));
  }
}

/**
 * Returns a cluster whose nodes have not started.
 *
 * @param historyRevs the minimum number of revs that each node keeps in its change log.
 */
export async function createInProcessCluster(
  t: { teardown(cleanup: () => unknown): void },
  nodeCount: number,
  historyRevs = 100_000,
  settings: Readonly<Record<string, unknown>> = {},
): Promise<InProcessCluster> {
  const nodes = [];
  for (let id = 1; id <= nodeCount; id += 1) {
    const { http: _, ...address } = await freeAddress(id);
    nodes.push(address);
  }
  const data = temporaryDirectory(t);
  const cluster = new InProcessCluster(
    createConfig({ ...SLOW_ELECTIONS, data, nodes, 'db.historyRevs': historyRevs, ...settings }),
  );
  t.teardown(() => cluster.close());
  return cluster;
}

/** Starts all nodes of a new cluster. A single node is ready then, whereas several have no leader yet. */
export async function startInProcessCluster(
  ...args: Parameters<typeof createInProcessCluster>
): Promise<InProcessCluster> {
  const cluster = await createInProcessCluster(...args);
  const { nodes } = cluster.config;
  if (nodes.length === 1) await cluster.bootAlone(1);
  else await Promise.all(nodes.map(({ id }) => cluster.boot(id)));
  return cluster;
}
