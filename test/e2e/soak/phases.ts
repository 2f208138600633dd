import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { retryUntilDone } from '../cluster.ts';
import { checkLevels } from './checks/levels.ts';
import { checkElection, type LogEntry } from './checks/logs.ts';
import { auditReplicas } from './checks/replicas.ts';
import type { Audit, Soak } from './context.ts';
import { listMembers } from './faults/members.ts';
import { Monitor } from './monitor.ts';
import type { Nemesis } from './nemesis.ts';
import { formatTime } from './report.ts';
import type { Sample } from './sampler.ts';
import type { SupervisedCluster } from './supervised-cluster.ts';

/** The share of each phase in a run. The first is the longest, because a restart hides a leak. */
const SCHEDULE = [
  ['calm', 0.4],
  ['faults', 0.15],
  ['calm', 0.1],
  ['faults', 0.15],
  ['calm', 0.2],
] as const;
const TABLE_ROWS = 30;
/** The time for clients to reconnect and for restarted nodes to warm up, before a calm phase. */
const SETTLE_MS = 3000;
/** Every calm phase has the same members and leader, so that its figures are comparable. */
export const INITIAL_MEMBERS: readonly number[] = [1, 2, 3];
const CALM_LEADER = 1;

export type PhaseOptions = {
  readonly durationMs: number;
  readonly audits: ReadonlyMap<string, Audit>;
  readonly nemesis: Nemesis;
};

/** Runs the phases of a soak test, and the checks that depend on the phase. */
export class Phases {
  readonly #soak: Soak;
  readonly #options: PhaseOptions;
  readonly #monitors: ReadonlyMap<Monitor, (readonly Sample[])[]>;

  constructor(soak: Soak, options: PhaseOptions) {
    this.#soak = soak;
    this.#options = options;
    const rowMs = options.durationMs / TABLE_ROWS;
    const targets = [soak.kv, soak.machine, ...(soak.hosts ? [soak.hosts] : [])];
    this.#monitors = new Map(
      targets.map((target) => [new Monitor(soak.report, target, rowMs), []]),
    );
  }

  get #clusters(): readonly SupervisedCluster[] {
    return [...this.#monitors.keys()].map(({ target }) => target.cluster);
  }

  async run(): Promise<void> {
    const lastFaults = SCHEDULE.findLastIndex(([kind]) => kind === 'faults');
    await this.#recover();
    for (const [i, [kind, share]] of SCHEDULE.entries()) {
      const ms = this.#options.durationMs * share;
      this.#soak.report.startPhase(`${kind} for ${formatTime(ms)}`);
      if (kind === 'calm') await this.#runCalm(ms);
      else await this.#runFaults(ms, i === lastFaults);
    }
  }

  printTables(): void {
    for (const monitor of this.#monitors.keys()) monitor.printTable();
    const counts = [...this.#options.nemesis.counts].map(([name, count]) => `${name} ${count}`);
    this.#soak.report.print(`\nFaults: ${counts.join(', ')}\n`);
  }

  async #runCalm(ms: number): Promise<void> {
    const { report, checksTiming, kv, machine, hosts } = this.#soak;
    const checkHosts = await hosts?.watchCalmPhase(checksTiming);
    const watched = checksTiming ? [kv, machine] : [];
    const stopWatching = watched.map(({ cluster }) => this.#forbidElections(cluster));
    this.#expectOutages(!checksTiming);
    const elapsed = sleep(ms);
    const observe = async ([monitor, phases]: [Monitor, (readonly Sample[])[]]): Promise<void> => {
      const samples = await monitor.observe('calm', elapsed);
      phases.push(samples);
      const { name } = monitor.target.cluster;
      // The hosts have too few requests for a stable latency or CPU time per operation.
      const isTimed = checksTiming && monitor.target !== hosts;
      const problems = checkLevels(phases, { checksTiming: isTimed });
      if (problems === null) report.progress(`${name}: the run is too short to check for growth`);
      for (const problem of problems ?? []) report.fail(`growth of ${name}`, problem);
    };
    await Promise.all([...this.#monitors].map(observe));
    await this.#audit();
    if (checkHosts) await report.attempt('hosts', checkHosts);
    for (const stop of stopWatching) stop();
  }

  async #runFaults(ms: number, isLast: boolean): Promise<void> {
    this.#expectOutages(true);
    const injected = this.#options.nemesis.run(ms, isLast);
    await Promise.all([...this.#monitors.keys()].map((m) => m.observe('faults', injected)));
    await this.#recover();
  }

  #expectOutages(areExpected: boolean): void {
    this.#soak.load.toleratesOutages = areExpected;
    const warnings = areExpected ? this.#options.nemesis.expectedWarnings : new Set<string>();
    for (const cluster of this.#clusters) cluster.expectedWarnings = warnings;
  }

  #forbidElections(cluster: SupervisedCluster): () => void {
    const onEntry = (id: number, entry: LogEntry): void => {
      const problem = checkElection(entry);
      if (problem) this.#soak.report.fail('calm election', `${cluster.name} node ${id} ${problem}`);
    };
    cluster.log.on('entry', onEntry);
    return () => cluster.log.off('entry', onEntry);
  }

  async #recover(): Promise<void> {
    const { report, machine } = this.#soak;
    await listMembers(machine, INITIAL_MEMBERS);
    await Promise.all(this.#clusters.map((c) => report.attempt('recovery', () => restore(c))));
    await this.#audit();
    await sleep(SETTLE_MS);
  }

  async #audit(): Promise<void> {
    const { report, load, kv } = this.#soak;
    await load.hold(async () => {
      const audits = [...this.#options.audits];
      await Promise.all(audits.map(([name, audit]) => report.attempt(`audit of ${name}`, audit)));
      await report.attempt('replicas', () => auditReplicas(kv.cluster));
      for (const cluster of this.#clusters)
        await report.attempt('replicas', () => auditDigests(cluster));
    });
  }
}

/** Brings back the initial members and leader, whatever state the faults have left. */
async function restore(cluster: SupervisedCluster): Promise<void> {
  const { client, members } = cluster;
  for (const id of members) cluster.start(id);
  await cluster.removeStrays();
  await cluster.waitForMembers();
  for (const id of INITIAL_MEMBERS) if (!members.includes(id)) await cluster.add(id);
  for (const id of [...members]) if (!INITIAL_MEMBERS.includes(id)) await cluster.remove(id);
  await cluster.startAll();
  await retryUntilDone(() => client.transfer(CALM_LEADER));
}

/** Checks the result of the nodes' own comparison of their digests. */
async function auditDigests(cluster: SupervisedCluster): Promise<void> {
  for (const id of cluster.members) {
    const { differing = [] } = await retryUntilDone(() => cluster.nodeClient(id).status());
    assert.ok(differing.length === 0, `${cluster.name} node ${id} differs from nodes ${differing}`);
  }
}
