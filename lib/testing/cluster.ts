import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Config } from '../../config/schema.ts';
import { startReplica } from '../../streams/embed/replica.ts';
import { type RunningNode, runNode } from '../../streams/startup/run-node.ts';
import { findSecret } from '../auth/secret.ts';
import { type Client, connect } from '../client/client.ts';
import { TestClock } from '../client/platform/test-clock.ts';
import type { AdapterOptions, MachineAdapter } from '../machine/adapter.ts';
import { Audit, AuditedAdapter } from '../machine/audit.ts';
import { type AnyMachine, checkDefinition } from '../machine/definition.ts';
import { supportedVersion } from '../raft/membership/cluster-version.ts';
import { realClock } from '../server/common/clock.ts';
import { createConfig } from '../server/startup/create-config.ts';
import { createStderrLogger } from '../util/application-logger.ts';
import { describeValue } from '../util/describe-value.ts';
import { ConfigError } from '../util/errors.ts';
import { freePorts } from '../util/free-ports.ts';
import type { Logger } from '../util/logger.ts';
import { checkPlatform } from '../util/platform.ts';
import { SerialQueue } from '../util/serial-queue.ts';
import { advanceLogTime, stateMachineOf } from './advance.ts';
import { MistakeDetector } from './mistakes.ts';

/** The options of `testCluster`. */
export type TestClusterOptions = {
  /**
   * The number of nodes. Their IDs start at 1.
   * @default 3
   */
  readonly size?: number;
  /** Node settings, by dotted path. */
  readonly settings?: Readonly<Record<string, unknown>>;
};

/** A node that runs the key-value database. */
export type DatabaseNode = RunningNode & { readonly id: number };

const SIZE_MAX = 9;
const READY_TIMEOUT_MS = 20_000;
const POLL_MS = 5;
const FOLLOWER_WAIT_MS = 1000;
const ADVANCE_MS_MAX = 2 ** 45;
const FAST_SETTINGS = { 'raft.heartbeat': 15, 'raft.election': [80, 160], 'log.level': 'error' };

/** Starts the nodes of `testCluster` on this thread. */
export async function openCluster<Node extends TestNode = DatabaseNode>(
  options: TestClusterOptions & { readonly machine?: object },
): Promise<TestCluster<Node>> {
  const { size = 3, machine, settings } = options;
  checkPlatform();
  if (!Number.isInteger(size) || size < 1 || size > SIZE_MAX) {
    throw new ConfigError([
      `testCluster: size must be an integer from 1 to ${SIZE_MAX}, but it is ${describeValue(size)}`,
    ]);
  }
  const definition = machine === undefined ? null : checkDefinition(machine);
  const endpoints = (await freePorts(3 * size)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = Array.from({ length: size }, (_, i) => {
    const [peer, client, events] = endpoints.slice(3 * i);
    return { id: i + 1, peer, client, events };
  });
  const config = createConfig({ cluster: 'test', ...FAST_SETTINGS, ...settings, nodes });
  const data = await mkdtemp(join(tmpdir(), 'raftmq-test-'));
  const cluster = new TestCluster<Node>({ ...config, data }, definition);
  try {
    await Promise.all(nodes.map(({ id }) => cluster.start(id)));
    await cluster.leader();
    await Promise.all(cluster.nodes.map((node) => node.ready));
  } catch (error) {
    await cluster.close().catch(() => {}); // The first error is the cause.
    throw error;
  }
  return cluster;
}

type TestNode = Pick<DatabaseNode, 'id' | 'closed' | 'stop'> & { readonly ready?: Promise<void> };

/** A running test cluster. Close it, or declare it with `await using`. */
export class TestCluster<Node extends TestNode> {
  /** A client of all nodes. For a machine, use `client.machine(name)`. */
  readonly client: Client;
  /** The client endpoints, for code that connects by itself. */
  readonly endpoints: readonly string[];
  /** The nodes in the order of their IDs. `start` replaces the item of a restarted node. */
  readonly nodes: Node[] = [];
  readonly #config: Config;
  readonly #machine: AnyMachine | null;
  /** The nodes read `RAFTMQ_SECRET`, because so does every client of the code under test. */
  readonly #secret = findSecret();
  readonly #running = new Map<number, Promise<TestNode>>();
  /** The latest process of each node, and its adapter if it runs a machine. */
  readonly #processes = new Map<number, RunningNode>();
  readonly #adapters = new Map<number, MachineAdapter>();
  readonly #mistakes = new MistakeDetector();
  readonly #audit = new Audit();
  readonly #advances = new SerialQueue();
  readonly #clock: TestClock;
  #closed: Promise<void> | null = null;

  constructor(config: Config, machine: AnyMachine | null) {
    this.#config = config;
    this.#machine = machine;
    this.endpoints = config.nodes.map(({ client }) => client);
    this.#clock = new TestClock(this.endpoints);
    this.client = connect({ endpoints: this.endpoints });
  }

  /**
   * Starts a stopped node from its data. It does nothing if the node is running.
   *
   * @param machine the machine to run instead of the cluster's, such as a newer version.
   */
  async start(id: number, machine?: object): Promise<Node> {
    this.#checkId(id);
    if (this.#closed) throw new Error(`cannot start node ${id}: the test cluster is closed`);
    const starting =
      this.#running.get(id) ??
      this.#startNode(id, machine ? checkDefinition(machine) : this.#machine);
    this.#running.set(id, starting);
    starting.catch(() => this.#running.delete(id));
    return (await starting) as Node;
  }

  /** Stops a node and keeps its data. It does nothing if the node is not running. */
  async stop(id: number): Promise<void> {
    this.#checkId(id);
    const running = this.#running.get(id);
    await (await running)?.stop();
    if (this.#running.get(id) === running) this.#running.delete(id);
  }

  /** Waits until the cluster has a leader that is ready for every operation, and returns it. */
  async leader(): Promise<Node> {
    const deadline = performance.now() + READY_TIMEOUT_MS;
    while (performance.now() < deadline) {
      const status = await this.client.status({ timeoutMs: READY_TIMEOUT_MS });
      const isCurrent = status.clusterVersion === supportedVersion(this.#config);
      if (status.leader !== null && this.#running.has(status.leader) && isCurrent) {
        return (await this.#running.get(status.leader)) as Node;
      }
      await sleep(POLL_MS);
    }
    throw new Error(
      `the test cluster elected no leader within ${READY_TIMEOUT_MS} ms; start a majority of its nodes`,
    );
  }

  /**
   * Moves log time forward, and resolves when the timers and TTLs that became due have run on the
   * running nodes. Sessions and leases expire too, as if their clients had paused for that long.
   *
   * Without a machine, it also moves the wall clock of the nodes and of their clients in this process,
   * so repeating jobs tick (docs/queues.md#testing).
   */
  async advance(ms: number): Promise<void> {
    if (!(typeof ms === 'number' && ms >= 0 && ms <= ADVANCE_MS_MAX)) {
      throw new RangeError(`advance requires 0 to 2^45 ms, but got ${describeValue(ms)}`);
    }
    const findLeader = async () => this.#processes.get((await this.leader()).id) as RunningNode;
    const skip = () => advanceLogTime(findLeader, ms, this.#machine ? null : this.#clock);
    const leader = await this.#advances.run(() => this.#clock.whileClientsRest(skip));
    const { applied } = stateMachineOf(leader);
    const isBehind = ([id, node]: [number, RunningNode]): boolean =>
      this.#running.has(id) && stateMachineOf(node).applied < applied;
    const deadline = performance.now() + FOLLOWER_WAIT_MS;
    do await sleep(1);
    while ([...this.#processes].some(isBehind) && performance.now() < deadline);
  }

  /**
   * Stops all nodes and deletes their data.
   *
   * @throws {Error} if a node has failed, a handler was not deterministic or changed the state before
   * it threw, a query changed the state, or the state could not be stored in a snapshot.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#clock.close();
    await this.client.close({ waitMs: 0 }); // The data is deleted, so no job needs to finish.
    await Promise.allSettled([...this.#running.keys()].map((id) => this.stop(id)));
    await rm(this.#config.data, { recursive: true, force: true });
    this.#mistakes.throwFirst(this.#audit.checkNodes(this.#adapters));
  }

  async #startNode(id: number, machine: AnyMachine | null): Promise<TestNode> {
    const config = this.#config;
    const logger = this.#mistakes.watchLog(createStderrLogger(config, id));
    const node = machine
      ? await this.#startReplica(id, machine, logger)
      : await this.#startDatabase(id, logger);
    // A test may also end a node with its own `stop` or `leave`.
    const forget = () => this.#running.delete(id);
    node.closed.then(forget, (error: unknown) => {
      forget();
      this.#mistakes.add(error);
    });
    this.nodes[id - 1] = node as TestNode as Node;
    return node;
  }

  async #startDatabase(id: number, logger: Logger): Promise<DatabaseNode> {
    const clock = { ...realClock, wall: this.#clock.wall };
    const options = { clock, secret: this.#secret, hasNewAddress: true };
    const node = await runNode(this.#config, id, logger, null, {}, options);
    this.#processes.set(id, node);
    return { ...node, id };
  }

  async #startReplica(id: number, machine: AnyMachine, logger: Logger): Promise<TestNode> {
    const onDigest = this.#mistakes.watchDigests(id, logger);
    const createAdapter = (options: AdapterOptions): MachineAdapter => {
      const adapter = new AuditedAdapter(machine, { ...options, onDigest }, this.#audit);
      this.#adapters.set(id, adapter);
      return adapter;
    };
    const { replica, node } = await startReplica(
      machine,
      { config: this.#config, id, logger, secret: this.#secret },
      createAdapter,
    );
    this.#processes.set(id, node);
    return replica;
  }

  #checkId(id: number): void {
    const size = this.endpoints.length;
    if (Number.isInteger(id) && id >= 1 && id <= size) return;
    throw new RangeError(`the test cluster has no node ${id}; its IDs are 1 to ${size}`);
  }
}
