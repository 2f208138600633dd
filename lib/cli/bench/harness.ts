import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Closers } from '../../kit/closers.ts';
import { ConfigError } from '../../kit/errors.ts';
import { refuse } from '../../kit/refuse.ts';
import { readArguments } from '../arguments.ts';
import { faultOf } from '../fault.ts';
import { type BENCH, type OptionTable, type Values, valuesOf } from '../options.ts';
import { listenForStop } from '../processes.ts';
import { RaftmqCluster, type RaftmqOptions } from './cluster.ts';
import { machineLine } from './host-info.ts';
import { type BenchOptions, readBenchOptions } from './options.ts';
import { drive, type Job, type Led, type Loaded } from './run-driver.ts';
import { BenchFault, makeSite, removeSite } from './work-directory.ts';
import type { Workload } from './workload.ts';

/** What is to be asked; what is left out is as the options say. */
export type Load = Partial<Pick<Job, 'system' | 'library'>> & {
  readonly workload?: Partial<Workload>;
};
type Timed = Pick<Job, 'outstanding' | 'timed' | 'watched'>;

const FILL_OUTSTANDING = 500;

/** How requests reach raftmq: with --library as programs of users send them. */
const WAYS = {
  bare: 'in the bare protocol',
  library: 'through the client library',
  both: 'in the bare protocol and through the client library, by turns',
};

/**
 * What every benchmark has: a directory of its own on a disk, clusters, load from other processes, and
 * two ways to print. All that was started or opened ends before the directory is removed.
 */
export class Frame {
  readonly directory: string;
  readonly options: BenchOptions;
  readonly #end = new AbortController();
  readonly #closers = new Closers();

  constructor(directory: string, options: BenchOptions) {
    this.directory = directory;
    this.options = options;
  }

  /** Has `opened` closed in the end. @throws {Error} if that has come already; then it is closed at once. */
  keep<T extends { close(): Promise<void> | void }>(opened: T): T {
    if (!this.#end.signal.aborted) return this.#closers.add(opened);
    void opened.close();
    throw new Error('the bench is over');
  }

  print(text: string): void {
    process.stdout.write(`${text}\n`);
  }

  warn(text: string): void {
    process.stderr.write(`${text}\n`);
  }

  /** A line for people, which with `--json` goes beside the figures. */
  say(line: string): void {
    if (this.options.json) this.warn(line);
    else this.print(line);
  }

  /** The first lines of every benchmark. @param way of the load, where that is not as the options say. */
  introduce(
    what: string,
    way: keyof typeof WAYS = this.options.library ? 'library' : 'bare',
  ): void {
    this.say(machineLine(this.directory));
    this.say(`${what}; raftmq gets its load ${WAYS[way]}`);
  }

  figures(record: object, text: string): void {
    this.print(this.options.json ? JSON.stringify(record) : text);
  }

  /** Starts a cluster with a directory of its own. @param more what it has besides the options that were given. */
  async start(name: string, more: Partial<RaftmqOptions> = {}): Promise<RaftmqCluster> {
    const { nodes, configFile, settings } = this.options;
    const directory = join(this.directory, name);
    mkdirSync(directory);
    const all = { ...settings, ...more.settings };
    const options = { nodes, configFile, directory, ...more, settings: all };
    return this.keep(await RaftmqCluster.start(options));
  }

  /** Puts load on whoever leads a cluster: that of the options, but for what `job` says. */
  load(cluster: Led, { workload, ...job }: Load & Timed): Promise<Loaded> {
    const { op, keys, size, library } = this.options;
    const whole = { op, keys, size, ...workload };
    const all = { system: 'raftmq', library, ...job, workload: whole } as const;
    return drive(cluster, all, this.#end.signal);
  }

  /** The same, but every key is written once, so that whoever reads finds something. */
  async fill(cluster: Led, job: Load): Promise<void> {
    const { keys = this.options.keys } = job.workload ?? {};
    const outstanding = Math.min(FILL_OUTSTANDING, keys);
    const { figures } = await this.load(cluster, { ...job, outstanding, timed: null });
    const names = Object.entries(figures.failures).map(([name, count]) => `${count} ${name}`);
    if (names.length === 0) return;
    throw new BenchFault(`not all of the ${keys} keys could be written first: ${names.join(', ')}`);
  }

  async close(): Promise<void> {
    this.#end.abort();
    await this.#closers.close();
  }
}

/** Longest that ending everything may take, once told to. */
const STOP_MS_MAX = 10_000;
/** What shells report for a process that SIGINT ended. */
const INTERRUPTED = 130;

/**
 * Runs `work`, and ends and removes all it left behind: when it is done, when it fails, and when this
 * process is told to stop by Ctrl-C or SIGTERM.
 *
 * @param work returns false if the figures prove nothing, because something failed.
 * @returns 0 if all went well, 1 if not, or 130 if it was interrupted.
 * @throws {ConfigError} if there is no directory to write to, or it is not on a disk.
 */
export async function withFrame(
  options: BenchOptions,
  work: (frame: Frame) => Promise<boolean>,
): Promise<number> {
  const directory = makeSite(options.data);
  const frame = new Frame(directory, options);
  const told = listenForStop(process, STOP_MS_MAX);
  const interrupted = told.toStop.then((reason) => {
    frame.warn(`\nstopping (${reason})`);
    return INTERRUPTED;
  });
  const worked = work(frame).then((isSound) => {
    if (!isSound) frame.warn('something failed, so these figures prove nothing');
    return isSound ? 0 : 1;
  });
  worked.catch(() => {}); // of an interrupted bench: its cluster is taken away under it
  try {
    return await Promise.race([worked, interrupted]);
  } catch (error) {
    if (!(error instanceof BenchFault)) throw error;
    frame.warn(error.message);
    return 1;
  } finally {
    const closed = frame.close().finally(() => removeSite(directory));
    await Promise.race([closed, told.toEnd]);
    told.close();
  }
}

export type Program<Options extends OptionTable> = {
  /** What is measured, and against what: said first. */
  readonly measures: string;
  readonly options: Options;
  /** How the load reaches raftmq, where --library does not say so. */
  readonly way?: (given: Values<Options>) => keyof typeof WAYS | undefined;
  /** What options have if they are not given, where that differs from `raftmq bench`. */
  readonly usual?: Values<typeof BENCH>;
};

/** Runs a benchmark that is a program of its own, and ends the process: with 2 if it cannot be run as asked. */
export async function program<Options extends OptionTable>(
  { measures, options: table, way, usual }: Program<Options>,
  work: (frame: Frame, given: Values<Options>) => Promise<boolean>,
): Promise<never> {
  const run = async (): Promise<number> => {
    const typed = readArguments(process.argv.slice(2), table);
    const options = readBenchOptions(typed, usual);
    const given = valuesOf(typed.options, table);
    const { compared } = options;
    if (compared !== null) refuse(`${compared.option}: only npm run bench compares two`);
    return await withFrame(options, (frame) => {
      frame.introduce(`measures ${measures}`, way?.(given));
      return work(frame, given);
    });
  };
  const code = await run().catch((error: unknown) => {
    const problems = error instanceof ConfigError ? error.problems : [faultOf(error).reason];
    for (const problem of problems) process.stderr.write(`${problem}\n`);
    return error instanceof ConfigError ? 2 : 1;
  });
  // not left to run out: sockets of a bench that was interrupted would keep the process
  process.exit(code);
}
