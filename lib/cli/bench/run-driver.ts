import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { BenchError } from './errors.ts';
import type { BenchWorkload } from './workload.ts';

/** The work that the harness sends to a driver process. */
export type DriverJob = {
  readonly endpoint: string;
  readonly workload: BenchWorkload;
  /** The number of requests kept in flight. */
  readonly concurrency: number;
  /** How long to warm up and to measure, or null to write every key once instead. */
  readonly timing: { readonly warmUpMs: number; readonly measureMs: number } | null;
  /** The module URL of the client library to use. If omitted, the driver uses the raw protocol. */
  readonly library?: string | undefined;
  /** For a system other than raftmq: the URL of a module that exports `openTarget`. */
  readonly targetModule?: string | undefined;
  /** Processes whose CPU time is sampled during the measurement. */
  readonly monitoredPids?: readonly (number | undefined)[];
};

export type DriverReport = {
  /** The number of requests that succeeded during the measurement. */
  readonly operations: number;
  readonly elapsedMs: number;
  /** The CPU time that each of the job's `monitoredPids` used; NaN if it is not available. */
  readonly cpuMicros: readonly number[];
  /** These field names are part of the `--json` output. */
  readonly stats: {
    readonly p50_ms: number;
    readonly p99_ms: number;
    readonly p999_ms: number;
    readonly max_ms: number;
    /** Failure counts by error code, including the warm-up and the drain. */
    readonly failures: Readonly<Record<string, number>>;
    /** The fraction of one core that the driver used. Near 1, the driver is the bottleneck. */
    readonly driver_cpu: number;
  };
};

export type DriverMessage = { readonly report: DriverReport } | { readonly error: string };

/** How long a driver waits for in-flight requests at the end. It exceeds a node's request timeout. */
export const DRAIN_TIMEOUT_MS = 7_000;

const DRIVER_MAIN = fileURLToPath(new URL('./driver-main.js', import.meta.url));
/** Allows a driver to start, connect and report even on a heavily loaded host. */
const STARTUP_ALLOWANCE_MS = 60_000;
/** Even a slow cluster writes 1,000 keys per second. */
const PRELOAD_MS_PER_KEY = 1;

/**
 * Runs a job in a new driver process. Aborting `signal` kills the process.
 *
 * @throws {BenchError} if the driver cannot reach the cluster, or exits without a report.
 */
export async function runDriver(job: DriverJob, signal: AbortSignal): Promise<DriverReport> {
  const { timing, workload } = job;
  const workMs = timing ? timing.warmUpMs + timing.measureMs : workload.keys * PRELOAD_MS_PER_KEY;
  const child = fork(DRIVER_MAIN, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    signal,
    timeout: workMs + DRAIN_TIMEOUT_MS + STARTUP_ALLOWANCE_MS,
    killSignal: 'SIGKILL',
  });
  // The last message can arrive after 'exit', but not after 'disconnect', so wait for both.
  const events = [once(child, 'exit'), once(child, 'disconnect')] as const;
  const exited = Promise.all(events).then(([[code, exitSignal]]) => {
    throw new BenchError(
      `the load driver exited without a report (${exitSignal ?? `exit code ${code}`})`,
    );
  });
  exited.catch(() => {}); // An exit after the report is not an error.
  child.send(job);
  const [message] = (await Promise.race([once(child, 'message'), exited])) as [DriverMessage];
  if ('error' in message) throw new BenchError(message.error);
  return message.report;
}
