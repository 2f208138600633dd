/**
 * The entry point of a driver process. It receives one job over IPC, generates the load, sends one
 * report and exits.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedLoop } from './closed-loop.ts';
import { readCpuMicros } from './host-info.ts';
import { loadLibraryTarget } from './library-target.ts';
import { openProtocolTarget } from './protocol-target.ts';
import {
  DRAIN_TIMEOUT_MS,
  type DriverJob,
  type DriverMessage,
  type DriverReport,
} from './run-driver.ts';
import { round3 } from './stats.ts';
import type { OpenTarget } from './target.ts';
import { preloadOperations, randomOperations } from './workload.ts';

async function selectTarget({ targetModule, library }: DriverJob): Promise<OpenTarget> {
  if (targetModule !== undefined) return (await import(targetModule)).openTarget;
  return library === undefined ? openProtocolTarget : await loadLibraryTarget(library);
}

async function runJob(job: DriverJob): Promise<DriverReport> {
  const { endpoint, workload, concurrency, timing, monitoredPids = [] } = job;
  const openTarget = await selectTarget(job);
  const nextOperation = timing === null ? preloadOperations(workload) : randomOperations(workload);
  let isStopped = false;
  const loop = new ClosedLoop(concurrency, () => (isStopped ? null : nextOperation()));
  const target = await openTarget(endpoint, workload, loop.onComplete);
  loop.start(target);
  await sleep(timing?.warmUpMs ?? 0);

  const ownCpuBefore = process.cpuUsage();
  const cpuBefore = monitoredPids.map(readCpuMicros);
  const startedAt = performance.now();
  loop.isMeasuring = true;
  if (timing === null) await loop.drained;
  else await sleep(timing.measureMs);
  loop.isMeasuring = false;
  const elapsedMs = performance.now() - startedAt;
  const { user, system } = process.cpuUsage(ownCpuBefore);
  const cpuMicros = monitoredPids.map((pid, i) => readCpuMicros(pid) - (cpuBefore[i] ?? 0));

  isStopped = true;
  const isDrained = await Promise.race([loop.drained.then(() => true), sleep(DRAIN_TIMEOUT_MS)]);
  if (isDrained !== true) loop.failInFlight();
  target.close();

  const { latencies } = loop;
  const percentileMs = (percentile: number): number => latencies.percentile(percentile) / 1000;
  const stats = {
    p50_ms: percentileMs(50),
    p99_ms: percentileMs(99),
    p999_ms: percentileMs(99.9),
    max_ms: percentileMs(100),
    failures: Object.fromEntries(loop.failures),
    driver_cpu: round3((user + system) / 1000 / elapsedMs),
  };
  return { operations: latencies.count, elapsedMs, stats, cpuMicros };
}

process.once('message', async (job: DriverJob) => {
  const message: DriverMessage = await runJob(job).then(
    (report) => ({ report }),
    (error: unknown) => ({ error: error instanceof Error ? error.message : String(error) }),
  );
  process.send?.(message, () => process.exit());
});
// If the parent dies, nothing else would stop the load.
process.once('disconnect', () => process.exit());
