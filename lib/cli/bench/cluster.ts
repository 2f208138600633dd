import { join } from 'node:path';
import type { NodeAddress } from '../../../config/values.ts';
import { type Client, connect } from '../../client/client.ts';
import { argvOf } from '../arguments.ts';
import { type Child, spawnNode } from '../processes.ts';
import { freePorts } from './ports.ts';
import { BenchFault } from './work-directory.ts';

/** Bounds that only a hang exceeds, however busy the machine is. */
const READY_MS = 60_000;
const STOP_MS = 5_000;
const LINES_KEPT = 12;

/** Something that takes load and has a leader. */
export interface Cluster {
  /** Never resolves. Rejects with a BenchFault as soon as one of its processes ends unasked. */
  readonly death: Promise<never>;
  leader(): Promise<string>;
  /** The key to come in with, if it takes none without. */
  readonly keyFile?: string | undefined;
  close(): Promise<void>;
}

export type RaftmqOptions = {
  readonly nodes: number;
  readonly directory: string;
  /** Settings by path, as the command line writes them. */
  readonly settings: Readonly<Record<string, string>>;
  readonly configFile: string | null;
  /** How a node is started; `raftmq node` unless a test says otherwise. */
  readonly spawn?: typeof spawnNode;
};

/** Nodes of raftmq on free ports of loopback, each a process of its own. */
export class RaftmqCluster implements Cluster {
  readonly addresses: readonly NodeAddress[];
  readonly #options: RaftmqOptions;
  readonly #children = new Map<number, Child>();
  readonly #lines = new Map<number, string[]>();
  readonly #client: Client;
  readonly keyFile: string | undefined;
  #died: (error: Error) => void = () => {};
  readonly death: Promise<never>;

  private constructor(addresses: readonly NodeAddress[], options: RaftmqOptions) {
    this.addresses = addresses;
    this.#options = options;
    const keys = options.settings['access.keys'];
    this.keyFile = keys && join(keys, 'cluster.key_secret');
    this.#client = connect({
      endpoints: addresses.map(({ client }) => client),
      keys: this.keyFile,
    });
    this.death = new Promise((_, reject) => {
      this.#died = reject;
    });
    this.death.catch(() => {}); // told to whoever waits for the cluster, if anyone does
  }

  /** Starts all nodes; `ready` waits for them. */
  static async start(options: RaftmqOptions): Promise<RaftmqCluster> {
    const addresses: NodeAddress[] = [];
    for (let id = 1; id <= options.nodes; id++) {
      const ports = await freePorts(3);
      const [peer = '', client = '', events = ''] = ports.map((port) => `tcp://127.0.0.1:${port}`);
      addresses.push({ id, peer, client, events });
    }
    const cluster = new RaftmqCluster(addresses, options);
    for (const { id } of addresses) cluster.boot(id);
    return cluster;
  }

  pid(id: number): number | undefined {
    return this.#children.get(id)?.pid;
  }

  /** Starts node `id`, which is not running, on the data it left. */
  boot(id: number): void {
    const { spawn = spawnNode, directory: data, settings, configFile } = this.#options;
    const own = { nodes: JSON.stringify(this.addresses), data };
    const argv = argvOf({ configFile, settings: { cluster: 'bench', ...settings } }, own);
    const lines: string[] = [];
    this.#lines.set(id, lines);
    const child = spawn(id, argv, (line) => {
      lines.push(line);
      if (lines.length > LINES_KEPT) lines.shift();
    });
    this.#children.set(id, child);
    void child.ended.then(({ code, signal }) => {
      if (this.#children.get(id) !== child) return;
      const how = signal === null ? `exit code ${code}` : signal;
      this.#died(
        new BenchFault(`node ${id} has ended (${how}); its last words:\n${lines.join('\n')}`),
      );
    });
  }

  /**
   * Waits until a write is carried out.
   *
   * @throws {BenchFault} with what the nodes said, if a node ends, or no write succeeds in time.
   */
  async ready(): Promise<void> {
    const written = this.#client.put('ready', true, { timeoutMs: READY_MS }).catch((error) => {
      const words = [...this.#lines].map(
        ([id, lines]) => `node ${id} said last:\n${lines.join('\n')}`,
      );
      const what = `no write succeeded within ${READY_MS / 1000} s: ${error.message}`;
      throw new BenchFault([what, ...words].join('\n'));
    });
    await Promise.race([written, this.death]);
  }

  async leader(): Promise<string> {
    const id = await this.leaderId();
    return this.addresses.find((address) => address.id === id)?.client ?? '';
  }

  /** @throws {BenchFault} if no write succeeds in time. */
  async leaderId(): Promise<number> {
    for (;;) {
      await this.ready();
      const { leader } = await this.#client.status({ timeoutMs: READY_MS });
      // who is asked may have come back just now, or doubt the leader that it had
      if (leader !== null) return leader;
    }
  }

  /** Kills node `id` (kill -9), or asks it to stop, as SIGTERM does. Resolves when it is gone. */
  async end(id: number, how: 'kill' | 'stop'): Promise<void> {
    const child = this.#children.get(id);
    this.#children.delete(id);
    child?.[how]();
    await child?.ended;
  }

  /** Waits until node `id` itself answers, such as after a restart. */
  async answers(id: number): Promise<void> {
    const endpoints = this.addresses.flatMap((one) => (one.id === id ? one.client : []));
    await using client = connect({ endpoints, follow: false, keys: this.keyFile });
    await Promise.race([client.status({ timeoutMs: READY_MS }), this.death]);
  }

  /** Stops all nodes in order, so that what is tied to their exit is done, or kills them. */
  async close(): Promise<void> {
    await this.#client.close();
    const children = [...this.#children.values()];
    this.#children.clear();
    for (const child of children) child.stop();
    const timer = setTimeout(() => {
      for (const child of children) child.kill();
    }, STOP_MS);
    await Promise.all(children.map(({ ended }) => ended));
    clearTimeout(timer);
  }
}
