import { EventEmitter, on } from 'node:events';
import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, Status } from '../../../lib/client/client.ts';
import { orNull, until } from '../../support/wait.ts';
import {
  type ClusterOptions,
  type NodeExit,
  ProcessCluster,
  retryUntilDone,
} from '../support/cluster.ts';
import { hasVoters, untilChanged } from '../support/members.ts';
import { checkExit, checkLogEntry, type LogEntry, parseLogLine } from './checks/logs.ts';
import type { Report } from './report.ts';

const RESTART_DELAY_MS = 1000;
/** A removed node that is cut off cannot learn of its removal, so it is killed after this time. */
const REMOVAL_EXIT_MS = 3000;
/** A restart or a new member may need a large snapshot, which other faults can interrupt. */
export const RECOVERY_TIMEOUT_MS = 120_000;
const PROMOTE_INTERVAL_MS = 10_000;
const STATUS_TIMEOUT_MS = 1000;

export type SupervisedOptions = Omit<ClusterOptions, 'observer' | 'deferStart'> & {
  /** The name of the cluster in findings and log files. */
  readonly name: string;
  /** The time that a node has to restart, or to join and catch up. */
  readonly recoveryTimeoutMs?: number;
};

/**
 * Operates a cluster as a supervisor and its operator would. It checks every log line and every exit,
 * restarts a node that crashes, and changes the membership.
 */
export class SupervisedCluster {
  readonly name: string;
  readonly nodes: ProcessCluster;
  readonly client: Client;
  readonly recoveryTimeoutMs: number;
  /** The nodes that should be members. A node is listed from just before it joins. */
  readonly members: number[];
  /** Emits `entry` with the node's ID and each entry that it logs. */
  readonly log = new EventEmitter<{ entry: [id: number, entry: LogEntry] }>();
  /** The log events that may be warnings at present, or null if all may. */
  expectedWarnings: ReadonlySet<string> | null = null;
  /** Recognizes the log entries that a workload causes on purpose, in any phase. */
  readonly intended: ((entry: LogEntry, id: number) => boolean)[] = [];
  /** For a node that a fault has set up to fail: its extra flags, and the errors that it may log. */
  readonly overrides = new Map<
    number,
    { readonly flags: readonly string[]; readonly expectedErrors: ReadonlySet<string> }
  >();
  /** The number of leaders that were elected so far. */
  elections = 0;
  readonly #report: Report;
  readonly #joined = new Set<number>();
  readonly #nodeClients = new Map<number, Client>();
  /** The log index of the configuration that the latest change resulted in. */
  #membersIndex = 0;

  private constructor(report: Report, nodes: ProcessCluster, options: SupervisedOptions) {
    this.name = options.name;
    this.nodes = nodes;
    this.recoveryTimeoutMs = options.recoveryTimeoutMs ?? RECOVERY_TIMEOUT_MS;
    this.client = nodes.client();
    this.members = nodes.ids.slice(0, options.nodes);
    this.#report = report;
  }

  static async create(report: Report, options: SupervisedOptions): Promise<SupervisedCluster> {
    const nodes = await ProcessCluster.start({
      ...options,
      deferStart: true,
      observer: {
        onLine: (id, line) => cluster.#onLine(id, line),
        onExit: (id, exit) => cluster.#onExit(id, exit),
      },
    });
    const cluster: SupervisedCluster = new SupervisedCluster(report, nodes, options);
    return cluster;
  }

  /** The lowest ID that is not a member. */
  get spare(): number {
    return this.nodes.ids.find((id) => !this.members.includes(id)) as number;
  }

  #onLine(id: number, line: string): void {
    this.#report.appendLog(`${this.name}-${id}`, line);
    const entry = parseLogLine(line);
    const isIntended = this.intended.some((matches) => matches(entry, id));
    const problem = isIntended ? null : checkLogEntry(entry, this.expectedWarnings);
    if (problem !== null && !this.overrides.get(id)?.expectedErrors.has(entry.event)) {
      this.#report.fail(`log ${entry.event}`, `${this.name} node ${id} ${problem}`);
    }
    if (entry.event === 'role' && entry['role'] === 'leader') this.elections += 1;
    this.log.emit('entry', id, entry);
  }

  #onExit(id: number, exit: NodeExit): void {
    const problem = checkExit(exit, this.members.includes(id));
    if (problem === null) return;
    const output = this.nodes.log(id).trim().split('\n').slice(-8).join('\n');
    this.#report.fail('exit', `${this.name} node ${id} ${problem}; its log ends with:\n${output}`);
    if (exit.requested === null) setTimeout(() => this.start(id), RESTART_DELAY_MS);
  }

  /** Starts a member unless it is running, always with the same command line. */
  start(id: number): void {
    if (!this.members.includes(id) || this.nodes.pid(id) !== null) return;
    if (!this.#joined.has(id)) return this.nodes.boot(id);
    const others = this.nodes.addresses.filter((address) => address.id !== id);
    const join = others.map(({ client }) => client).join();
    const { http } = this.nodes.address(id);
    const flags = [...this.nodes.endpointFlags(id), ...(this.overrides.get(id)?.flags ?? [])];
    this.nodes.boot(id, '--join', join, '--http', http, ...flags);
  }

  /** Starts every member that is not running, and waits until all follow one leader. */
  async startAll(): Promise<void> {
    for (const id of this.members) this.start(id);
    await until(
      `a leader that all members of ${this.name} follow`,
      () => Promise.all(this.members.map(async (id) => (await this.status(id))?.leader ?? null)),
      (leaders) => leaders.every((leader) => leader !== null && leader === leaders[0]),
      this.recoveryTimeoutMs,
    );
  }

  /** Stops a node, starts it again after `downMs`, and waits until it replies or was removed. */
  async restart(id: number, signal: NodeJS.Signals, downMs = 0): Promise<void> {
    await this.nodes.signal(id, signal);
    await sleep(downMs);
    this.start(id);
    const isBack = async (): Promise<boolean> =>
      !this.members.includes(id) || (await this.status(id)) !== null;
    await until(`the restart of ${this.name} node ${id}`, isBack, Boolean, this.recoveryTimeoutMs);
  }

  /** Starts a new member with an empty data directory. */
  async join(id: number): Promise<void> {
    await this.removeStrays();
    await rm(this.nodes.dataOf(id), { recursive: true, force: true });
    this.members.push(id);
    this.#joined.add(id);
    this.start(id);
  }

  /** Adds a node with an empty data directory, and waits until it is a voter. */
  async add(id: number): Promise<void> {
    await this.join(id);
    // After ten slow rounds of catching up, the leader leaves the promotion to the operator.
    const promote = setInterval(
      () => void orNull(this.client.promoteMember(id)),
      PROMOTE_INTERVAL_MS,
    );
    try {
      await this.waitForMembers();
    } catch (error) {
      this.members.splice(this.members.indexOf(id), 1);
      await this.nodes.kill(id);
      throw error;
    } finally {
      clearInterval(promote);
    }
  }

  /** Waits until `members` are the voters. */
  async waitForMembers(): Promise<void> {
    const { index } = await until(
      `voters ${this.members} in ${this.name}`,
      () => this.client.members({ timeoutMs: STATUS_TIMEOUT_MS }),
      // A node that replays its log passes through older configurations, maybe with the same voters.
      (reply) => reply.index >= this.#membersIndex && hasVoters(reply, this.members),
      this.recoveryTimeoutMs,
    );
    this.#membersIndex = index;
  }

  /** Removes the members that a failed change has left behind, so that later changes can succeed. */
  async removeStrays(): Promise<void> {
    const { members } = await retryUntilDone(() => this.client.members());
    for (const { id } of members) {
      if (!this.members.includes(id)) await untilChanged(() => this.client.removeMember(id));
    }
  }

  /** Removes a member, and waits until its process has ended. */
  async remove(id: number): Promise<void> {
    this.members.splice(this.members.indexOf(id), 1);
    try {
      await untilChanged(() => this.client.removeMember(id));
      await this.removeStrays();
      await this.waitForMembers();
      await Promise.race([this.nodes.waitForExit(id), sleep(REMOVAL_EXIT_MS)]);
    } finally {
      await this.nodes.kill(id);
    }
  }

  /** Returns a shared client that sends all its requests to one node. */
  nodeClient(id: number): Client {
    const client = this.#nodeClients.get(id) ?? this.nodes.singleNodeClient(id);
    this.#nodeClients.set(id, client);
    return client;
  }

  status(id: number): Promise<Status | null> {
    return orNull(this.nodeClient(id).status({ timeoutMs: STATUS_TIMEOUT_MS }));
  }

  /** Waits for a leader, and returns its ID. */
  async leader(): Promise<number> {
    const { leader } = await until(
      `a leader of ${this.name}`,
      () => this.client.status({ timeoutMs: STATUS_TIMEOUT_MS }),
      ({ leader }) => leader !== null && this.members.includes(leader),
    );
    return leader as number;
  }

  /** Resolves to the next log entry that passes `test`, or to null after `timeoutMs`. */
  async nextEntry(
    test: (id: number, entry: LogEntry) => boolean,
    timeoutMs: number,
  ): Promise<LogEntry | null> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), timeoutMs);
    try {
      for await (const [id, entry] of on(this.log, 'entry', { signal: timeout.signal })) {
        if (test(id, entry)) return entry;
      }
    } catch (error) {
      if (!timeout.signal.aborted) throw error;
    } finally {
      clearTimeout(timer);
    }
    return null;
  }
}
