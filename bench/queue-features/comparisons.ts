/** Compares applications that each embed one node or use BullMQ, as `npm run benchmark -- bullmq` does. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { type Host, startHost } from '../host-process.ts';
import { findNodeLibrary, listBuilds } from '../other-build.ts';
import { type RedisServer, SYNC_EVERY_WRITE, startRedis } from '../redis-server.ts';
import { compareInSlices } from '../slices.ts';
import { THIS_BUILD } from '../this-build.ts';
import type { WaitingBackend } from './waiting-host.ts';

const HOST = fileURLToPath(new URL('../bullmq-host.js', import.meta.url));
const WAITING_HOST = fileURLToPath(new URL('./waiting-host.js', import.meta.url));
/** The warm-up exceeds this, so both systems also remove one completed job for each new one. */
const KEPT = { keptJobs: 1000 };

/** The loads share one server, because it runs until the benchmark ends. */
let redis: RedisServer | null = null;

export async function compareWithBullMq(
  harness: Harness,
  name: string,
  load: string,
): Promise<void> {
  const backend = { library: findNodeLibrary(THIS_BUILD), data: join(harness.directory, name) };
  const hosts: Host[] = [await startHost(harness, 'raftmq', HOST, { ...backend, ...KEPT })];
  redis ??= await startRedis(harness, SYNC_EVERY_WRITE);
  if (redis) hosts.push(await startHost(harness, 'bullmq', HOST, { ...redis, ...KEPT }));
  await compare(harness, name, load, hosts);
}

/** Measures a queue that has no limits and keeps no completed jobs. */
export async function compareWithBuilds(
  harness: Harness,
  name: string,
  load: string,
  other?: string,
): Promise<void> {
  const hosts: Host[] = [];
  for (const [i, { system, checkout }] of listBuilds(harness, other).entries()) {
    const backend = {
      library: findNodeLibrary(checkout),
      data: join(harness.directory, `${name}-${i}`),
    };
    hosts.push(await startHost(harness, system, HOST, backend));
  }
  await compare(harness, name, load, hosts);
}

/** Compares a queue in which some groups wait with one that has the same settings, and no such groups. */
export async function compareBesideWaiting(
  harness: Harness,
  cause: WaitingBackend['cause'],
  count: number,
): Promise<void> {
  const hosts: Host[] = [];
  for (const [system, groups] of Object.entries({ beside: count, alone: 0 })) {
    const data = join(harness.directory, `${cause}-${system}`);
    const backend = { data, cause, groups } satisfies WaitingBackend;
    hosts.push(await startHost(harness, system, WAITING_HOST, backend));
  }
  await compare(harness, cause, 'jobs:100', hosts);
}

async function compare(
  harness: Harness,
  name: string,
  load: string,
  hosts: readonly Host[],
): Promise<void> {
  const contenders = hosts.map(({ system, runSlice }) => ({
    system,
    runSlice: (seconds: number) => runSlice(load, seconds),
  }));
  await compareInSlices(harness, name, contenders);
  for (const host of hosts) await host.close();
}
