import { setTimeout as sleep } from 'node:timers/promises';
import type { WriteTracker } from '../../support/write-tracker.ts';
import { auditWrites } from '../checks/replicas.ts';
import { Harness, parseFlags, parsePositive } from '../harness.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

/**
 * Grows and shrinks a cluster of real processes (1 → 3 → 5 → 3 → 1) under load, first without
 * faults and then with a kill -9 every two seconds. It reports the longest gap between acknowledged
 * writes, separately for membership changes with and without a kill. It fails if an acknowledged
 * write is lost, or if a change without a kill stalls writes for too long.
 *
 *     npm run check -- membership [--seconds 60] [--outstanding 16]
 */
const KILL_EVERY_MS = 2000;
/** The longest that a planned membership change may stall writes. */
const GAP_MS_MAX = 1000;
/** The fraction of the run before the first kill. */
const FAULT_FREE_FRACTION = 1 / 3;
/** The sizes in one cycle, which starts and ends with a single node. */
const SIZES: readonly number[] = [3, 5, 3, 1];

/**
 * Kills one member after another with SIGKILL at a steady pace, and restarts each immediately, as a
 * supervisor would. It does not wait for the previous restart as long as a quorum would survive.
 * Otherwise (on a slow host or in a small cluster) the cluster might never make progress, so the
 * kill is postponed until one interval after all nodes are back and a write has succeeded.
 */
class NodeKiller {
  count = 0;
  late = 0;
  /** The time of the latest kill, from `performance.now()`. */
  killedAt = Number.NEGATIVE_INFINITY;
  readonly #cluster: SupervisedCluster;
  readonly #load: WriteTracker;
  readonly #restarts = new Map<number, Promise<unknown>>();

  constructor(cluster: SupervisedCluster, load: WriteTracker) {
    this.#cluster = cluster;
    this.#load = load;
  }

  /** Whether every killed node has restarted. */
  get isAllRunning(): boolean {
    return this.#restarts.size === 0;
  }

  /** Kills a node every `ms` until `isOver` returns true, and then waits for all restarts. */
  async every(ms: number, isOver: () => boolean): Promise<void> {
    for (let dueMs = performance.now() + ms; ; dueMs += ms) {
      await sleep(dueMs - performance.now());
      if (isOver()) break;
      // A cluster of one or two nodes loses its quorum on any kill.
      if (!this.isAllRunning && (this.#up.length - 1) * 2 <= this.#cluster.members.length) {
        this.late += 1;
        await Promise.all(this.#restarts.values());
        await this.#load.waitForAcks(1);
        await sleep(ms);
        dueMs = performance.now();
      }
      const id = this.#up[++this.count % this.#up.length] as number;
      this.killedAt = performance.now();
      const restarted = this.#cluster.restart(id, 'SIGKILL');
      this.#restarts.set(
        id,
        restarted.finally(() => this.#restarts.delete(id)),
      );
    }
    await Promise.all(this.#restarts.values());
  }

  get #up(): readonly number[] {
    return this.#cluster.members.filter((id) => !this.#restarts.has(id));
  }
}

/** Tracks the longest gap between acknowledged writes for each kind of change. */
class Gaps {
  readonly #longest = new Map<string, number>();
  changes = 0;

  record(label: string, gapMs: number): void {
    this.#longest.set(label, Math.max(this.#longest.get(label) ?? 0, gapMs));
  }

  get longestMs(): number {
    return Math.max(0, ...this.#longest.values());
  }

  get fields(): object {
    const gaps = [...this.#longest].map(([label, gap]) => [`${label}_ms`, Math.round(gap)]);
    return { changes: this.changes, ...Object.fromEntries(gaps) };
  }
}

class Churn {
  readonly load: WriteTracker;
  readonly kills: NodeKiller;
  /** The gaps of changes during which all members were running. */
  planned = new Gaps();
  /** The gaps of changes that overlapped a kill, and the gaps between changes. */
  readonly disturbed = new Gaps();
  readonly #cluster: SupervisedCluster;
  #removals = 0;

  constructor(cluster: SupervisedCluster, outstanding: number) {
    this.#cluster = cluster;
    this.load = cluster.nodes.load(outstanding, cluster.nodes.client(), 5);
    this.kills = new NodeKiller(cluster, this.load);
  }

  /** Runs whole cycles for at least `ms`. Members leave round-robin, so that leaders leave too. */
  async cycle(ms: number): Promise<void> {
    const cluster = this.#cluster;
    const { members } = cluster;
    const remove = (): Promise<void> =>
      cluster.remove(members[++this.#removals % members.length] as number);
    for (const end = performance.now() + ms; performance.now() < end;) {
      for (const size of SIZES) {
        while (members.length < size) await this.#measure('add', () => cluster.add(cluster.spare));
        while (members.length > size) await this.#measure('remove', remove);
      }
    }
  }

  async #measure(label: string, change: () => Promise<void>): Promise<void> {
    await this.load.waitForAcks(20);
    this.disturbed.record('between', this.load.sampleGapMs());
    const fromMs = performance.now();
    const { isAllRunning } = this.kills;
    await change();
    await this.load.waitForAcks(20);
    const gaps = isAllRunning && this.kills.killedAt < fromMs ? this.planned : this.disturbed;
    gaps.record(label, this.load.sampleGapMs());
    gaps.changes += 1;
  }
}

const flags = parseFlags({
  seconds: { type: 'string', default: '60' },
  outstanding: { type: 'string', default: '16' },
});
const durationMs = parsePositive('--seconds', flags.seconds) * 1000;
const outstanding = parsePositive('--outstanding', flags.outstanding);

await Harness.run(async (harness) => {
  const { report } = harness;
  const reserve = Math.max(...SIZES) - 1;
  const cluster = await harness.createCluster({ name: 'kv', nodes: 1, reserve });
  await cluster.startAll();
  const churn = new Churn(cluster, outstanding);
  await churn.cycle(durationMs * FAULT_FREE_FRACTION);
  const faultFree = churn.planned;
  report.printFields('without faults', faultFree.fields);
  churn.planned = new Gaps();

  let isOver = false;
  const killing = churn.kills.every(KILL_EVERY_MS, () => isOver);
  const fromMs = performance.now();
  await churn.cycle(durationMs * (1 - FAULT_FREE_FRACTION));
  const seconds = Math.round((performance.now() - fromMs) / 1000);
  isOver = true;
  await killing;
  report.printFields('with kill -9', { seconds, kills: churn.kills.count, late: churn.kills.late });
  report.printFields('changes without a kill', churn.planned.fields);
  report.printFields('changes with a kill', churn.disturbed.fields);
  await auditWrites(report, cluster, churn.load);
  const longestMs = Math.round(Math.max(faultFree.longestMs, churn.planned.longestMs));
  if (longestMs > GAP_MS_MAX) {
    report.print('SLOW a planned change stalled writes');
    report.fail(
      'planned changes',
      `writes stalled for ${longestMs} ms; the limit is ${GAP_MS_MAX} ms`,
    );
  }
});
