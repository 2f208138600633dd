/**
 * `npm run bench:channels`: compares channels with publish and subscribe in one Redis, which does not
 * sync. Each application runs in its own process, and its CPU time includes that of its servers. See
 * slices.ts for the method, and channels-host.ts for the loads.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import type { ChannelBackend } from './channels-host.ts';
import { startHost } from './host-process.ts';
import { startRedis } from './redis-server.ts';
import { compareInSlices, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const HOST = fileURLToPath(new URL('./channels-host.js', import.meta.url));
const LOADS = 'send:1,send:256,put:1,get:1,fanout:1,fanout:256';
const LOAD_PATTERN = '(?:send|put|get|fanout):[1-9]\\d{0,3}';
const { other: _, ...OPTIONS } = SLICE_OPTIONS;

await runStandalone(
  {
    measures: 'channels, and publish and subscribe in Redis if it is installed',
    options: {
      loads: [
        'LIST',
        `each is send:N, put:N, get:N or fanout:N, with N outstanding (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      ...OPTIONS,
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS }) => {
    const server = await startRedis(harness);
    const redis = server ? [await startHost(harness, 'redis', HOST, server)] : [];
    const all = loads.split(',');
    const groups = [
      [all.filter((load) => !load.startsWith('fanout')), embedNode],
      [all.filter((load) => load.startsWith('fanout')), startNodes],
    ] as const;
    for (const [group, start] of groups.filter(([{ length }]) => length > 0)) {
      const hosts = [await startHost(harness, 'raftmq', HOST, await start(harness)), ...redis];
      for (const load of group) {
        const contenders = hosts.map(({ system, runSlice }) => ({
          system,
          runSlice: (seconds: number) => runSlice(load, seconds),
        }));
        await compareInSlices(harness, load, contenders);
      }
    }
    return true;
  },
);

async function embedNode({ directory }: Harness): Promise<ChannelBackend> {
  return { data: join(directory, 'embedded') };
}

async function startNodes(harness: Harness): Promise<ChannelBackend> {
  const cluster = await harness.startCluster('cluster');
  const { addresses } = cluster;
  const pids = addresses.map(({ id }) => cluster.pid(id));
  return { endpoints: addresses.map(({ client }) => client), pids };
}
