/** The rows that store data, pass more data through, and restart the server. Each runs once. */
import { findContainerSettings } from './container-settings.ts';
import { measureFilesMb } from './disk.ts';
import { BACKLOG_BATCH_JOBS, BACKLOG_JOB_BYTES, PASS_BATCH_MB } from './loads.ts';
import { computeRatio, type Figures, type Result } from './results.ts';
import { type Plan, planEmbeddedNode } from './servers.ts';
import type { Stage } from './stage.ts';
import type { Cost, System } from './system.ts';

const VALUE_BYTES = 2000;
const VALUES_PER_MB = 1_000_000 / VALUE_BYTES;

type Phase = { readonly megabytes: number; run(system: System): Promise<void> };
type Growth = {
  readonly row: string;
  readonly builds: readonly Plan[];
  readonly peers: readonly Plan[];
  readonly fill: Phase;
  readonly flow: Phase;
};

/** Lets `jobs` small jobs wait, while `flowMb` of other jobs pass through. */
export function measureBacklog(
  stage: Stage,
  row: string,
  jobs: number,
  flowMb = 540,
): Promise<readonly Result[]> {
  const [count, megabytes] = [roundUp(jobs, BACKLOG_BATCH_JOBS), roundUp(flowMb, PASS_BATCH_MB)];
  return compareGrowth(stage, {
    row,
    builds: stage.planBuilds(planEmbeddedNode),
    peers: stage.planRedis('bullmq'),
    fill: {
      megabytes: (count * BACKLOG_JOB_BYTES) / 1_000_000,
      run: (it) => it.run('fillBacklog', count),
    },
    flow: { megabytes, run: (it) => it.run('passJobs', megabytes) },
  });
}

/** Stores `storedMb` of values in a node of a small container, and overwrites `flowMb` at random. */
export async function measureKeys(
  stage: Stage,
  row: string,
  storedMb: number,
  flowMb = 150,
): Promise<readonly Result[]> {
  const builds: Plan[] = [];
  for (const { system, checkout } of stage.options.builds) {
    const settings = await findContainerSettings(checkout);
    stage.harness.warn(`${row}: ${system} has the settings ${JSON.stringify(settings)}`);
    builds.push({ system, start: planEmbeddedNode(checkout, settings) });
  }
  const fill = { count: storedMb * VALUES_PER_MB, bytes: VALUE_BYTES, outstanding: 256 };
  const flow = { ...fill, count: flowMb * VALUES_PER_MB, randomKeys: fill.count };
  return await compareGrowth(stage, {
    row,
    builds,
    peers: [...stage.planRedis('redis'), ...stage.planEtcd(1)],
    fill: { megabytes: storedMb, run: (it) => it.run('runPuts', fill) },
    flow: { megabytes: flowMb, run: (it) => it.run('runPuts', flow) },
  });
}

/** All systems run at the same time, since the figures are counts and CPU time. */
async function compareGrowth(stage: Stage, growth: Growth): Promise<readonly Result[]> {
  const { row, builds, peers } = growth;
  const plans = stage.options.hasGrowingPeers ? [...builds, ...peers] : builds;
  const systems = await stage.setUp({ key: row, plans });
  const all = await Promise.all(systems.map((system) => measureGrowth(system, growth)));
  await stage.clear();
  return all.map((figures, i) => ({
    row,
    system: (plans[i] as Plan).system,
    figures,
    ...(i > 0 && computeRatio(all.slice(0, 1), [figures], 'serverMsPerMb')),
  }));
}

async function measureGrowth(system: System, { fill, flow }: Growth): Promise<Figures> {
  const measurePerMb = (phase: Phase): Promise<Cost> =>
    system.measure(phase.megabytes, () => phase.run(system).then(() => system.settle()));
  const [filled, flowed] = [await measurePerMb(fill), await measurePerMb(flow)];
  return {
    storedMb: fill.megabytes,
    fillServerSeconds: (filled.serverMs * fill.megabytes) / 1000,
    fillDiskMb: (filled.diskKb * fill.megabytes) / 1000,
    fillBytesPerByte: filled.diskKb / 1000,
    serverMsPerMb: flowed.serverMs,
    diskBytesPerByte: flowed.diskKb / 1000,
    ...system.readMemory(),
    filesMb: await measureFilesMb(system.directory),
    restartCpuMs: await system.restart(),
  };
}

function roundUp(value: number, step: number): number {
  return Math.ceil(value / step) * step;
}
