import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { type Client, type ClientOptions, connect } from '../../../lib/client/client.ts';
import { eventually } from '../../support/wait.ts';
import { checkLogEntry, parseLogLine } from '../soak/checks/logs.ts';
import { type ClusterOptions, type ProcessCluster, processCluster } from '../support/cluster.ts';
import { PATIENT_MS, SteadyLoad } from './steady-load.ts';

const PROBE_MS = 100;
/** Without them, each restart replays a longer log, and the slower the computer, the longer. */
const FREQUENT_SNAPSHOTS = { snapshot: { everyEntries: 300 } };

type Credentials = Pick<ClientOptions, 'secret' | 'keys'>;

/** Three node processes and the applications that use them, for procedures of rolling restarts. */
export class LoadedCluster {
  readonly nodes: ProcessCluster;
  readonly #t: ExecutionContext;
  readonly #problems: readonly string[];
  readonly #applications = new Map<string, { client: Client; load: SteadyLoad }>();

  private constructor(t: ExecutionContext, nodes: ProcessCluster, problems: readonly string[]) {
    this.#t = t;
    this.nodes = nodes;
    this.#problems = problems;
  }

  /** Starts the nodes with `secret` in their environment, and waits until all are ready. */
  static async start(
    t: ExecutionContext,
    secret: string | undefined,
    options: Partial<ClusterOptions> = {},
  ): Promise<LoadedCluster> {
    const problems: string[] = [];
    const onLine = (id: number, line: string): void => {
      const problem = checkLogEntry(parseLogLine(line), null);
      if (problem !== null) problems.push(`node ${id} ${problem}`);
    };
    const observer = { onLine, onExit() {} };
    const settings = { ...FREQUENT_SNAPSHOTS, ...options.settings };
    const shape = { nodes: 3, ...options, settings };
    const nodes = await processCluster(t, { ...shape, deferStart: true, observer });
    const cluster = new LoadedCluster(t, nodes, problems);
    await Promise.all(nodes.ids.map((id) => cluster.#boot(id, secret)));
    return cluster;
  }

  /** Returns a client of all nodes. `open` may be the `connect` of another release. */
  connect(credentials: Credentials, open: typeof connect = connect): Client {
    const endpoints = this.nodes.addresses.map(({ client }) => client);
    const client = open({ endpoints, timeoutMs: PATIENT_MS, ...credentials });
    this.#t.teardown(() => client.close());
    return client;
  }

  async startApplication(name: string, ...how: Parameters<typeof this.connect>): Promise<void> {
    const client = this.connect(...how);
    this.#applications.set(name, { client, load: await SteadyLoad.start(client, name) });
  }

  /** Ends an application, and rejects if it has noticed anything. */
  async stopApplication(name: string): Promise<void> {
    const application = this.#applications.get(name);
    assert.ok(application, `there is no application ${name}`);
    this.#applications.delete(name);
    await application.load.finish();
    await application.client.close();
  }

  /**
   * Restarts each node with `secret`, and waits until it is ready, as a rolling deployment does. The
   * applications must advance both while a node is down and after it has returned.
   *
   * @param prepare runs while the node is down.
   */
  async restartAll(secret: string | undefined, prepare?: (id: number) => unknown): Promise<void> {
    for (const id of this.nodes.ids) {
      assert.equal(await this.nodes.signal(id, 'SIGTERM'), 0);
      await this.#waitForProgress();
      await prepare?.(id);
      await this.#boot(id, secret);
      await this.#waitForProgress();
    }
  }

  /** Ends all applications, and rejects if one has noticed anything or a node has logged an error. */
  async finish(): Promise<void> {
    for (const name of [...this.#applications.keys()]) await this.stopApplication(name);
    assert.deepEqual(this.#problems, []);
  }

  /** Asks each node separately, and returns the distinct outcomes: `accepted` or an error code. */
  async tryEachNode(credentials: Credentials): Promise<readonly string[]> {
    const outcomes = this.nodes.addresses.map(async ({ client: endpoint }) => {
      const options = { endpoints: [endpoint], follow: false, timeoutMs: PATIENT_MS };
      await using client = connect({ ...options, ...credentials });
      return await client.get('any').then(
        () => 'accepted',
        ({ code }) => String(code),
      );
    });
    return [...new Set(await Promise.all(outcomes))];
  }

  async #boot(id: number, secret: string | undefined): Promise<void> {
    const { nodes } = this;
    nodes.setSecret(id, secret);
    nodes.boot(id);
    await eventually(async () => {
      await sleep(PROBE_MS);
      const response = await fetch(`${nodes.address(id).http}/readyz`);
      assert.ok(response.ok, await response.text());
    }, `node ${id} did not become ready`);
  }

  async #waitForProgress(): Promise<void> {
    await Promise.all([...this.#applications.values()].map(({ load }) => load.waitForProgress()));
  }
}
