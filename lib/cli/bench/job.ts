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
