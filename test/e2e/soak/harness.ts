import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { resolve } from 'node:path';
import type { ParseArgsConfig, parseArgs } from 'node:util';
import { parseScriptArgs } from '../../support/script-arguments.ts';
import { removeDirectory } from '../../support/temporary.ts';
import { describeError, Report } from './report.ts';
import { SupervisedCluster, type SupervisedOptions } from './supervised-cluster.ts';

/**
 * Runs a long test of real processes: the soak test or one of its presets. However the run ends, the
 * harness prints its findings, kills its processes and removes their data.
 */
export class Harness {
  readonly report = new Report();
  readonly #summaries: (() => void)[] = [];
  readonly #cleanups: (() => void)[] = [];
  readonly #clusters: SupervisedCluster[] = [];

  /** Runs `script` and exits, with 1 if it throws or a check fails. */
  static async run(script: (harness: Harness) => Promise<void>): Promise<never> {
    const harness = new Harness();
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      process.on(signal, () => harness.#exit(signal));
    }
    process.on('uncaughtException', (error) => {
      harness.report.fail('harness', describeError(error));
      harness.#exit();
    });
    // The reader of a pipe may exit first, as `tee` does on Ctrl-C.
    process.stdout.on('error', () => harness.#exit('SIGPIPE'));
    await harness.report.attempt('harness', () => script(harness));
    return harness.#exit();
  }

  /** Creates a cluster whose nodes are not running yet. */
  async createCluster(options: SupervisedOptions): Promise<SupervisedCluster> {
    const cluster = await SupervisedCluster.create(this.report, options);
    this.#clusters.push(cluster);
    return cluster;
  }

  /** Registers output for the end of the run, which an interrupted run prints too. */
  addSummary(print: () => void): void {
    this.#summaries.push(print);
  }

  /** Registers a function that kills further processes, before the data of the clusters is removed. */
  addCleanup(cleanUp: () => void): void {
    this.#cleanups.push(cleanUp);
  }

  /** This is synchronous, so that no fault or restart can start another process meanwhile. */
  #exit(signal?: keyof typeof constants.signals): never {
    for (const { nodes } of this.#clusters) void nodes.killAll();
    for (const cleanUp of this.#cleanups) cleanUp();
    for (const print of this.#summaries) print();
    const { hasFindings } = this.report;
    const verdict = hasFindings ? 'FAILED' : signal ? 'no findings so far' : 'passed';
    this.report.progress(signal ? `interrupted by ${signal}: ${verdict}` : verdict);
    this.report.close();
    for (const { nodes } of this.#clusters) {
      removeDirectory(nodes.directory);
    }
    if (hasFindings) process.exit(1);
    process.exit(signal ? 128 + constants.signals[signal] : 0);
  }
}

export function exitWithUsage(problem: string): never {
  process.stderr.write(`${problem}\n`);
  process.exit(2);
}

export function parseFlags<const Options extends NonNullable<ParseArgsConfig['options']>>(
  options: Options,
): ReturnType<typeof parseArgs<{ options: Options }>>['values'] {
  return parseScriptArgs({ options }).values;
}

export function parsePositive(flag: string, text: string): number {
  const number = Number(text);
  if (Number.isFinite(number) && number > 0) return number;
  return exitWithUsage(`${flag} must be a positive number, but it is "${text}"`);
}

/** Returns the path of the `raftmq` command in the build that `flag` names. */
export function findBinary(flag: string, build: string | undefined): string {
  const binary = resolve(build ?? '.', 'dist/lib/cli/main.js');
  if (build !== undefined && existsSync(binary)) return binary;
  return exitWithUsage(`${flag} must be the directory of another build, containing dist/`);
}
