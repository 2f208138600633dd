import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Cluster } from './cluster.ts';
import type { Report } from './driver-main.ts';
import { BenchFault } from './work-directory.ts';
import type { Workload } from './workload.ts';

export type Job = {
  readonly system: System;
  readonly endpoint: string;
  readonly workload: Workload;
  /** Address of the client library to go through; left out: the bare protocol. */
  readonly library?: string | undefined;
  readonly outstanding: number;
  /** How long to warm up and to measure; null to write every key once instead. */
  readonly timed: { readonly warmUpMs: number; readonly measureMs: number } | null;
  readonly watched?: readonly (number | undefined)[];
};

export type System = 'raftmq' | 'etcd';

export type DriverMessage = { readonly report: Report } | { readonly fault: string };

/** Longest wait for what is on its way at the end: longer than any node lets a request wait. */
export const DRAIN_MS = 7_000;

export type Led = Pick<Cluster, 'leader' | 'death' | 'keyFile'>;

const DRIVER = fileURLToPath(new URL('./driver-main.js', import.meta.url));
/** More than a driver takes to start, to connect and to say how it went, however busy the machine is. */
const OVERHEAD_MS = 60_000;
/** Writing every key once: even a slow cluster does a thousand in a second. */
const FILL_MS_PER_KEY = 1;

/** How it went, and at whom it was aimed. */
export type Loaded = Report & Pick<Job, 'endpoint'>;

/**
 * Puts load on whoever leads a cluster, from a process of its own that `signal` ends.
 *
 * @throws {BenchFault} if the driver could not reach the cluster or ended, or a node of the cluster has.
 */
export async function drive(
  cluster: Led,
  { workload, ...job }: Omit<Job, 'endpoint'>,
  signal: AbortSignal,
): Promise<Loaded> {
  const { keyFile } = cluster;
  // asked each time, because whoever led before may not lead any more
  const endpoint = await cluster.leader();
  const report = runDriver({ ...job, endpoint, workload: { ...workload, keyFile } }, signal);
  // figures of a cluster that has lost a node are better, and worth nothing
  return { ...(await Promise.race([report, cluster.death])), endpoint };
}

async function runDriver(job: Job, signal: AbortSignal): Promise<Report> {
  const child = fork(DRIVER, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    signal,
    timeout: boundMs(job),
    killSignal: 'SIGKILL',
  });
  // what it said last may be read after its end is known, but not after that of the channel
  const ends = [once(child, 'exit'), once(child, 'disconnect')] as const;
  const ended = Promise.all(ends).then(([[code, signal]]) => {
    throw new BenchFault(`the driver ended without a report (${signal ?? `exit code ${code}`})`);
  });
  ended.catch(() => {}); // it has said what it had to say, or its end is told below
  child.send(job);
  const [message] = (await Promise.race([once(child, 'message'), ended])) as [DriverMessage];
  if ('fault' in message) throw new BenchFault(message.fault);
  return message.report;
}

/** Only a driver that hangs takes longer. */
function boundMs({ timed, workload }: Job): number {
  const workMs = timed ? timed.warmUpMs + timed.measureMs : workload.keys * FILL_MS_PER_KEY;
  return workMs + DRAIN_MS + OVERHEAD_MS;
}
