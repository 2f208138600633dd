import { rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { WriteTracker } from '../../bench/write-tracker.ts';
import type { Client } from '../../lib/client/client.ts';
import { TestCluster } from './cluster.ts';
import { untilChanged, untilVoters } from './members.ts';

/**
 * Grows and shrinks a cluster of real processes (1 → 3 → 5 → 3 → 1) under load, first without
 * faults and then with a kill -9 every two seconds. It reports the longest gap between acknowledged
 * writes, separately for membership changes with and without a kill. It fails if an acknowledged
 * write is lost, or if a change without a kill stalls writes for too long.
 *
 *     node dist/test/e2e/churn.js --seconds 60 --outstanding 16
 */
const KILL_EVERY_MS = 2000;
/** The longest that a planned membership change may stall writes. */
const GAP_MS_MAX = 1000;
/** The fraction of the run before the first kill. */
const FAULT_FREE_FRACTION = 1 / 3;
const IDS: readonly number[] = [1, 2, 3, 4, 5];
/** The sizes in one cycle, which starts and ends with a single node. */
const SIZES: readonly number[] = [3, 5, 3, 1];

/** The time allowed for a killed process to restart. */
const RESTART_TIMEOUT_MS = 10_000;

/**
 * Kills one member after another with SIGKILL at a steady pace, and restarts each immediately, as a
 * supervisor would. It does not wait for the previous restart as long as a quorum would survive.
 * Otherwise (on a slow host or in a small cluster) the cluster might never make progress, so the
 * kill is postponed until one interval after all nodes are back and a write has succeeded.
 */
class NodeKiller {
  readonly #cluster: TestCluster;
  /** The intended members at this moment. */
  readonly #members: readonly number[];
  readonly #down = new Set<number>();
  readonly #restarts = new Set<Promise<void>>();
  readonly #waitForWrite: () => Promise<void>;
  /** The time of each kill, from `performance.now()`. */
  readonly #killedAt: number[] = [];
  late = 0;

  /** @param waitForWrite Resolves after the next acknowledged write. */
  constructor(cluster: TestCluster, members: readonly number[], waitForWrite: () => Promise<void>) {
    this.#cluster = cluster;
    this.#members = members;
    this.#waitForWrite = waitForWrite;
  }

  get count(): number {
    return this.#killedAt.length;
  }

  /** Whether every killed node has restarted. */
  get isAllRunning(): boolean {
    return this.#down.size === 0;
  }

  hasKilledSince(sinceMs: number): boolean {
    return (this.#killedAt.at(-1) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  /** Kills a node every `ms` until `isOver` returns true, and then waits for all restarts. */
  async every(ms: number, isOver: () => boolean): Promise<void> {
    for (let dueMs = performance.now() + ms; ; dueMs += ms) {
      await pause(dueMs - performance.now());
      if (isOver()) break;
      if (!this.#canKill()) {
        this.late += 1;
        await Promise.all(this.#restarts);
        await this.#waitForWrite();
        await pause(ms);
        dueMs = performance.now();
      }
      await this.#next();
    }
    await Promise.all(this.#restarts);
  }

  async #next(): Promise<void> {
    const id = this.#victim();
    this.#killedAt.push(performance.now());
    this.#down.add(id);
    await this.#cluster.kill(id);
    // A node that is being removed is not restarted.
    if (!this.#members.includes(id)) return void this.#down.delete(id);
    const restarted = this.#restart(id).finally(() => this.#restarts.delete(restarted));
    this.#restarts.add(restarted);
  }

  #victim(): number {
    const up = this.#up;
    return up[this.count % up.length] as number;
  }

  get #up(): readonly number[] {
    return this.#members.filter((id) => !this.#down.has(id));
  }

  /**
   * Whether another kill is allowed. A cluster of one or two nodes loses its quorum on any kill.
   */
  #canKill(): boolean {
    const { length } = this.#up;
    return length === this.#members.length || (length - 1) * 2 > this.#members.length;
  }

  /** Restarts a node, always with the same command line. */
  async #restart(id: number): Promise<void> {
    this.#cluster.join(id, this.#members.find((member) => member !== id) ?? id);
    const client = this.#cluster.singleNodeClient(id);
    await client.status({ timeoutMs: RESTART_TIMEOUT_MS }).catch(() => {
      // The node was killed again or removed. The final verification covers that.
    });
    await client.close();
    this.#down.delete(id);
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
  readonly cluster: TestCluster;
  readonly client: Client;
  readonly load: WriteTracker;
  readonly members: number[] = [1];
  readonly kills: NodeKiller;
  /** The gaps of changes during which all members were running. */
  planned = new Gaps();
  /** The gaps of changes that overlapped a kill, and the gaps between changes. */
  readonly disturbed = new Gaps();
  #removals = 0;

  constructor(cluster: TestCluster, outstanding: number) {
    this.cluster = cluster;
    this.client = cluster.client(IDS);
    this.load = cluster.load(outstanding, cluster.client(IDS), 5);
    this.kills = new NodeKiller(cluster, this.members, () => this.load.waitForAcks(1));
  }

  /** Adds or removes one member at a time until there are `size`. */
  async resize(size: number): Promise<void> {
    while (this.members.length < size) await this.#measure('add', () => this.#add());
    while (this.members.length > size) await this.#measure('remove', () => this.#remove());
  }

  async #measure(label: string, change: () => Promise<void>): Promise<void> {
    await this.load.waitForAcks(20);
    this.disturbed.record('between', this.load.sampleGapMs());
    const fromMs = performance.now();
    const { isAllRunning } = this.kills;
    await change();
    await this.load.waitForAcks(20);
    const isPlanned = isAllRunning && !this.kills.hasKilledSince(fromMs);
    const gaps = isPlanned ? this.planned : this.disturbed;
    gaps.record(label, this.load.sampleGapMs());
    gaps.changes += 1;
  }

  async #add(): Promise<void> {
    const id = IDS.find((candidate) => !this.members.includes(candidate)) as number;
    // A removed node must rejoin with an empty data directory.
    await rm(this.cluster.dataOf(id), { recursive: true, force: true });
    this.members.push(id);
    this.cluster.join(id, this.members[0] as number);
    await untilVoters(this.client, this.members);
  }

  /** Removes members round-robin, so that leaders are removed too. */
  async #remove(): Promise<void> {
    this.#removals += 1;
    const id = this.members[this.#removals % this.members.length] as number;
    this.members.splice(this.members.indexOf(id), 1);
    await untilChanged(() => this.client.removeMember(id));
    await untilVoters(this.client, this.members);
    await this.cluster.waitForExit(id);
  }
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seconds: { type: 'string', default: '60' },
      outstanding: { type: 'string', default: '16' },
    },
  });
  const durationMs = Number(values.seconds) * 1000;
  const faultFreeEndMs = performance.now() + durationMs * FAULT_FREE_FRACTION;
  const cluster = await TestCluster.start({ nodes: 1, reserve: IDS.length - 1 });
  try {
    await cluster.leader();
    const churn = new Churn(cluster, Number(values.outstanding));
    do {
      for (const size of SIZES) await churn.resize(size);
    } while (performance.now() < faultFreeEndMs);
    report('without faults', churn.planned.fields);
    let { longestMs } = churn.planned;
    churn.planned = new Gaps();

    let isOver = false;
    const killing = churn.kills.every(KILL_EVERY_MS, () => isOver);
    const fromMs = performance.now();
    while (performance.now() < fromMs + durationMs * (1 - FAULT_FREE_FRACTION)) {
      for (const size of SIZES) await churn.resize(size);
    }
    const seconds = Math.round((performance.now() - fromMs) / 1000);
    isOver = true;
    await killing;
    await churn.load.close();
    const discrepancies = await cluster.verifyWrites(churn.load, churn.members);
    report('with kill -9', { seconds, kills: churn.kills.count, late: churn.kills.late });
    report('changes without a kill', churn.planned.fields);
    report('changes with a kill', churn.disturbed.fields);
    const { acknowledged, unknown, rejected } = churn.load;
    report('writes', {
      acknowledged: acknowledged.size,
      unknown: unknown.size,
      rejected: rejected.size,
      lost: discrepancies.length,
    });
    for (const discrepancy of discrepancies) process.stdout.write(`LOST ${discrepancy}\n`);
    longestMs = Math.max(longestMs, churn.planned.longestMs);
    if (longestMs > GAP_MS_MAX) process.stdout.write('SLOW a planned change stalled writes\n');
    return discrepancies.length === 0 && longestMs <= GAP_MS_MAX ? 0 : 1;
  } catch (reason) {
    process.stdout.write(`${cluster.allLogs()}\n`);
    throw reason;
  } finally {
    await cluster.close();
  }
}

function report(label: string, fields: object): void {
  process.stdout.write(`${label}: ${JSON.stringify(fields)}\n`);
}

process.exit(await main());
