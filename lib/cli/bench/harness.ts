import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { NO_SECRET, SECRET_VARIABLE } from '../../auth/secret.ts';
import { CleanupStack } from '../../util/cleanup-stack.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { plural } from '../../util/plural.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { listenForStop } from '../processes.ts';
import { type BenchCluster, RaftmqCluster, type RaftmqClusterOptions } from './cluster.ts';
import { BenchError } from './errors.ts';
import { describeHost, detectFileSystem } from './host-info.ts';
import type { BenchOptions } from './options.ts';
import { type DriverJob, type DriverReport, runDriver } from './run-driver.ts';
import { formatFailures } from './table.ts';
import type { BenchWorkload } from './workload.ts';

/** Overrides for the load. Omitted fields come from the benchmark's options. */
export type LoadOverrides = Pick<DriverJob, 'library'> & {
  readonly workload?: Partial<BenchWorkload>;
};

export type LoadSpec = LoadOverrides & Pick<DriverJob, 'concurrency' | 'timing' | 'monitoredPids'>;

/** A driver's report and the endpoint that received the load. */
export type LoadResult = DriverReport & Pick<DriverJob, 'endpoint'>;

export type ClusterUnderLoad = Omit<BenchCluster, 'system' | 'close'>;

const PRELOAD_CONCURRENCY = 500;

/**
 * Provides what every benchmark needs: a work directory on a disk, clusters, load from driver
 * processes, and text or JSON output. Closing the harness stops everything that it started.
 */
export class Harness {
  readonly directory: string;
  readonly options: BenchOptions;
  readonly #abort = new AbortController();
  readonly #resources = new CleanupStack();

  constructor(directory: string, options: BenchOptions) {
    this.directory = directory;
    this.options = options;
  }

  /**
   * Registers a resource to be closed with the harness.
   *
   * @throws {Error} if the harness is already closed. The resource is then closed immediately.
   */
  use<T extends { close(): Promise<void> | void }>(resource: T): T {
    if (!this.#abort.signal.aborted) return this.#resources.add(resource);
    void resource.close();
    throw new Error('the benchmark harness is already closed');
  }

  print(text: string): void {
    process.stdout.write(`${text}\n`);
  }

  warn(text: string): void {
    process.stderr.write(`${text}\n`);
  }

  /** Prints human-readable text. With `--json` it goes to stderr, so that stdout stays parsable. */
  printInfo(text: string): void {
    if (this.options.json) this.warn(text);
    else this.print(text);
  }

  /** Prints the first lines of a benchmark: the host, what is measured, and how the load is sent. */
  printHeader(
    title: string,
    load = this.options.library ? 'client library' : 'raw protocol',
  ): void {
    const { secret = NO_SECRET, settings } = this.options;
    const hasKeyFiles = settings['access.keys'] !== undefined;
    const access = hasKeyFiles ? 'key files' : secret === NO_SECRET ? 'open' : 'a secret';
    this.printInfo(describeHost(this.directory));
    this.printInfo(`${title}; raftmq access: ${access}; raftmq load: ${load}`);
  }

  /** Prints `record` with `--json`, and `text` otherwise. */
  printResult(record: object, text: string): void {
    this.print(this.options.json ? JSON.stringify(record) : text);
  }

  /** Starts a raftmq cluster that keeps its data in the subdirectory `name`. */
  async startCluster(
    name: string,
    overrides: Partial<RaftmqClusterOptions> = {},
  ): Promise<RaftmqCluster> {
    const { nodes, configFile } = this.options;
    const directory = join(this.directory, name);
    mkdirSync(directory);
    const settings = { ...this.options.settings, ...overrides.settings };
    const options = { nodes, configFile, directory, ...overrides, settings };
    return this.use(await RaftmqCluster.start(options));
  }

  /**
   * Sends load to the cluster's leader from a driver process.
   *
   * @throws {BenchError} if the driver fails or a node exits.
   */
  async runLoad(cluster: ClusterUnderLoad, spec: LoadSpec): Promise<LoadResult> {
    const { op, keys, size, library } = this.options;
    const { keyFile, secret, targetModule } = cluster;
    // Leadership may have changed since the previous load.
    const endpoint = await cluster.leaderEndpoint();
    const workload = { op, keys, size, ...spec.workload, keyFile, secret };
    const job = { library, ...spec, endpoint, workload, targetModule };
    // A cluster that has lost a node replicates less and looks faster, so a crash voids the result.
    const report = await Promise.race([runDriver(job, this.#abort.signal), cluster.crashed]);
    return { ...report, endpoint };
  }

  /** Writes every key once, so that each get finds a value. */
  async preload(cluster: ClusterUnderLoad, overrides: LoadOverrides): Promise<void> {
    const { keys = this.options.keys } = overrides.workload ?? {};
    const concurrency = Math.min(PRELOAD_CONCURRENCY, keys);
    const { stats } = await this.runLoad(cluster, { ...overrides, concurrency, timing: null });
    const failures = formatFailures(stats.failures);
    if (failures !== '') throw new BenchError(`cannot preload ${plural(keys, 'key')}: ${failures}`);
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#resources.close();
  }
}

/** Sets the variable from which this process and its children take their secret. */
export function exportSecret(secret: string | undefined): void {
  if (secret === undefined) delete process.env[SECRET_VARIABLE];
  else process.env[SECRET_VARIABLE] = secret;
}

const SHUTDOWN_TIMEOUT_MS = 10_000;

/**
 * Runs a benchmark in a new harness. It stops the clusters and removes the work directory when the
 * benchmark finishes, fails, or is interrupted by SIGINT or SIGTERM. Meanwhile, `RAFTMQ_SECRET` has
 * the secret of the benchmark, so every node, client and command finds it as in production.
 *
 * @param benchmark returns false if a failure makes its results invalid.
 * @returns the exit code: 0 on success, 1 on failure, or 130 if interrupted.
 * @throws {ConfigError} if `--data` is not a writable directory on a disk.
 */
export async function withHarness(
  options: BenchOptions,
  benchmark: (harness: Harness) => Promise<boolean>,
): Promise<number> {
  const directory = createWorkDirectory(options.data);
  const previousSecret = process.env[SECRET_VARIABLE];
  exportSecret(options.secret);
  const harness = new Harness(directory, options);
  const signals = listenForStop(process, SHUTDOWN_TIMEOUT_MS);
  const interrupted = signals.stopRequested.then((reason) => {
    harness.warn(`\nstopping (${reason})`);
    return exitCodeOf('SIGINT');
  });
  const finished = benchmark(harness).then((isValid) => {
    if (!isValid) harness.warn('the results are not valid because failures occurred');
    return isValid ? 0 : 1;
  });
  finished.catch(() => {}); // An interrupted benchmark rejects when its cluster is stopped.
  try {
    return await Promise.race([finished, interrupted]);
  } catch (error) {
    if (!(error instanceof BenchError)) throw error;
    harness.warn(error.message);
    return 1;
  } finally {
    const closed = harness.close().finally(() => removeWorkDirectory(directory));
    await Promise.race([closed, signals.exitForced]);
    signals.close();
    exportSecret(previousSecret);
  }
}

/**
 * Creates a temporary directory in `parent` for one benchmark run. It also removes the directories
 * of earlier runs that were killed before they could clean up.
 *
 * @throws {ConfigError} if `parent` is not a writable directory on a disk.
 */
export function createWorkDirectory(parent: string): string {
  if (!statSync(parent, { throwIfNoEntry: false })?.isDirectory()) {
    throwConfigError(`--data ${parent}: no such directory`);
  }
  const fileSystem = detectFileSystem(parent);
  if (fileSystem === 'tmpfs' || fileSystem === 'ramfs') {
    throwConfigError(
      `--data ${parent}: ${fileSystem} is an in-memory file system, where fsync costs nothing; choose a directory on a disk`,
    );
  }
  try {
    for (const name of readdirSync(parent)) {
      const pid = Number(/^\.raftmq-bench-(\d+)-/.exec(name)?.[1] ?? process.pid);
      if (!isProcessAlive(pid)) removeWorkDirectory(join(parent, name));
    }
    return mkdtempSync(join(resolve(parent), `.raftmq-bench-${process.pid}-`));
  } catch (error) {
    throwConfigError(
      `--data ${parent}: cannot create a work directory: ${(error as Error).message}`,
    );
  }
}

export function removeWorkDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}

function isProcessAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
