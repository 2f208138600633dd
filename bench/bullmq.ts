/**
 * `npm run benchmark -- bullmq`: compares an application that embeds one node with one that uses BullMQ or GroupMQ on
 * a Redis that syncs every write. Each runs in its own process, and its CPU time includes that of
 * its server. See slices.ts for the method, and worker-loads.ts for the loads.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { matching } from '../config/values.ts';
import type { HostBackend, HostFeatures } from './bullmq-host.ts';
import { type Host, startHost } from './host-process.ts';
import { findNodeLibrary, listBuilds } from './other-build.ts';
import { SYNC_EVERY_WRITE, startRedis } from './redis-server.ts';
import { compareInSlices, PEER_OPTIONS, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const HOST = fileURLToPath(new URL('./bullmq-host.js', import.meta.url));
const LOADS =
  'jobs:1,drain:1,prefetch:1,drain:10,drain:100,keyed:256,groups:256,ordered:1,ordered:10';
const LOAD_PATTERN = '(?:jobs|keyed|groups|ordered|drain|prefetch):[1-9]\\d{0,2}';

type Application = Host & HostFeatures;

await runStandalone(
  {
    measures:
      'the queues of an embedded node, and those of BullMQ and GroupMQ if Redis is installed',
    options: {
      loads: [
        'LIST',
        `each is jobs:N, keyed:N, groups:N, ordered:N, drain:N or prefetch:N, with concurrency N (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      ...SLICE_OPTIONS,
      ...PEER_OPTIONS,
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS, other, 'no-peers': noPeers }) => {
    const applications: Application[] = [];
    const start = async (system: string, backend: HostBackend): Promise<void> => {
      applications.push(await startHost<HostFeatures>(harness, system, HOST, backend));
    };
    for (const [i, { system, checkout }] of listBuilds(harness, other).entries()) {
      const [library, data] = [findNodeLibrary(checkout), join(harness.directory, `node-${i}`)];
      await start(system, { library, data });
    }
    const redis = !noPeers && (await startRedis(harness, SYNC_EVERY_WRITE));
    if (redis) await start('bullmq', redis);
    if (redis && /groups|ordered/.test(loads))
      await start('groupmq', { ...redis, isGroupMq: true });
    for (const load of loads.split(',')) {
      const contenders = applications
        .filter(({ rejectedLoads }) => !rejectedLoads.some((kind) => load.startsWith(kind)))
        .map(({ system, runSlice }) => ({
          system,
          runSlice: (seconds: number) => runSlice(load, seconds),
        }));
      await compareInSlices(harness, load, contenders);
    }
    return true;
  },
);
