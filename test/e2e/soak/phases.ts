import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { retryUntilDone } from '../support/cluster.ts';
import { measureCapacity, PACE_MIN } from './capacity.ts';
import { checkLevels } from './checks/levels.ts';
import { checkElection, type LogEntry } from './checks/logs.ts';
import { auditReplicas } from './checks/replicas.ts';
import { Starvation } from './checks/starvation.ts';
import type { Audit, Soak } from './context.ts';
import { listMembers } from './faults/members.ts';
import { Monitor } from './monitor.ts';
import type { Nemesis } from './nemesis.ts';
import { formatTime } from './report.ts';
import type { Sample } from './sampler.ts';
import type { SupervisedCluster } from './supervised-cluster.ts';

/**
 * The phases, with their load and their share of a run. The first two follow no fault, because a
 * restart hides a leak. A `timed` phase runs at half the capacity that the first one has measured.
 */
const SCHEDULE = [
  ['calm', 'full', 0.25],
  ['calm', 'timed', 0.2],
  ['faults', 'full', 0.15],
  ['calm', 'full', 0.1],
  ['faults', 'timed', 0.1],
  ['calm', 'timed', 0.2],
] as const;
/** The warnings that a lack of CPU time explains. Those of queues report the lost lease of a worker. */
const SATURATION_WARNINGS: ReadonlySet<string> = new Set([
  'link.slow',
  'queue.crash',
  'queue.shutdown',
  'thread.blocked',
]);
const TABLE_ROWS = 30;
/** The time for clients to reconnect and for restarted nodes to warm up, before a calm phase. */
const SETTLE_MS = 3000;
/** Every calm phase has the same members and leader, so that its figures are comparable. */
export const INITIAL_MEMBERS: readonly number[] = [1, 2, 3];
const CALM_LEADER = 1;

/** The samples of each calm phase so far, by its load. */
type CalmPhases = Readonly<Record<'full' | 'timed', (readonly Sample[])[]>>;

export type PhaseOptions = {
  readonly durationMs: number;
  readonly audits: ReadonlyMap<string, Audit>;
  readonly nemesis: Nemesis;
};

/** Runs the phases of a soak test, and the checks that depend on the phase. */
export class Phases {
  readonly #soak: Soak;
  readonly #options: PhaseOptions;
  readonly #monitors: ReadonlyMap<Monitor, CalmPhases>;

  constructor(soak: Soak, options: PhaseOptions) {
    this.#soak = soak;
    this.#options = options;
    const rowMs = options.durationMs / TABLE_ROWS;
    const targets = [soak.kv, soak.machine, ...(soak.hosts ? [soak.hosts] : [])];
    this.#monitors = new Map(
      targets.map((target) => [new Monitor(soak.report, target, rowMs), { full: [], timed: [] }]),
    );
  }

  get #clusters(): readonly SupervisedCluster[] {
    return [...this.#monitors.keys()].map(({ target }) => target.cluster);
  }

  async run(): Promise<void> {
    const { report, load, checksTiming } = this.#soak;
    const lastFaults = SCHEDULE.findLastIndex(([kind]) => kind === 'faults');
    let timedPace = 1;
    for (const [i, [kind, level, share]] of SCHEDULE.entries()) {
      const ms = this.#options.durationMs * share;
      if (SCHEDULE[i - 1]?.[0] !== 'calm') await this.#recover();
      load.isTimed = checksTiming && level === 'timed';
      load.pace = load.isTimed ? timedPace : 1;
      if (kind === 'calm') await sleep(SETTLE_MS);
      const pace = `${Math.round(100 * load.pace)}% of the full load`;
      report.startPhase(`${this.#label(kind)} for ${formatTime(ms)}, at ${pace}`);
      const capacity = i === 0 && checksTiming ? measureCapacity(load, ms) : null;
      if (kind === 'calm') await this.#runCalm(ms);
      else await this.#runFaults(ms, i === lastFaults);
      if (capacity !== null) timedPace = this.#choosePace(await capacity);
    }
  }

  #label(kind: string): string {
    return this.#soak.load.isTimed ? `${kind}, timed` : kind;
  }

  #choosePace(capacity: number): number {
    const { report } = this.#soak;
    const text = `this computer can run ${Math.round(100 * capacity)}% of the full load`;
    if (capacity / 2 >= PACE_MIN) {
      report.progress(text);
      return Math.min(1, capacity / 2);
    }
    const advice = 'stop other programs, run for more minutes, or pass --ignore-timing';
    report.fail('capacity', `${text}, which is too little to check timing; ${advice}`);
    return PACE_MIN;
  }

  printTables(): void {
    for (const monitor of this.#monitors.keys()) monitor.printTable();
    const counts = [...this.#options.nemesis.counts].map(([name, count]) => `${name} ${count}`);
    this.#soak.report.print(`\nFaults: ${counts.join(', ')}\n`);
  }

  async #runCalm(ms: number): Promise<void> {
    const { report, load, checksTiming, kv, machine, hosts } = this.#soak;
    const checkHosts = await hosts?.watchCalmPhase(checksTiming, load.isTimed);
    const watched = checksTiming ? [kv, machine] : [];
    const stopWatching = watched.map(({ cluster }) => this.#forbidElections(cluster));
    if (load.isTimed) this.#tolerate(new Set());
    else
      this.#tolerate(checksTiming ? SATURATION_WARNINGS : this.#options.nemesis.expectedWarnings);
    load.starvation = checksTiming ? new Starvation() : null;
    const elapsed = sleep(ms);
    await Promise.all([...this.#monitors.keys()].map((it) => this.#checkGrowth(it, elapsed)));
    await this.#audit();
    if (checkHosts) await report.attempt('hosts', checkHosts);
    for (const stop of stopWatching) stop();
    for (const [name, count] of load.starvation?.failures ?? [])
      report.progress(`steps of "${name}" that did not succeed in this phase: ${count}`);
    load.starvation = null;
  }

  /** Observes a calm phase, and compares it with the earlier ones at the same load. */
  async #checkGrowth(monitor: Monitor, elapsed: Promise<void>): Promise<void> {
    const { report, load, hosts } = this.#soak;
    const phases = (this.#monitors.get(monitor) as CalmPhases)[load.isTimed ? 'timed' : 'full'];
    phases.push(await monitor.observe(this.#label('calm'), elapsed));
    const { name } = monitor.target.cluster;
    // The hosts have too few requests for a stable latency or CPU time per operation.
    const problems = checkLevels(phases, {
      checksTiming: load.isTimed && monitor.target !== hosts,
    });
    if (problems === null) report.progress(`${name}: the run is too short to check for growth`);
    for (const problem of problems ?? []) report.fail(`growth of ${name}`, problem);
  }

  async #runFaults(ms: number, isLast: boolean): Promise<void> {
    const { nemesis } = this.#options;
    this.#tolerate(nemesis.expectedWarnings);
    const [label, injected] = [this.#label('faults'), nemesis.run(ms, isLast)];
    await Promise.all([...this.#monitors.keys()].map((it) => it.observe(label, injected)));
  }

  /** Allows these warnings. Whatever explains a warning also explains a request that times out. */
  #tolerate(warnings: ReadonlySet<string>): void {
    this.#soak.load.toleratesOutages = warnings.size > 0;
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
