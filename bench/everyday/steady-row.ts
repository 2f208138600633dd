/** The row that shows whether the CPU time and memory of a node stay flat under a light load. */
import { setTimeout as sleep } from 'node:timers/promises';
import { QUEUES } from './loads.ts';
import { isLeader, scrape } from './node-metrics.ts';
import { readAnonymousMib, readCpuMs } from './process-usage.ts';
import { computeMeans, type Result } from './results.ts';
import { planNodes } from './servers.ts';
import type { Stage } from './stage.ts';
import type { System } from './system.ts';

const PARTS = 6;
const JOB_RATE = 20;
const SCRAPE_INTERVAL_MS = 5000;

/** There is no warm-up, so the first part includes the compilation of a node that has seen no burst. */
export async function measureSteady(
  stage: Stage,
  row: string,
  minutes: number,
): Promise<readonly Result[]> {
  const systems = await stage.setUp({
    key: row,
    plans: stage.planBuilds((checkout) => planNodes(checkout, 3)),
    warmUp: (system) => system.run('startWorkers', QUEUES, 0),
    countsWrites: false,
  });
  const jobs = Math.ceil((60 * minutes * JOB_RATE) / PARTS);
  const results: Result[] = [];
  for (let part = 1; part <= PARTS; part += 1) {
    const nodes = await Promise.all(systems.map((system) => measurePart(system, jobs)));
    results.push(...nodes.flat().map((it) => ({ row, ...it, figures: { part, ...it.figures } })));
    stage.harness.warn(`${row}: finished part ${part} of ${PARTS}`);
  }
  await stage.clear();
  return results;
}

/** Memory rises and falls with each garbage collection, so its figure is the mean over all scrapes. */
async function measurePart(system: System, jobs: number): Promise<Omit<Result, 'row'>[]> {
  const { pids, metricsUrls } = system;
  const [before, startedAt] = [pids.map(readCpuMs), performance.now()];
  const finished = system.run('runJobs', jobs, JOB_RATE).then(() => true);
  const scrapeNode = async (url: string, i: number) => ({
    leaderShare: Number(isLeader(await scrape(url))),
    serverAnonMib: readAnonymousMib(pids[i]),
  });
  const samples = metricsUrls.map((): Record<string, number>[] => []);
  for (let isFinished = false; !isFinished;) {
    isFinished = await Promise.race([finished, sleep(SCRAPE_INTERVAL_MS, false)]);
    for (const [i, url] of metricsUrls.entries()) samples[i]?.push(await scrapeNode(url, i));
  }
  const seconds = (performance.now() - startedAt) / 1000;
  const usedMs = pids.map((pid, i) => readCpuMs(pid) - Number(before[i]));
  return usedMs.map((ms, i) => ({
    system: system.name,
    node: `node ${i + 1}`,
    figures: {
      serverMs: ms / seconds,
      // A busy host slows the load down, which lowers the CPU time per second but not this.
      serverMsPerJob: ms / jobs,
      ...computeMeans(samples[i] ?? []),
      jobsPerSecond: jobs / seconds,
    },
  }));
}
