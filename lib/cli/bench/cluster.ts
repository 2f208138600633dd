import { join } from 'node:path';
import type { NodeAddress } from '../../../config/values.ts';
import { NO_SECRET, SECRET_VARIABLE } from '../../auth/secret.ts';
import { type Client, type ClientOptions, connect } from '../../client/client.ts';
import { freeAddress } from '../../util/free-ports.ts';
import { type NodeProcess, spawnNode } from '../processes.ts';
import { toArgv } from '../settings.ts';
import { BenchError } from './errors.ts';

/** The timeout is generous, so that only a hung cluster exceeds it, even on a busy host. */
export const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 5_000;
const MAX_OUTPUT_LINES = 12;

/** A running cluster of the system under test. */
export interface BenchCluster {
  /** The value of `system` in the `--json` output. */
  readonly system: string;
  /** For a system other than raftmq: the URL of a module that exports `openTarget`. */
  readonly targetModule?: string;
  /** Rejects with a BenchError when a node exits unexpectedly. It never resolves. */
  readonly crashed: Promise<never>;
  leaderEndpoint(): Promise<string>;
  /** The CURVE key file, if the cluster requires authentication. */
  readonly keyFile?: string | undefined;
  /** Overrides `RAFTMQ_SECRET` for the clients of this cluster. */
  readonly secret?: string | undefined;
  close(): Promise<void>;
}

export type RaftmqClusterOptions = {
  readonly nodes: number;
  readonly directory: string;
  /** Setting values by path, in command-line syntax. */
  readonly settings: Readonly<Record<string, string>>;
  readonly configFile: string | null;
  /** Runs the nodes without authentication. Otherwise, they inherit `RAFTMQ_SECRET`. */
  readonly isOpen?: boolean;
  /** Overrides how a node is started, for example to run another build. */
  readonly spawn?: typeof spawnNode;
};

/** A raftmq cluster on free loopback ports, with one process per node. */
export class RaftmqCluster implements BenchCluster {
  readonly system = 'raftmq';
  readonly addresses: readonly NodeAddress[];
  readonly #options: RaftmqClusterOptions;
  readonly #children = new Map<number, NodeProcess>();
  readonly #recentOutput = new Map<number, string[]>();
  readonly #client: Client;
  readonly keyFile: string | undefined;
  readonly secret: string | undefined;
  readonly #crashed = Promise.withResolvers<never>();
  readonly crashed: Promise<never> = this.#crashed.promise;

  private constructor(addresses: readonly NodeAddress[], options: RaftmqClusterOptions) {
    this.addresses = addresses;
    this.#options = options;
    const keyDirectory = options.settings['access.keys'];
    this.keyFile = keyDirectory && join(keyDirectory, 'cluster.key_secret');
    this.secret = options.isOpen ? NO_SECRET : undefined;
    this.#client = this.connect();
    this.crashed.catch(() => {}); // Avoids an unhandled rejection while no load is running.
  }

  /** Starts all nodes without waiting for an election. */
  static async start(options: RaftmqClusterOptions): Promise<RaftmqCluster> {
    const addresses: NodeAddress[] = [];
    for (let id = 1; id <= options.nodes; id++) {
      const { http, ...address } = await freeAddress(id);
      addresses.push(address);
    }
    const cluster = new RaftmqCluster(addresses, options);
    for (const { id } of addresses) cluster.startNode(id);
    return cluster;
  }

  /** Returns a new client with the credentials of this cluster. The caller must close it. */
  connect(options: Partial<ClientOptions> = {}): Client {
    const endpoints = this.addresses.map(({ client }) => client);
    return connect({ endpoints, keys: this.keyFile, secret: this.secret, ...options });
  }

  pid(id: number): number | undefined {
    return this.#children.get(id)?.pid;
  }

  /** Starts a node that is not running, reusing its data directory. */
  startNode(id: number): void {
    const { spawn = spawnNode, directory: data, settings, configFile } = this.#options;
    const overrides = { nodes: JSON.stringify(this.addresses), data };
    const argv = toArgv({ configFile, settings: { cluster: 'bench', ...settings } }, overrides);
    const lines: string[] = [];
    this.#recentOutput.set(id, lines);
    const onLine = (line: string): void => {
      lines.push(line);
      if (lines.length > MAX_OUTPUT_LINES) lines.shift();
    };
    const env = { ...process.env, ...(this.secret && { [SECRET_VARIABLE]: this.secret }) };
    const child = spawn(id, argv, onLine, undefined, env);
    this.#children.set(id, child);
    void child.exited.then(({ code, signal }) => {
      if (this.#children.get(id) !== child) return;
      const status = signal === null ? `exit code ${code}` : signal;
      this.#crashed.reject(
        new BenchError(
          `node ${id} exited unexpectedly (${status}); last output:\n${lines.join('\n')}`,
        ),
      );
    });
  }

  /**
   * Waits until a write succeeds.
   *
   * @throws {BenchError} with the recent node output, if a node exits or the write times out.
   */
  async waitUntilWritable(): Promise<void> {
    const written = this.#client
      .put('ready', true, { timeoutMs: READY_TIMEOUT_MS })
      .catch((error) => {
        const outputs = [...this.#recentOutput].map(
          ([id, lines]) => `last output of node ${id}:\n${lines.join('\n')}`,
        );
        const summary = `no write succeeded within ${READY_TIMEOUT_MS / 1000} s: ${error.message}`;
        throw new BenchError([summary, ...outputs].join('\n'));
      });
    await Promise.race([written, this.crashed]);
  }

  async leaderEndpoint(): Promise<string> {
    const id = await this.leaderId();
    return this.addresses.find((address) => address.id === id)?.client ?? '';
  }

  /** @throws {BenchError} if no write succeeds in time. */
  async leaderId(): Promise<number> {
    for (;;) {
      await this.waitUntilWritable();
      const { leader } = await this.#client.status({ timeoutMs: READY_TIMEOUT_MS });
      // The node that replied may have just restarted, or lost contact with the leader.
      if (leader !== null) return leader;
    }
  }

  /** Stops a node gracefully or kills it with SIGKILL, and waits for it to exit. */
  async stopNode(id: number, method: 'kill' | 'stop'): Promise<void> {
    const child = this.#children.get(id);
    this.#children.delete(id);
    child?.[method]();
    await child?.exited;
  }

  /** Stops all nodes gracefully so that their exit handlers run, and kills any that time out. */
  async close(): Promise<void> {
    await this.#client.close();
    const children = [...this.#children.values()];
    this.#children.clear();
    for (const child of children) child.stop();
    using _deadline = setTimeout(() => {
      for (const child of children) child.kill();
    }, STOP_TIMEOUT_MS);
    await Promise.all(children.map(({ exited }) => exited));
  }
}
