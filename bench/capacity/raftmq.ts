import { readdirSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RaftmqCluster } from '../../lib/cli/bench/cluster.ts';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { spawnNode } from '../../lib/cli/processes.ts';
import { type Client, connect } from '../../lib/client/client.ts';
import { sum } from '../everyday/process-usage.ts';
import { times } from '../everyday/values.ts';
import { findCommand } from '../other-build.ts';
import {
  type LargeCluster,
  NODES,
  runCommand,
  type Sizes,
  STEP_TIMEOUT_MS,
  setAside,
  VALUE,
  waitUntil,
} from './system.ts';

/** A queue holds at most 1 GiB. */
const QUEUES = times(10, (i) => `backlog-${i}`);
const RESTORED = 'restored';
/** A follower that is this close to the leader has caught up. The light load makes as many changes in a second. */
const LAG_REVS_MAX = 100;
/** Matches the log lines that explain a failure or an election. */
const WARNING = /"level":"(warn|error)"|"event":"leader\.(left|lost)"/;

/** Three raftmq nodes with the default settings. The warnings that they log go to standard error. */
export class LargeRaftmq implements LargeCluster {
  readonly #harness: Harness;
  readonly #main: string;
  readonly #directory: string;
  /** The nodes that start with `--join`. */
  readonly #joiners = new Set<number>();
  #published = 0;
  #cluster!: RaftmqCluster;
  #client!: Client;

  private constructor(harness: Harness, checkout: string, directory: string) {
    this.#harness = harness;
    this.#main = findCommand(checkout);
    this.#directory = directory;
  }

  static async start(harness: Harness, checkout: string, directory: string): Promise<LargeRaftmq> {
    const system = new LargeRaftmq(harness, checkout, directory);
    await system.#startNodes(NODES.length, 'bench');
    await system.#cluster.waitUntilWritable();
    for (const name of QUEUES) await system.#client.queue(name).configure({ maxBytes: 2 ** 30 });
    return system;
  }

  async #startNodes(nodes: number, cluster: string): Promise<void> {
    const harness = this.#harness;
    const spawn: typeof spawnNode = (id, argv, onLine) => {
      const joins = this.#joiners.has(id) ? [`--join=${this.#endpoints.join(',')}`] : [];
      const onOutput = (line: string): void => {
        if (WARNING.test(line)) harness.warn(line);
        onLine(line);
      };
      return spawnNode(id, [...argv, ...joins], onOutput, this.#main);
    };
    const settings = { ...harness.options.settings, cluster };
    const options = { nodes, directory: this.#directory, settings, configFile: null, spawn };
    this.#cluster = harness.use(await RaftmqCluster.start(options));
    this.#client = harness.use(connect({ endpoints: this.#endpoints, timeoutMs: STEP_TIMEOUT_MS }));
  }

  get #endpoints(): string[] {
    return this.#cluster.addresses.map(({ client }) => client);
  }

  #connectTo(id: number): Client {
    const endpoints = this.#endpoints.slice(id - 1, id);
    return connect({ endpoints, follow: false, timeoutMs: STEP_TIMEOUT_MS });
  }

  get crashed(): Promise<never> {
    return this.#cluster.crashed;
  }

  pid(id: number): number | undefined {
    return this.#cluster.pid(id);
  }

  async readLeader(): Promise<{ id: number; term: number }> {
    return { id: await this.#cluster.leaderId(), term: (await this.#client.status()).term };
  }

  put(key: string): Promise<unknown> {
    return this.#client.put(key, VALUE);
  }

  publish(): Promise<unknown> {
    this.#published += 1;
    return this.#client.queue(QUEUES[this.#published % QUEUES.length] as string).publish(VALUE);
  }

  work(jobMs: number): void {
    for (const name of QUEUES) this.#client.queue(name).work(() => sleep(jobMs * QUEUES.length));
  }

  async measureSizes(leader: number): Promise<Sizes> {
    const list = (folder: string): number[] => {
      const path = join(this.#directory, String(leader), folder);
      const sizeOf = (name: string): number =>
        statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0;
      return readdirSync(path).map(sizeOf);
    };
    const snapshot = Math.max(0, ...list('snapshots'));
    return { database: sum(list('db')), snapshot, log: sum(list('wal')) };
  }

  async snapshot(id: number): Promise<unknown> {
    await using client = this.#connectTo(id);
    return await client.snapshot();
  }

  restart(id: number): Promise<void> {
    return this.#restart(id, async () => {});
  }

  rebuild(id: number): Promise<void> {
    return this.#restart(id, () =>
      rm(join(this.#directory, String(id), 'db'), { recursive: true }),
    );
  }

  async replace(id: number): Promise<void> {
    await this.#restart(id, async () => {
      await this.#client.removeMember(id);
      await setAside(join(this.#directory, String(id)));
      this.#joiners.add(id);
    });
    await waitUntil(`node ${id} is a voter`, async () => {
      const { members } = await this.#client.members();
      return members.some((member) => member.id === id && member.role === 'voter');
    });
  }

  async #restart(id: number, whileStopped: () => Promise<unknown>): Promise<void> {
    await this.#cluster.stopNode(id, 'kill');
    await whileStopped();
    this.#cluster.startNode(id);
    await using node = this.#connectTo(id);
    await waitUntil(`node ${id} has caught up`, async () => {
      await node.status();
      const { rev } = await this.#client.put('caught-up', id);
      return (await node.status()).rev >= rev - LAG_REVS_MAX;
    });
  }

  backUp(leader: number, file: string): Promise<unknown> {
    return this.#run('backup', `--out=${file}`, `--endpoints=${this.#endpoints[leader - 1]}`);
  }

  async remove(): Promise<void> {
    await this.#client.close();
    await this.#cluster.close();
    await rm(this.#directory, { recursive: true });
  }

  async restore(file: string, key: string): Promise<{ close(): Promise<void> }> {
    await this.#run(
      'restore',
      file,
      '--nodes=1',
      `--cluster=${RESTORED}`,
      `--data=${this.#directory}`,
    );
    this.#joiners.clear();
    await this.#startNodes(1, RESTORED);
    await Promise.race([this.#client.put('restored', true), this.crashed]);
    if ((await this.#client.get(key))?.value !== VALUE)
      throw new Error(`the restored cluster lacks ${key}`);
    return { close: () => this.remove() };
  }

  #run(...args: readonly string[]): Promise<unknown> {
    return runCommand(process.execPath, this.#main, ...args);
  }
}
