import { setTimeout as pause } from 'node:timers/promises';
import { openEtcd } from '../../../bench/etcd-target.ts';
import { ClosedLoop, type OpenTarget, throughLibrary } from './closed-loop.ts';
import { processorMicros } from './host-info.ts';
import { rounded } from './measure.ts';
import { openRaftmq } from './protocol-target.ts';
import { DRAIN_MS, type DriverMessage, type Job, type System } from './run-driver.ts';
import { type Drawn, drawing, filling } from './workload.ts';

const OPEN: Readonly<Record<System, OpenTarget>> = { raftmq: openRaftmq, etcd: openEtcd };

/** Times in ms. Counts and latencies are of what was carried out while measuring. */
export type Report = Readonly<Awaited<ReturnType<typeof drive>>>;

async function drive(job: Job) {
  const { system, endpoint, workload, outstanding, timed, library, watched = [] } = job;
  const open = library === undefined ? OPEN[system] : await throughLibrary(library);
  const endless = timed === null ? filling(workload) : drawing(workload);
  let isOver = false;
  const draw = (): Drawn | null => (isOver ? null : endless());
  const loop = new ClosedLoop(outstanding, draw);
  const target = await open(endpoint, workload, loop.settle);
  loop.start(target);
  await pause(timed?.warmUpMs ?? 0);
  const cpuBefore = process.cpuUsage();
  const watchedBefore = watched.map(processorMicros);
  const startedAt = performance.now();
  loop.isMeasuring = true;
  if (timed === null) await loop.drained;
  else await pause(timed.measureMs);
  loop.isMeasuring = false;
  const elapsedMs = performance.now() - startedAt;
  const { user, system: kernel } = process.cpuUsage(cpuBefore);
  const watchedMicros = watched.map((pid, i) => processorMicros(pid) - (watchedBefore[i] ?? 0));
  isOver = true;
  const isDrained = await Promise.race([loop.drained.then(() => true), pause(DRAIN_MS)]);
  if (isDrained !== true) loop.abandon();
  target.close();
  const { latencies } = loop;
  // a percentile is the upper end of its bucket, which may lie above all that was measured
  const at = (percentile: number): number =>
    Math.min(latencies.getValueAtPercentile(percentile), latencies.maxValue) / 1000;
  const figures = {
    p50_ms: at(50),
    p99_ms: at(99),
    p999_ms: at(99.9),
    max_ms: at(100),
    /** What went wrong and how often, warm-up and the end included. */
    failures: Object.fromEntries(loop.failures) as Readonly<Record<string, number>>,
    /** Share of one core that the driver took: near 1 it is the driver that is measured. */
    driver_cpu: rounded((user + kernel) / 1000 / elapsedMs),
  };
  return { operations: latencies.totalCount, elapsedMs, figures, watched: watchedMicros };
}

function tell(message: DriverMessage): void {
  process.send?.(message, () => process.exit());
}

process.once('message', (job: Job) => {
  drive(job).then(
    (report) => tell({ report }),
    (error: unknown) => tell({ fault: error instanceof Error ? error.message : String(error) }),
  );
});
// Whoever started us is gone, however that came: nobody would stop the load.
process.once('disconnect', () => process.exit());
