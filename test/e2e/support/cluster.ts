import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { finished } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import type { Config } from '../../../config/schema.ts';
import { type Client, type ClientOptions, connect } from '../../../lib/client/client.ts';
import { type LocalAddress as Address, freeAddress } from '../../../lib/util/free-ports.ts';
import { until } from '../../support/wait.ts';
import type { Network } from '../conditions/network.ts';
import { SlowProcess } from '../conditions/slow-process.ts';
import { EventWaiter } from './events.ts';
import { WriteTracker } from './write-tracker.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
/** Timeouts that only a hang exceeds. */
const START_MS = 60_000;
const EXIT_MS = 60_000;
const CATCH_UP_MS = 60_000;
/** The longest wait for the output of a process that has exited. */
const DRAIN_MS = 1000;

/** Nodes alternate between the runtimes, because behavior must not depend on the runtime. */
const RUNTIMES: readonly Config['runtime'][] = ['threaded', 'async'];

export type ClusterOptions = {
  readonly nodes: number;
  /** The number of extra nodes that get addresses but are not initial members. */
  readonly reserve?: number;
  /** Config file settings other than `nodes`. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** Starts no nodes, so that the test can prepare their data first. */
  readonly deferStart?: boolean;
  /** The path of the main.js that nodes run initially. Defaults to this build. */
  readonly binary?: string;
  /** Carries the traffic of the nodes and their clients. It is closed with the cluster. */
  readonly network?: Network;
  /** Enables `slow`. */
  readonly canSlowDown?: boolean;
  /** Replaces `events` and `leader`, whose subscription to every change is costly under load. */
  readonly observer?: NodeObserver;
};

export type NodeExit = {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** The signal with which the test stopped the process, or null if the process exited by itself. */
  readonly requested: NodeJS.Signals | null;
};

export type NodeObserver = {
  onLine(id: number, line: string): void;
  onExit(id: number, exit: NodeExit): void;
};

/**
 * A cluster of real processes on free loopback ports, with a temporary data directory. `close`
 * stops all of them, whatever state a test left them in.
 */
export class ProcessCluster {
  readonly directory: string;
  readonly addresses: readonly Address[];
  readonly events: EventWaiter;
  readonly #children = new Map<number, ChildProcess>();
  /** The node ID of every running process, also of those that a later one has replaced in `#children`. */
  readonly #running = new Map<ChildProcess, number>();
  readonly #clients: Client[] = [];
  readonly #logs = new Map<number, string[]>();
  /** Per-node overrides of `#binary`, and of the Node.js that runs it. */
  readonly #binaries = new Map<number, readonly [execPath: string, binary: string]>();
  /** Per-node overrides of this process's environment. */
  readonly #environments = new Map<number, NodeJS.ProcessEnv>();
  readonly #stopSignals = new WeakMap<ChildProcess, NodeJS.Signals>();
  readonly #observer: NodeObserver | undefined;
  readonly #slowProcesses = new Map<number, SlowProcess>();
  #network: Network | undefined;
  #binary = MAIN;
  /** Resolves once the nodes that `start` has started are running. */
  #initialStart: Promise<unknown> = Promise.resolve();

  private constructor(directory: string, addresses: readonly Address[], observer?: NodeObserver) {
    this.directory = directory;
    this.addresses = addresses;
    this.#observer = observer;
    this.events = new EventWaiter(observer ? [] : addresses.map(({ events }) => events));
  }

  /** Starts all nodes without waiting for a leader. */
  static async start({
    nodes,
    reserve = 0,
    settings = {},
    deferStart = false,
    binary = MAIN,
    network,
    canSlowDown = false,
    observer,
  }: ClusterOptions): Promise<ProcessCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'raftmq-e2e-'));
    const addresses: Address[] = [];
    for (let id = 1; id <= nodes + reserve; id++) {
      const address = await freeAddress(id);
      addresses.push(network ? await network.addNode(address) : address);
    }
    const config = {
      cluster: 'e2e',
      data: join(directory, 'data'),
      wal: { segmentBytes: 4 << 20 },
      ...network?.settings,
      ...settings,
      nodes: addresses.slice(0, nodes),
    };
    await writeFile(join(directory, 'config.json'), JSON.stringify(config));
    const cluster = new ProcessCluster(directory, addresses, observer);
    cluster.#binary = binary;
    cluster.#network = network;
    for (const id of canSlowDown ? cluster.ids : []) {
      cluster.#slowProcesses.set(id, new SlowProcess(join(directory, `slow-${id}`)));
    }
    if (!deferStart) for (const { id } of addresses.slice(0, nodes)) cluster.boot(id);
    cluster.#initialStart = Promise.all([...cluster.#children.values()].map(untilRunning));
    return cluster;
  }

  get ids(): readonly number[] {
    return this.addresses.map(({ id }) => id);
  }

  get configFile(): string {
    return join(this.directory, 'config.json');
  }

  /** Sets the binary that node `id` runs from its next start. Defaults to this build and this Node.js. */
  setBinary(id: number, binary = MAIN, execPath = process.execPath): void {
    this.#binaries.set(id, [execPath, binary]);
  }

  /** Sets `RAFTMQ_SECRET` for node `id` from its next start. Undefined removes the variable. */
  setSecret(id: number, secret: string | undefined): void {
    this.#environments.set(id, { RAFTMQ_SECRET: secret });
  }

  /** Returns the controls for the syncs and the event loop of node `id`. */
  slow(id: number): SlowProcess {
    const slow = this.#slowProcesses.get(id);
    if (!slow) throw new Error(`cannot slow down node ${id}; start it with canSlowDown`);
    return slow;
  }

  /** Starts node `id`, which must not be running. */
  boot(id: number, ...options: readonly string[]): void {
    const log = this.#logs.get(id) ?? [];
    this.#logs.set(id, log);
    const child = this.#spawn(id, log, options);
    this.#children.set(id, child);
    const observer = this.#observer;
    if (!observer) return;
    for (const input of [child.stdout, child.stderr]) {
      if (input) createInterface({ input }).on('line', (line) => observer.onLine(id, line));
    }
    child.once('exit', (code, signal) => {
      observer.onExit(id, { code, signal, requested: this.#stopSignals.get(child) ?? null });
    });
  }

  /**
   * Starts node `id` while its previous process is still running, as a reload does. Returns a
   * function that stops the previous process and waits for its exit.
   */
  bootSuccessor(id: number): (signal: NodeJS.Signals) => Promise<number | null> {
    const previous = this.#children.get(id);
    if (!previous) throw new Error(`node ${id} was never started`);
    this.boot(id);
    return (signal) => this.#signal(previous, signal);
  }

  /** Returns the process ID of node `id`, or null if the node is not running. */
  pid(id: number): number | null {
    const child = this.#children.get(id);
    return child?.exitCode === null && child.signalCode === null ? (child.pid ?? null) : null;
  }

  /** Returns every running process that was started for node `id`, oldest first. */
  pids(id: number): readonly number[] {
    return [...this.#running].filter(([, of]) => of === id).map(([{ pid }]) => pid as number);
  }

  /** Starts or resumes these nodes, whatever state the previous test left them in. */
  ensureRunning(ids: readonly number[] = this.ids): this {
    for (const id of ids) {
      const child = this.#children.get(id);
      if (child?.exitCode === null && child.signalCode === null) child.kill('SIGCONT');
      else this.boot(id);
    }
    return this;
  }

  /** Starts node `id` with `--join`, pointing at node `through`. */
  join(id: number, through: number, ...options: readonly string[]): void {
    this.boot(id, '--join', this.address(through).client, ...this.endpointFlags(id), ...options);
  }

  /** Returns the command-line flags for the endpoints of node `id`. */
  endpointFlags(id: number): readonly string[] {
    const { peer, client, events } = this.address(id);
    return ['--peer', peer, '--client', client, '--events', events];
  }

  address(id: number): Address {
    const address = this.addresses.find((candidate) => candidate.id === id);
    if (!address) throw new Error(`there is no node ${id}`);
    return address;
  }

  get data(): string {
    return join(this.directory, 'data');
  }

  dataOf(id: number): string {
    return join(this.data, `${id}`);
  }

  /** Waits for node `id` to exit by itself, and returns its exit code. */
  async waitForExit(id: number): Promise<number | null> {
    const child = this.#children.get(id);
    if (!child) throw new Error(`node ${id} was never started`);
    const code = await exit(child);
    // The exit can be reported before the last output. A child of the node may keep the pipes open.
    const signal = AbortSignal.timeout(DRAIN_MS);
    await Promise.allSettled(
      [child.stdout, child.stderr].map((it) => it && finished(it, { signal })),
    );
    return code;
  }

  /** Starts an additional process for node `id` and waits for it to exit. */
  async runSecondProcess(
    id: number,
    ...options: readonly string[]
  ): Promise<{ readonly code: number | null; readonly output: string }> {
    const log: string[] = [];
    const code = await exit(this.#spawn(id, log, options));
    return { code, output: log.join('') };
  }

  #spawn(id: number, log: string[], options: readonly string[] = []): ChildProcess {
    const config = options.includes('--config') ? [] : ['--config', this.configFile];
    const [execPath, binary] = this.#binaries.get(id) ?? [process.execPath, this.#binary];
    const runtime = options.includes('--runtime') ? [] : ['--runtime', String(RUNTIMES[id % 2])];
    const args = [binary, 'node', '--id', String(id), ...runtime, ...config, ...options];
    const env = {
      ...(this.#slowProcesses.get(id)?.env ?? process.env),
      ...this.#environments.get(id),
    };
    // The IPC channel makes the node stop when this process exits for any reason.
    const how: SpawnOptions = { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] };
    const child = this.#network?.spawn(id, [execPath, ...args], how) ?? spawn(execPath, args, how);
    this.#running.set(child, id);
    child.once('exit', () => this.#running.delete(child));
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => log.push(text));
    }
    return child;
  }

  /** Returns the output of node `id` across all of its restarts. */
  log(id: number): string {
    return (this.#logs.get(id) ?? []).join('');
  }

  /** Waits until the output of node `id` matches `line`. */
  async waitForLog(id: number, line: RegExp, timeoutMs = START_MS): Promise<void> {
    const output = this.#children.get(id)?.stdout;
    const signal = AbortSignal.timeout(timeoutMs);
    while (!line.test(this.log(id))) {
      if (!output) throw new Error(`node ${id} was never started`);
      await once(output, 'data', { signal }).catch(() => {
        throw new Error(`node ${id} did not log ${line} within ${timeoutMs} ms:\n${this.log(id)}`);
      });
    }
  }

  /** Sends a signal and, unless it is SIGSTOP or SIGCONT, waits for the process to exit. */
  async signal(id: number, signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#children.get(id);
    if (!child) throw new Error(`node ${id} was never started`);
    return this.#signal(child, signal);
  }

  /** Like `signal`, for one of the processes that `pids` returns. */
  async signalProcess(pid: number, signal: NodeJS.Signals): Promise<void> {
    const child = [...this.#running.keys()].find((running) => running.pid === pid);
    if (!child) throw new Error(`process ${pid} is not running`);
    await this.#signal(child, signal);
  }

  async #signal(child: ChildProcess, signal: NodeJS.Signals): Promise<number | null> {
    if (child.exitCode !== null || child.signalCode !== null) return child.exitCode;
    child.kill(signal);
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') return null;
    this.#stopSignals.set(child, signal);
    return exit(child);
  }

  /** Crashes the node with SIGKILL. */
  async kill(id: number): Promise<void> {
    await this.signal(id, 'SIGKILL');
  }

  /** Sends SIGKILL to every process before it returns, and resolves once all have exited. */
  async killAll(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((child) => this.#signal(child, 'SIGKILL')));
  }

  /**
   * Returns a client that starts with the given nodes. It discovers the others and may send any
   * request to them, so use `singleNodeClient` to inspect one node. It is closed with the cluster.
   */
  client(ids: readonly number[] = this.ids): Client {
    return this.connect({ endpoints: ids.map((id) => this.address(id).client) });
  }

  /** Returns a client that connects to one node and does not discover others. */
  singleNodeClient(id: number): Client {
    return this.connect({ endpoints: [this.address(id).client], follow: false });
  }

  /** Starts a write load that keeps `outstanding` writes in flight. */
  load(outstanding: number, client = this.client(), pauseMs?: number): WriteTracker {
    return new WriteTracker(client, () => this.allLogs()).startClosedLoop(outstanding, pauseMs);
  }

  connect(options: ClientOptions): Client {
    const client = connect(options);
    this.#clients.push(client);
    return client;
  }

  /** Waits for a leader with a term greater than `term`. */
  async leader(term = 0): Promise<{ readonly leader: number; readonly term: number }> {
    const isHeartbeat = (topic: string, event: Record<string, unknown>): boolean =>
      topic === 'raft.heartbeat' && (event['term'] as number) > term;
    const event = await this.events.next(isHeartbeat, START_MS).catch((reason: unknown) => {
      throw new Error(`no leader after term ${term}: ${reason}\n${this.allLogs()}`);
    });
    // A quorum elects a leader while the other nodes may still be starting.
    await this.#initialStart;
    return { leader: event['leader'] as number, term: event['term'] as number };
  }

  /** Waits until node `id` has applied `rev`, and returns a client for only that node. */
  async caughtUp(id: number, rev: number): Promise<Client> {
    const client = this.singleNodeClient(id);
    await client.get('any', { read: 'stale', atLeast: rev, timeoutMs: CATCH_UP_MS });
    return client;
  }

  /** Checks these nodes' data against a finished load, and returns the discrepancies. */
  async verifyWrites(
    load: WriteTracker,
    ids: readonly number[] = this.ids,
  ): Promise<readonly string[]> {
    const { rev } = await retryUntilDone(() => this.client(ids).put('last', 'write'));
    return load.verifyNodes(new Map(ids.map((id) => [id, this.singleNodeClient(id)])), rev);
  }

  /** Returns the end of every node's output, for diagnosing failures. */
  allLogs(): string {
    return this.ids.map((id) => `--- node ${id}\n${this.log(id).slice(-4000)}`).join('\n');
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close();
    for (const [id, child] of this.#children) {
      // Resume a paused process so that it can exit.
      if (child.exitCode === null && child.signalCode === null) child.kill('SIGCONT');
      await this.signal(id, 'SIGKILL');
    }
    await this.killAll();
    this.events.close();
    await this.#network?.close();
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** Resolves once a node has opened its ports and logged its first role, or has exited. */
function untilRunning(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve) => {
    child.stdout?.on('data', (text: string) => text.includes('"event":"role"') && resolve(null));
    child.once('exit', resolve);
    setTimeout(resolve, START_MS).unref();
  });
}

/** Starts a cluster that is closed when the test or test file finishes. */
export async function processCluster(
  t: { teardown(undo: () => unknown): void },
  options: ClusterOptions,
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start(options);
  t.teardown(() => cluster.close());
  return cluster;
}

/**
 * Retries an idempotent `write` until it is acknowledged. Use it around leader changes, when the
 * outcome of a write may be unknown.
 */
export function retryUntilDone<T>(write: () => Promise<T>): Promise<T> {
  return until('a write', async () => ({ result: await write() }), Boolean).then(
    ({ result }) => result,
  );
}

/** Waits for the process to exit. Returns its exit code, or null if a signal killed it. */
export async function exit(child: ChildProcess): Promise<number | null> {
  if (child.exitCode !== null || child.signalCode !== null) return child.exitCode;
  const timer = setTimeout(() => child.kill('SIGKILL'), EXIT_MS);
  const [code] = (await once(child, 'exit')) as [number | null];
  clearTimeout(timer);
  return code;
}
