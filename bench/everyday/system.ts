import { type ChildProcess, fork } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import { type Harness, removeWorkDirectory } from '../../lib/cli/bench/harness.ts';
import { CleanupStack } from '../../lib/util/cleanup-stack.ts';
import { receive, stopHost } from '../applications.ts';
import { type Disk, mountDisk, UNCOUNTED_DISK } from './disk.ts';
import type { Loads } from './loads.ts';
import { listChildren, readAnonymousMib, readCpuMs, readPssMib, sum } from './process-usage.ts';
import type { Plan, Servers } from './servers.ts';

const PROGRAM = fileURLToPath(new URL('./program.js', import.meta.url));
const MEMORY_SAMPLE_MS = 250;
/** A server that uses less CPU time than this in a second has finished its background work. */
const SETTLED_CPU_MS = 25;
const SETTLE_SECONDS_MAX = 300;

export type Cost = Record<'cpuMs' | 'serverMs' | 'applicationMs' | 'diskKb' | 'flushes', number>;

/** Returns the growth of each counter, divided by `units`. */
export function divideGrowth<Counters extends Record<string, number>>(
  before: Counters,
  after: Counters,
  units: number,
): Counters {
  const entries = Object.entries(after).map(([name, it]) => [
    name,
    (it - Number(before[name])) / units,
  ]);
  return Object.fromEntries(entries);
}

/** One system under test: its servers, its application and its disk. */
export class System {
  readonly name: string;
  readonly directory: string;
  readonly #resources = new CleanupStack();
  #disk: Disk = UNCOUNTED_DISK;
  #servers: Servers | undefined;
  #application: ChildProcess | undefined;
  /** The children that the servers have while they do no background work. */
  #restingChildren = 0;
  #peakMib = 0;
  #closed: Promise<void> | undefined;

  private constructor(name: string, directory: string) {
    this.name = name;
    this.directory = directory;
    this.#resources.add({ close: () => removeWorkDirectory(directory) });
  }

  /** Starts a system, and waits for its first write. The harness closes it at the latest. */
  static async start(harness: Harness, plan: Plan, countsWrites: boolean): Promise<System> {
    const system = harness.use(
      new System(plan.system, mkdtempSync(join(harness.directory, 'system-'))),
    );
    await system
      .#start(plan, countsWrites)
      .catch((error) => system.#resources.closeAndRethrow(error));
    return system;
  }

  async #start(plan: Plan, countsWrites: boolean): Promise<void> {
    if (countsWrites) this.#disk = this.#resources.add(await mountDisk(this.directory));
    this.#servers = await plan.start(this.directory);
    this.#resources.add({ close: () => this.#stopProcesses() });
    const backend = JSON.stringify(await this.#servers.findBackend());
    this.#application = fork(PROGRAM, [backend], {
      detached: true,
      stdio: ['ignore', 2, 2, 'ipc'],
    });
    const sampler = setInterval(() => this.#samplePeak(), MEMORY_SAMPLE_MS);
    this.#resources.add({ close: () => clearInterval(sampler) });
    await this.#waitForApplication();
    await this.run('waitUntilWritable');
    this.#restingChildren = this.pids.flatMap(listChildren).length;
  }

  /** The processes of the servers. An embedded node is a child of the application. */
  get pids(): readonly (number | undefined)[] {
    const cluster = this.#servers?.cluster;
    return (
      cluster?.addresses.map(({ id }) => cluster.pid(id)) ?? listChildren(this.#application?.pid)
    );
  }

  get metricsUrls(): readonly string[] {
    return this.#servers?.metricsUrls ?? [];
  }

  /** Runs a load in the application. */
  async run<Name extends keyof Loads>(name: Name, ...args: Parameters<Loads[Name]>): Promise<void> {
    // If the process has exited, `#waitForApplication` reports that.
    this.#application?.send([name, ...args], () => {});
    await this.#waitForApplication();
  }

  readCounters(): Cost {
    const serverMs = sum(this.pids.map(readCpuMs));
    const applicationMs = readCpuMs(this.#application?.pid);
    return {
      cpuMs: serverMs + applicationMs,
      serverMs,
      applicationMs,
      ...this.#disk.readCounters(),
    };
  }

  /** Returns the cost of `work`, divided by `units`. */
  async measure(units: number, work: () => Promise<unknown>): Promise<Cost> {
    const before = this.readCounters();
    await work();
    return divideGrowth(before, this.readCounters(), units);
  }

  /** The figures of the servers are those of the largest one. */
  readMemory(): Record<string, number> {
    this.#samplePeak();
    return {
      serverAnonMib: Math.max(...this.pids.map(readAnonymousMib)),
      serverPeakAnonMib: this.#peakMib,
      serverPssMib: Math.max(...this.pids.map(readPssMib)),
      applicationAnonMib: readAnonymousMib(this.#application?.pid),
    };
  }

  /** Waits for a snapshot or a rewrite of the log to end, and writes the page cache back. */
  async settle(): Promise<void> {
    for (let second = 0; second < SETTLE_SECONDS_MAX; second += 1) {
      const { serverMs } = await this.measure(1, () => sleep(1000));
      if (serverMs <= SETTLED_CPU_MS && !this.#isCopyingData())
        return void (await this.#disk.sync());
    }
    throw new BenchError(
      `${this.name} was still busy ${SETTLE_SECONDS_MAX} s after its load had ended`,
    );
  }

  /** Restarts the servers gracefully, and returns their CPU time in ms until the first write. */
  async restart(): Promise<number> {
    const cluster = this.#servers?.cluster;
    for (const { id } of cluster?.addresses ?? []) {
      await cluster?.stopNode(id, 'stop');
      cluster?.startNode(id);
    }
    await this.run('restart');
    await this.run('waitUntilWritable');
    return sum(this.pids.map(readCpuMs));
  }

  close(): Promise<void> {
    this.#closed ??= this.#resources.close();
    return this.#closed;
  }

  async #waitForApplication(): Promise<void> {
    const failure = new BenchError(
      `the application that uses ${this.name} exited; see its output above`,
    );
    if (!this.#application?.connected) throw failure;
    const replied = receive(this.#application).catch(() => Promise.reject(failure));
    await Promise.race([replied, this.#servers?.cluster?.crashed ?? replied]);
  }

  #samplePeak(): void {
    // A server that is restarting has no figure.
    this.#peakMib = Math.max(this.#peakMib, ...this.pids.map((pid) => readAnonymousMib(pid) || 0));
  }

  /** Redis rewrites its log in a child process, and raftmq writes a snapshot to a temporary file. */
  #isCopyingData(): boolean {
    if (this.pids.flatMap(listChildren).length > this.#restingChildren) return true;
    const snapshots = join(this.directory, 'data/1/snapshots');
    return existsSync(snapshots) && readdirSync(snapshots).some((name) => name.endsWith('.tmp'));
  }

  /** An embedded node is killed too, because it would write to its directory while it shuts down. */
  async #stopProcesses(): Promise<void> {
    const application = this.#application;
    for (const pid of listChildren(application?.pid)) process.kill(pid, 'SIGKILL');
    if (application) await stopHost(application);
    await this.#servers?.cluster?.close();
  }
}
