import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { eventually } from '../../../support/wait.ts';
import { retryUntilDone } from '../../cluster.ts';
import { type CalmStart, checkHostEntry } from '../checks/hosts.ts';
import type { LogEntry } from '../checks/logs.ts';
import type { Report } from '../report.ts';
import { Requests } from '../requests.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';
import type { Target } from '../target.ts';
import { NodeProcesses } from './node-processes.ts';
import type { HostEvent } from './protocol.ts';

/** Each host must log each of these in a calm phase of `PROGRESS_MS_MIN` or more. */
const PROGRESS_EVENTS: readonly HostEvent[] = ['host.blocking', 'host.job', 'host.locked'];
const PROGRESS_MS_MIN = 60_000;

/** Whether `startNode` has `autoJoin` and a child process in the build of this `raftmq` command. */
export function supportsHosts(binary: string): boolean {
  return existsSync(new URL('../../streams/embed/node-main.js', pathToFileURL(binary)));
}

/** The cluster whose nodes belong to applications that block their event loop, and its checks. */
export class Hosts implements Target {
  readonly cluster: SupervisedCluster;
  readonly requests = new Requests();
  readonly claimed = new Set<number>();
  readonly children: NodeProcesses;
  /** The figures for the end of the report. */
  readonly counts = { blocks: 0, blockedMs: 0, delivered: 0, redelivered: 0, locks: 0, errors: 0 };
  /** The number of the next job. The publishes of all earlier ones were confirmed. */
  nextJob = 1;
  readonly #report: Report;
  /** The process IDs of the hosts whose log is behind, and of those that have started their work. */
  readonly #blocked = new Set<number | null>();
  readonly #ready = new Set<number | null>();
  /** The events of each host since the start of the latest calm phase, as "ID EVENT". */
  readonly #seen = new Set<string>();
  #calm: CalmStart | null = null;

  constructor(report: Report, cluster: SupervisedCluster) {
    this.cluster = cluster;
    this.children = new NodeProcesses(report);
    this.#report = report;
    cluster.log.on('entry', (id, entry) => this.#onEntry(id, entry));
  }

  async waitUntilReady(id: number): Promise<void> {
    const isReady = (): boolean => this.#ready.has(this.cluster.nodes.pid(id));
    await eventually(isReady, `host ${id} did not become ready`);
  }

  /** Waits for the log lines that blocks have delayed, so that they count for the right phase. */
  async flushLogs(): Promise<void> {
    const flush = (id: number): Promise<unknown> =>
      eventually(() => !this.#blocked.has(this.cluster.nodes.pid(id)), `host ${id} did not resume`);
    await Promise.all(this.cluster.members.map(flush));
  }

  /**
   * Starts the checks of a calm phase, and returns the function that ends them. They find elections
   * by comparing terms, because a node replies while its host cannot log.
   */
  async watchCalmPhase(checksTiming: boolean): Promise<() => Promise<void>> {
    if (checksTiming) await this.flushLogs();
    const firstTerm = await this.#readTerm();
    const at = Date.now();
    this.#seen.clear();
    this.#calm = checksTiming ? { at, job: this.nextJob } : null;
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

  #onEntry(id: number, entry: LogEntry): void {
    const problem = checkHostEntry(entry, this.#calm);
    if (problem !== null) this.#report.fail('host work', `host ${id}: ${problem}`);
    this.#seen.add(`${id} ${entry.event}`);
    const [event, pid] = [entry.event as HostEvent, Number(entry['pid'])];
    if (event === 'host.forked') this.children.add(id, pid, Number(entry['nodePid']));
    else if (event === 'host.ready') this.#ready.add(pid);
    else if (event === 'host.failed') this.#ready.delete(pid);
    else if (event === 'host.resumed') this.#blocked.delete(pid);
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
