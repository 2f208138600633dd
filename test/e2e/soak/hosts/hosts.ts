import { existsSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { eventually } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { WriteCounts } from '../checks/host-writes.ts';
import { type CalmStart, checkHostEntry } from '../checks/hosts.ts';
import type { LogEntry } from '../checks/logs.ts';
import type { Harness } from '../harness.ts';
import type { Report } from '../report.ts';
import { Requests } from '../requests.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';
import type { Target } from '../target.ts';
import { NodeProcesses } from './node-processes.ts';
import { type HostEvent, SHARED_HOSTS } from './protocol.ts';

const HOST = fileURLToPath(new URL('../programs/host.js', import.meta.url));
/** Each host must log each of these in a calm phase of `PROGRESS_MS_MIN` or more. */
const PROGRESS_EVENTS: readonly HostEvent[] = ['host.blocking', 'host.job', 'host.locked'];
const PROGRESS_MS_MIN = 60_000;

export type HostOptions = {
  /** The `raftmq` command of the build that the hosts load. */
  readonly binary: string;
  readonly isThisBuild: boolean;
  readonly nodes: number;
  readonly seed: number;
  readonly recoveryTimeoutMs: number;
};

/** Starts the hosts, with the features that the build has. Returns null if it cannot run them. */
export async function startHosts(harness: Harness, options: HostOptions): Promise<Hosts | null> {
  const { binary, isThisBuild, seed, ...shape } = options;
  const { report } = harness;
  const hasModule = (path: string): boolean =>
    isThisBuild || existsSync(new URL(`../../${path}`, pathToFileURL(binary)));
  if (!hasModule('streams/embed/node-main.js')) {
    report.print('skipping the hosts, because startNode has no child process in this build');
    return null;
  }
  const sharedIds = hasModule('lib/storage/data-dir/nodes.js') ? [...SHARED_HOSTS.keys()] : [];
  if (sharedIds.length === 0) report.print('skipping shared nodes, which this build does not have');
  process.env['SOAK_SEED'] = `${seed}`;
  process.env['SOAK_SHARED'] = sharedIds.join();
  const cluster = await harness.createCluster({ name: 'hosts', binary: HOST, ...shape });
  const hosts = new Hosts(report, cluster, sharedIds);
  harness.addCleanup(() => hosts.children.killAll());
  for (const id of cluster.members) hosts.start(id);
  await cluster.startAll();
  await Promise.all(cluster.members.map((id) => hosts.waitUntilReady(id)));
  return hosts;
}

/** The cluster whose nodes belong to applications that block their event loop, and its checks. */
export class Hosts implements Target {
  readonly cluster: SupervisedCluster;
  readonly requests = new Requests();
  readonly claimed = new Set<number>();
  readonly children: NodeProcesses;
  /** The hosts that run several processes on one data directory. */
  readonly sharedIds: readonly number[];
  readonly writes = new WriteCounts();
  /** The figures for the end of the report. */
  readonly counts = {
    blocks: 0,
    blockedMs: 0,
    delivered: 0,
    redelivered: 0,
    locks: 0,
    errors: 0,
    sharedWrites: 0,
    takeovers: 0,
  };
  /** The number of the next job. The publishes of all earlier ones were confirmed. */
  nextJob = 1;
  readonly #report: Report;
  /** The process IDs of the hosts whose log is behind, and of those that have started their work. */
  readonly #blocked = new Set<number>();
  readonly #ready = new Set<number>();
  /** The events of each host since the start of the latest calm phase, as "ID EVENT". */
  readonly #seen = new Set<string>();
  /** The start time of the latest acknowledged write of each process. */
  readonly #wroteAt = new Map<number, number>();
  #calm: CalmStart | null = null;
  #instances = 0;

  constructor(report: Report, cluster: SupervisedCluster, sharedIds: readonly number[]) {
    this.cluster = cluster;
    this.sharedIds = sharedIds;
    this.children = new NodeProcesses(report);
    this.#report = report;
    cluster.log.on('entry', (id, entry) => this.#onEntry(id, entry));
  }

  /** Starts the processes that a host lacks. */
  start(id: number): void {
    const count = this.sharedIds.includes(id) ? (SHARED_HOSTS.get(id) as number) : 1;
    while (this.cluster.nodes.pids(id).length < count) this.addProcess(id);
  }

  addProcess(id: number): void {
    this.cluster.nodes.boot(id, '--instance', `${++this.#instances}`);
  }

  /** Sends a signal to all processes of a host at once, and waits for their exits. */
  async stop(id: number, signal: NodeJS.Signals): Promise<void> {
    const { nodes } = this.cluster;
    await Promise.all(nodes.pids(id).map((pid) => nodes.signalProcess(pid, signal)));
  }

  async waitUntilReady(id: number, timeoutMs?: number): Promise<void> {
    const isReady = (): boolean => {
      const pids = this.cluster.nodes.pids(id);
      return pids.length > 0 && pids.every((pid) => this.#ready.has(pid));
    };
    await eventually(isReady, `host ${id} did not become ready`, timeoutMs);
  }

  /** Waits until exactly one node runs in the directory of a host, and returns the pid of its parent. */
  findHolder(id: number): Promise<number> {
    const find = (): number | false => {
      const [holder = false, ...others] = this.children.holdersOf(id);
      return others.length === 0 && holder;
    };
    return eventually(find, `host ${id} did not run exactly one node`);
  }

  hasWrittenSince(pid: number, time: number): boolean {
    return (this.#wroteAt.get(pid) ?? 0) >= time;
  }

  /** Waits for the log lines that blocks have delayed, so that they count for the right phase. */
  async flushLogs(): Promise<void> {
    const { members, nodes } = this.cluster;
    const flush = (pid: number): Promise<unknown> =>
      eventually(() => !this.#blocked.has(pid), `the host with pid ${pid} did not resume`);
    await Promise.all(members.flatMap((id) => nodes.pids(id)).map(flush));
  }

  /**
   * Starts the checks of a calm phase, and returns the function that ends them. They find elections
   * by comparing terms, because a node replies while its host cannot log.
   */
  async watchCalmPhase(checksTiming: boolean, isTimed: boolean): Promise<() => Promise<void>> {
    if (checksTiming) await this.flushLogs();
    const firstTerm = await this.#readTerm();
    const at = Date.now();
    this.#seen.clear();
    this.#calm = isTimed ? { at, job: this.nextJob } : null;
    return async () => {
      try {
        if (Date.now() - at >= PROGRESS_MS_MIN) this.#checkProgress();
        if (checksTiming) await this.flushLogs();
        const term = await this.#readTerm();
        if (term === firstTerm) return;
        const text = `the term of the hosts rose from ${firstTerm} to ${term}`;
        if (checksTiming) this.#report.fail('calm election', text);
        else this.#report.progress(`${text}, which --ignore-timing allows`);
      } finally {
        this.#calm = null;
      }
    };
  }

  async #readTerm(): Promise<number> {
    const read = (id: number) => retryUntilDone(() => this.cluster.nodeClient(id).status());
    const statuses = await Promise.all(this.cluster.members.map(read));
    return Math.max(...statuses.map(({ term }) => term));
  }

  #checkProgress(): void {
    for (const id of this.cluster.members) {
      for (const event of PROGRESS_EVENTS.filter((name) => !this.#seen.has(`${id} ${name}`))) {
        this.#report.fail('host progress', `host ${id} logged no ${event} in a whole calm phase`);
      }
    }
  }

  #onWrite(pid: number, { key, count, startedAt }: LogEntry): void {
    const problem = this.writes.record(String(key), Number(count));
    if (problem !== null) this.#report.fail('host writes', problem);
    this.#wroteAt.set(pid, Number(startedAt));
    this.counts.sharedWrites += 1;
  }

  #onEntry(id: number, entry: LogEntry): void {
    const problem = checkHostEntry(entry, this.#calm);
    if (problem !== null) this.#report.fail('host work', `host ${id}: ${problem}`);
    this.#seen.add(`${id} ${entry.event}`);
    const [event, pid] = [entry.event as HostEvent, Number(entry['pid'])];
    if (event === 'host.forked') this.children.add(id, pid, Number(entry['nodePid']));
    else if (event === 'host.ready') this.#ready.add(pid);
    else if (event === 'host.failed') this.#ready.delete(pid);
    else if (event === 'host.resumed') this.#blocked.delete(pid);
    else if (event === 'host.wrote') this.#onWrite(pid, entry);
    else if (event === 'host.locked') this.counts.locks += 1;
    else if (event === 'host.error') this.counts.errors += 1;
    else if (event === 'host.job') {
      this.counts.delivered += 1;
      if (entry['attempt'] !== 1) this.counts.redelivered += 1;
    } else if (event === 'host.blocking') {
      this.#blocked.add(pid);
      this.counts.blocks += 1;
      this.counts.blockedMs += Number(entry['ms']);
    }
  }
}
