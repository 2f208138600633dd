import { rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { WriteTracker } from '../../bench/write-tracker.ts';
import type { Client } from '../../lib/client/client.ts';
import { TestCluster } from './cluster.ts';
import { untilChanged, untilVoters } from './members.ts';

/**
 * A cluster of real processes that grows and shrinks, 1 → 3 → 5 → 3 → 1, under load: first in peace,
 * then again and again with a kill -9 every two seconds. Tells the longest time without an
 * acknowledged write, of planned changes without a kill apart from all others. In the end every
 * acknowledged write must be there, and no planned change may have held up writes for too long.
 *
 *     node dist/test/e2e/churn.js --seconds 60 --outstanding 16
 */
const KILL_EVERY_MS = 2000;
/** For how long a planned change may hold up all writes. */
const GAP_MS_MAX = 1000;
/** Of the time, until the first kill. */
const PEACE_PART = 1 / 3;
const IDS: readonly number[] = [1, 2, 3, 4, 5];
/** The sizes that a cluster of one goes through, and is back where it began. */
const SIZES: readonly number[] = [3, 5, 3, 1];

/** A process that was killed is back by then. */
const BACK_MS = 10_000;

/**
 * Kills one member after another with -9, at a steady pace, and starts each again at once, as a
 * supervisor does. It does not wait for the one before, as long as enough of the others run. Where
 * they are too few (on a slow machine, in a small cluster) a kill comes late, or they would be away
 * for good: it comes as long after all are back and something was written.
 */
class Kills {
  readonly #cluster: TestCluster;
  /** Those who are to take part now. */
  readonly #members: readonly number[];
  readonly #away = new Set<number>();
  readonly #returns = new Set<Promise<void>>();
  readonly #isWriting: () => Promise<void>;
  /** When each fell, by the clock of `performance`. */
  readonly #fellAt: number[] = [];
  late = 0;

  /** @param isWriting resolves once something more was written. */
  constructor(cluster: TestCluster, members: readonly number[], isWriting: () => Promise<void>) {
    this.#cluster = cluster;
    this.#members = members;
    this.#isWriting = isWriting;
  }

  get count(): number {
    return this.#fellAt.length;
  }

  /** True if nobody that was killed is still away. */
  get isAllBack(): boolean {
    return this.#away.size === 0;
  }

  hasFallenSince(sinceMs: number): boolean {
    return (this.#fellAt.at(-1) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  /** Goes on until `isOver`, and then until all that were killed are back. */
  async every(ms: number, isOver: () => boolean): Promise<void> {
    for (let dueMs = performance.now() + ms; ; dueMs += ms) {
      await pause(dueMs - performance.now());
      if (isOver()) break;
      if (!this.#isEnoughLeft()) {
        this.late += 1;
        await Promise.all(this.#returns);
        await this.#isWriting();
        await pause(ms);
        dueMs = performance.now();
      }
      await this.#next();
    }
    await Promise.all(this.#returns);
  }

  async #next(): Promise<void> {
    const id = this.#victim();
    this.#fellAt.push(performance.now());
    this.#away.add(id);
    await this.#cluster.kill(id);
    // one that is about to be removed stays away
    if (!this.#members.includes(id)) return void this.#away.delete(id);
    const back = this.#again(id).finally(() => this.#returns.delete(back));
    this.#returns.add(back);
  }

  #victim(): number {
    const up = this.#up;
    return up[this.count % up.length] as number;
  }

  get #up(): readonly number[] {
    return this.#members.filter((id) => !this.#away.has(id));
  }

  /** A cluster of one or two is without a majority after any kill, until that one is back. */
  #isEnoughLeft(): boolean {
    const { length } = this.#up;
    return length === this.#members.length || (length - 1) * 2 > this.#members.length;
  }

  /** With the same command line every time. */
  async #again(id: number): Promise<void> {
    this.#cluster.join(id, this.#members.find((member) => member !== id) ?? id);
    const client = this.#cluster.singleNodeClient(id);
    await client.status({ timeoutMs: BACK_MS }).catch(() => {
      // it was killed again, or removed meanwhile: what came of it is seen in the end
    });
    await client.close();
    this.#away.delete(id);
  }
}

/** The longest times without an acknowledged write. */
class Gaps {
  readonly #longest = new Map<string, number>();
  changes = 0;

  note(what: string, gapMs: number): void {
    this.#longest.set(what, Math.max(this.#longest.get(what) ?? 0, gapMs));
  }

  get longestMs(): number {
    return Math.max(0, ...this.#longest.values());
  }

  get fields(): object {
    const gaps = [...this.#longest].map(([what, gap]) => [`${what}_ms`, Math.round(gap)]);
    return { changes: this.changes, ...Object.fromEntries(gaps) };
  }
}

class Churn {
  readonly cluster: TestCluster;
  readonly client: Client;
  readonly load: WriteTracker;
  readonly members: number[] = [1];
  readonly kills: Kills;
  /** Of changes during which all members ran. */
  planned = new Gaps();
  /** Of changes into which a kill fell, and of the time between changes. */
  readonly disturbed = new Gaps();
  #turn = 0;

  constructor(cluster: TestCluster, outstanding: number) {
    this.cluster = cluster;
    this.client = cluster.client(IDS);
    this.load = cluster.load(outstanding, cluster.client(IDS), 5);
    this.kills = new Kills(cluster, this.members, () => this.load.waitForAcks(1));
  }

  /** Goes to `size` members, one change after another. */
  async resize(size: number): Promise<void> {
    while (this.members.length < size) await this.#measured('add', () => this.#add());
    while (this.members.length > size) await this.#measured('remove', () => this.#remove());
  }

  async #measured(what: string, change: () => Promise<void>): Promise<void> {
    await this.load.waitForAcks(20);
    this.disturbed.note('between', this.load.sampleGapMs());
    const fromMs = performance.now();
    const { isAllBack } = this.kills;
    await change();
    await this.load.waitForAcks(20);
    const isPlanned = isAllBack && !this.kills.hasFallenSince(fromMs);
    const gaps = isPlanned ? this.planned : this.disturbed;
    gaps.note(what, this.load.sampleGapMs());
    gaps.changes += 1;
  }

  async #add(): Promise<void> {
    const id = IDS.find((one) => !this.members.includes(one)) as number;
    // a node that was removed comes back as a new one
    await rm(this.cluster.dataOf(id), { recursive: true, force: true });
    this.members.push(id);
    this.cluster.join(id, this.members[0] as number);
    await untilVoters(this.client, this.members);
  }

  /** Whose turn it is, so that leaders are removed like any other. */
  async #remove(): Promise<void> {
    this.#turn += 1;
    const id = this.members[this.#turn % this.members.length] as number;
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
  const forMs = Number(values.seconds) * 1000;
  const peaceEndMs = performance.now() + forMs * PEACE_PART;
  const cluster = await TestCluster.start({ nodes: 1, reserve: IDS.length - 1 });
  try {
    await cluster.leader();
    const churn = new Churn(cluster, Number(values.outstanding));
    do {
      for (const size of SIZES) await churn.resize(size);
    } while (performance.now() < peaceEndMs);
    say('in peace', churn.planned.fields);
    let { longestMs } = churn.planned;
    churn.planned = new Gaps();

    let isOver = false;
    const killing = churn.kills.every(KILL_EVERY_MS, () => isOver);
    const fromMs = performance.now();
    while (performance.now() < fromMs + forMs * (1 - PEACE_PART)) {
      for (const size of SIZES) await churn.resize(size);
    }
    const seconds = Math.round((performance.now() - fromMs) / 1000);
    isOver = true;
    await killing;
    await churn.load.close();
    const faults = await cluster.verifyWrites(churn.load, churn.members);
    say('with kill -9', { seconds, kills: churn.kills.count, late: churn.kills.late });
    say('changes without a kill', churn.planned.fields);
    say('changes with a kill', churn.disturbed.fields);
    const { acknowledged, unknown, rejected } = churn.load;
    say('writes', {
      acknowledged: acknowledged.size,
      unknown: unknown.size,
      rejected: rejected.size,
      lost: faults.length,
    });
    for (const fault of faults) process.stdout.write(`LOST ${fault}\n`);
    longestMs = Math.max(longestMs, churn.planned.longestMs);
    if (longestMs > GAP_MS_MAX) process.stdout.write(`SLOW a planned change held up writes\n`);
    return faults.length === 0 && longestMs <= GAP_MS_MAX ? 0 : 1;
  } catch (reason) {
    process.stdout.write(`${cluster.allLogs()}\n`);
    throw reason;
  } finally {
    await cluster.close();
  }
}

function say(what: string, fields: object): void {
  process.stdout.write(`${what}: ${JSON.stringify(fields)}\n`);
}

process.exit(await main());
