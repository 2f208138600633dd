/**
 * `npm run benchmark -- channels`: compares channels with publish and subscribe in one Redis, which does not
 * sync. Each application runs in its own process, and its CPU time includes that of its servers. See
 * slices.ts for the method, and channels-host.ts for the loads.
 */
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import type { ChannelBackend } from './channels-host.ts';
import { startHost } from './host-process.ts';
import { listBuilds, spawnFrom } from './other-build.ts';
import { startRedis } from './redis-server.ts';
import { compareInSlices, PEER_OPTIONS, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';
import { CONTROL } from './this-build.ts';

const HOST = fileURLToPath(new URL('./channels-host.js', import.meta.url));
const LOADS =
  'send:1,send:256,send:10000,spread:10000,leave:0,leave:10000,leave:100000,unwatch:10000,put:1,get:1,fanout:1,fanout:256';
const LOAD_PATTERN = '(?:(?:send|spread|put|get|fanout|leave|unwatch):[1-9]\\d{0,5}|leave:0)';

await runStandalone(
  {
    measures: 'channels, and publish and subscribe in Redis if it is installed',
    options: {
      loads: [
        'LIST',
        `each is send:N, spread:N, put:N, get:N or fanout:N with N outstanding, or leave:N or unwatch:N beside N subscriptions (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      ...SLICE_OPTIONS,
      ...PEER_OPTIONS,
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS, other, 'no-peers': noPeers }) => {
    const server = !noPeers && (await startRedis(harness));
    // The output of this benchmark names another build by its path.
    const names = ['raftmq', ...(other?.split(',') ?? []), CONTROL];
    const builds = listBuilds(harness, other);
    const clusters: ChannelBackend[] = [];
    for (const [i, load] of loads.split(',').entries()) {
      const backends = new Map<string, ChannelBackend>();
      for (const [j, { checkout }] of builds.entries()) {
        const name = names[j] as string;
        if (load.startsWith('fanout')) {
          clusters[j] ??= await startNodes(harness, `cluster-${j}`, checkout);
          backends.set(name, clusters[j]);
        } else {
          const data = join(harness.directory, `embedded-${i}-${j}`);
          backends.set(name, { data, dist: findDist(checkout) });
        }
      }
      if (server) backends.set('redis', server);
      await compare(harness, load, backends);
    }
    return true;
  },
);

async function compare(
  harness: Harness,
  load: string,
  backends: ReadonlyMap<string, ChannelBackend>,
): Promise<void> {
  const hosts = await Promise.all(
    Array.from(backends, ([system, backend]) => startHost(harness, system, HOST, backend)),
  );
  const contenders = hosts.map(({ system, runSlice }) => ({
    system,
    runSlice: (seconds: number) => runSlice(load, seconds),
  }));
  await compareInSlices(harness, load, contenders);
  for (const host of hosts) await host.close();
}

async function startNodes(
  harness: Harness,
  name: string,
  checkout: string,
): Promise<ChannelBackend> {
  const cluster = await harness.startCluster(name, { spawn: spawnFrom(checkout) });
  await cluster.waitUntilWritable();
  const { addresses } = cluster;
  const pids = addresses.map(({ id }) => cluster.pid(id));
  return { endpoints: addresses.map(({ client }) => client), pids, dist: findDist(checkout) };
}

function findDist(checkout: string): string {
  return pathToFileURL(join(checkout, 'dist/')).href;
}
