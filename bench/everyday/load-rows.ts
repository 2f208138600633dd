/** The rows that compare the cost of a repeated load in several rounds. */
import { setTimeout as sleep } from 'node:timers/promises';
import { runInRotation } from '../slices.ts';
import { QUEUES } from './loads.ts';
import { countRequests } from './node-metrics.ts';
import { computeMeans, computeRatio, type Figures, type Result } from './results.ts';
import { type Plan, planEmbeddedNode, planNodes } from './servers.ts';
import type { Stage } from './stage.ts';
import { type Cost, divideGrowth, type System } from './system.ts';

/** V8 shrinks a new heap with full collections after about eight seconds, which is no cost of idling. */
const IDLE_WARM_UP_MS = 20_000;
const IDLE_SAMPLE_SECONDS = 10;
/** Up to this many jobs per second, the systems hardly disturb each other. */
const LIGHT_JOB_RATE = 50;
const LOCKS_PER_SAMPLE = 160;

type Comparison = {
  readonly row: string;
  readonly systems: readonly System[];
  /** The figure that the ratios compare. */
  readonly by: keyof Cost;
  /** The systems run a light load at the same time, and take turns with any other. */
  readonly isLight?: boolean;
  readonly rounds?: number;
};

/** Measures a second of idle workers, one on each queue, which start over `startSeconds`. */
export async function measureIdle(
  stage: Stage,
  row: string,
  workers: number,
  startSeconds = 10,
): Promise<readonly Result[]> {
  const pauseMs = (1000 * startSeconds) / workers;
  const systems = await stage.setUp({
    key: row,
    plans: planQueueSystems(stage),
    warmUp: (it) => Promise.all([it.run('startWorkers', workers, pauseMs), sleep(IDLE_WARM_UP_MS)]),
  });
  const rounds = Math.max(1, stage.harness.options.rounds - 1);
  return await compare(stage, { row, systems, by: 'cpuMs', isLight: true, rounds }, (it) =>
    it.measure(IDLE_SAMPLE_SECONDS, () => sleep(1000 * IDLE_SAMPLE_SECONDS)),
  );
}

/** Measures a job, at `rate` jobs per second. */
export async function measureJobs(
  stage: Stage,
  row: string,
  rate: number,
): Promise<readonly Result[]> {
  const systems = await stage.setUp({
    key: 'jobs',
    plans: planQueueSystems(stage),
    async warmUp(system) {
      await system.run('startWorkers', QUEUES, 0);
      await system.run('runJobs', 4000, 400);
    },
  });
  const count = Math.max(128, 3 * rate);
  return await compare(
    stage,
    { row, systems, by: 'cpuMs', isLight: rate <= LIGHT_JOB_RATE },
    (it) => it.measure(count, () => it.run('runJobs', count, rate)),
  );
}

/** Measures a lock and its release. etcd needs little warm-up, because it has no JIT compiler. */
export async function measureLocks(
  stage: Stage,
  row: string,
  clients: number,
  nodes = 3,
): Promise<readonly Result[]> {
  const systems = await stage.setUp({
    key: `lock:${nodes}`,
    plans: planClusters(stage, nodes),
    warmUp: (it) => it.run('runLocks', it.name === 'etcd' ? 100 : 2400, 1, 32),
    countsWrites: false,
  });
  if (clients > 1) {
    await Promise.all(
      systems.map((it) => it.run('runLocks', it.name === 'etcd' ? 50 : 300, clients, 1)),
    );
  }
  return await compare(stage, { row, systems, by: 'serverMs' }, async (it) => {
    const before = await countRequests(it.metricsUrls);
    const cost = await it.measure(LOCKS_PER_SAMPLE, () =>
      it.run('runLocks', LOCKS_PER_SAMPLE, clients, 1),
    );
    return {
      ...cost,
      ...divideGrowth(before, await countRequests(it.metricsUrls), LOCKS_PER_SAMPLE),
    };
  });
}

/** Measures a put. A snapshot may outlast a sample, so each includes all the time since the previous one. */
export async function measurePuts(
  stage: Stage,
  row: string,
  kilobytes: number,
): Promise<readonly Result[]> {
  const puts = { count: 400, bytes: 1000 * kilobytes, outstanding: 16, randomKeys: 1000 };
  const warmUp = (system: System): Promise<void> => system.run('runPuts', puts);
  const systems = await stage.setUp({ key: row, plans: planClusters(stage, 3), warmUp });
  const readings = new Map(systems.map((it) => [it, it.readCounters()]));
  return await compare(stage, { row, systems, by: 'serverMs' }, async (it) => {
    await it.run('runPuts', puts);
    const [before, after] = [readings.get(it) as Cost, it.readCounters()];
    readings.set(it, after);
    return divideGrowth(before, after, puts.count);
  });
}

function planQueueSystems(stage: Stage): readonly Plan[] {
  return [...stage.planBuilds(planEmbeddedNode), ...stage.planRedis('bullmq')];
}

function planClusters(stage: Stage, nodes: number): readonly Plan[] {
  return [...stage.planBuilds((checkout) => planNodes(checkout, nodes)), ...stage.planEtcd(nodes)];
}

async function compare(
  stage: Stage,
  { row, systems, by, isLight, rounds = stage.harness.options.rounds }: Comparison,
  takeSample: (system: System) => Promise<Figures>,
): Promise<readonly Result[]> {
  const runAll = isLight || stage.options.isTogether ? runTogether : runInRotation;
  const all = await runAll(systems, rounds, takeSample);
  return systems.map((system, i) => {
    const [first = [], samples = []] = [all[0], all[i]];
    const figures = { ...computeMeans(samples), ...system.readMemory() };
    return { row, system: system.name, figures, ...(i > 0 && computeRatio(first, samples, by)) };
  });
}

async function runTogether(
  systems: readonly System[],
  rounds: number,
  takeSample: (system: System) => Promise<Figures>,
): Promise<readonly Figures[][]> {
  const byRound: Figures[][] = [];
  while (byRound.length < rounds) byRound.push(await Promise.all(systems.map(takeSample)));
  return systems.map((_, i) => byRound.map((samples) => samples[i] as Figures));
}
