import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { readCpuMicros } from '../../lib/cli/bench/host-info.ts';
import { readAnonymousMib, sum } from '../everyday/process-usage.ts';
import { keyOf, repeat } from '../pauses-phases.ts';
import { JOB_MS, LightLoad } from './light-load.ts';
import { type LargeCluster, NODES, VALUE_BYTES } from './system.ts';

const OUTSTANDING = 1000;
const MEMORY_SAMPLE_MS = 250;

/** The rows of the table, in order. */
export const FIGURES = {
  databaseGb: 'Database file, GB',
  snapshotGb: 'Snapshot before the rebuild, GB',
  logGb: 'Log before the rebuild, GB',
  loadS: 'Loading the data, s',
  writeMs: 'A write, median ms',
  writeCpuMs: 'A write, CPU ms of all nodes',
  memoryMib: 'Memory of the largest node, MiB',
  peakMib: 'Its peak in any step, MiB',
  restartS: 'A restart after a crash, s',
  rebuildS: 'A rebuild of the database, s',
  replaceS: 'Replacing a node, s',
  snapshotS: 'A snapshot, s',
  backupS: 'A backup, s',
  restoreS: 'A restore, s',
  longestWriteMs: 'Longest write of the light load, ms',
  elections: 'Elections',
} as const;

export type Figures = { -readonly [Name in keyof typeof FIGURES]?: number };

export type StepOptions = {
  readonly gigabytes: number;
  readonly steadySeconds: number;
  readonly backupFile: string;
  readonly onProgress: (text: string) => void;
};

/** Fills a cluster, and measures each operation on it. It removes the cluster's data in the end. */
export class CapacitySteps {
  readonly #cluster: LargeCluster;
  readonly #options: StepOptions;
  /** The number of keys, which is also the number of jobs. */
  readonly #keys: number;
  readonly #figures: Figures = {};
  #load: LightLoad | null = null;

  constructor(cluster: LargeCluster, options: StepOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#keys = Math.ceil((options.gigabytes * 1e9) / VALUE_BYTES / 2);
  }

  async run(): Promise<Figures> {
    const cluster = this.#cluster;
    const { backupFile } = this.#options;
    const sampler = setInterval(() => this.#raise('peakMib', this.#readMemory()), MEMORY_SAMPLE_MS);
    try {
      const { term } = await cluster.readLeader();
      await this.#fill();
      cluster.work?.(JOB_MS);
      this.#load = new LightLoad(cluster, this.#keys);
      await this.#measureWrites(this.#load);
      await this.#measureOperations();
      this.#figures.elections = (await cluster.readLeader()).term - term;
    } finally {
      clearInterval(sampler);
      await this.#load?.stop();
      this.#load = null;
    }
    await cluster.remove();
    const restored = await this.#time('restoreS', () =>
      cluster.restore(backupFile, keyOf('keys', this.#keys - 1)),
    );
    await Promise.all([restored.close(), rm(backupFile)]);
    return this.#figures;
  }

  /**
   * Loads the data, with a snapshot before the last fifth. Every size then has the same share of log
   * to replay, which is too little to start another snapshot during the measurements.
   */
  async #fill(): Promise<void> {
    const cluster = this.#cluster;
    const before = Math.floor((this.#keys * 4) / 5);
    const add = (first: number, count: number): Promise<unknown> =>
      Promise.all([
        repeat(count, (i) => cluster.put(keyOf('keys', first + i)), OUTSTANDING / 2),
        repeat(count, (i) => cluster.publish(keyOf('jobs', first + i)), OUTSTANDING / 2),
      ]);
    await this.#time('loadS', async () => {
      await add(0, before);
      for (const id of NODES) await cluster.snapshot?.(id);
      await add(before, this.#keys - before);
    });
  }

  /** The first period is a warm-up, in which the work that the load has left behind ends. */
  async #measureWrites(load: LightLoad): Promise<void> {
    const cluster = this.#cluster;
    const readCpu = (): number => sum(NODES.map((id) => readCpuMicros(cluster.pid(id))));
    const runPeriod = async (): Promise<readonly number[]> => {
      await this.#guard(sleep(this.#options.steadySeconds * 1000));
      return await load.takeLatencies();
    };
    this.#raise('longestWriteMs', (await runPeriod()).at(-1));
    const cpu = readCpu();
    const latencies = await runPeriod();
    this.#raise('longestWriteMs', latencies.at(-1));
    this.#raise('writeMs', latencies[latencies.length >> 1]);
    this.#raise('writeCpuMs', (readCpu() - cpu) / 1000 / latencies.length);
    this.#raise('memoryMib', this.#readMemory());
    this.#options.onProgress(JSON.stringify(this.#figures));
  }

  async #measureOperations(): Promise<void> {
    const cluster = this.#cluster;
    const leader = (await cluster.readLeader()).id;
    const follower = NODES.find((id) => id !== leader) as number;
    const { database, snapshot, log } = await cluster.measureSizes(leader);
    this.#raise('databaseGb', database / 1e9);
    this.#raise('snapshotGb', snapshot && snapshot / 1e9);
    this.#raise('logGb', log && log / 1e9);
    await this.#time('restartS', () => cluster.restart(follower));
    if (cluster.rebuild) await this.#time('rebuildS', async () => cluster.rebuild?.(follower));
    await this.#time('replaceS', () => cluster.replace(follower));
    if (cluster.snapshot) await this.#time('snapshotS', async () => cluster.snapshot?.(leader));
    await this.#time('backupS', () => cluster.backUp(leader, this.#options.backupFile));
  }

  async #time<Result>(name: keyof Figures, step: () => Promise<Result>): Promise<Result> {
    const start = performance.now();
    const result = await this.#guard(step());
    const seconds = (performance.now() - start) / 1000;
    const longestMs = (await this.#load?.takeLatencies())?.at(-1);
    this.#raise(name, seconds);
    this.#raise('longestWriteMs', longestMs);
    const longest = longestMs === undefined ? '' : `; longest write ${longestMs.toFixed(0)} ms`;
    this.#options.onProgress(`${FIGURES[name]}: ${seconds.toFixed(1)}${longest}`);
    return result;
  }

  /** Ends a step if a node exits or a write fails. */
  #guard<Result>(step: Promise<Result>): Promise<Result> {
    return Promise.race([step, this.#cluster.crashed, ...(this.#load ? [this.#load.failed] : [])]);
  }

  #readMemory(): number {
    return Math.max(...NODES.map((id) => readAnonymousMib(this.#cluster.pid(id)) || 0));
  }

  /** Records a figure, unless it already has a higher value. */
  #raise(name: keyof Figures, value: number | undefined): void {
    if (value !== undefined) this.#figures[name] = Math.max(this.#figures[name] ?? 0, value);
  }
}
