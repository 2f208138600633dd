/**
 * `npm run benchmark -- queues`: compares the work queues of raftmq and RabbitMQ, each through its Node.js
 * client. See slices.ts for the method.
 */

import { matching } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { findLibrary, startOtherBuilds } from './other-build.ts';
import { QUEUE_COSTS } from './queue-costs.ts';
import {
  listRejectedLoads,
  openQueueLoad,
  openRaftmqQueue,
  type QueueSystem,
} from './queue-loads.ts';
import { findRabbitMq, startRabbitMq } from './rabbitmq-cluster.ts';
import { compareInSlices, PEER_OPTIONS, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const LOADS =
  'jobs:256,jobs:16,jobs:1,mixed:256,keyed:256,groups:256,publish:1,publish:16,publish:256,latency,backlog,idle';
const LOAD_PATTERN = `(?:(?:publish|jobs|mixed|keyed|groups):[1-9]\\d{0,3}|${Object.keys(QUEUE_COSTS).join('|')})`;

await runStandalone(
  {
    measures: 'work queues, and those of RabbitMQ if it is installed',
    options: {
      loads: [
        'LIST',
        `each is publish:N, jobs:N, mixed:N, keyed:N, groups:N, latency, backlog, idle or memory (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      ...SLICE_OPTIONS,
      ...PEER_OPTIONS,
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS, other, 'no-peers': noPeers }) => {
    const cluster = await harness.startCluster('raftmq');
    const { client, ...raftmq } = await connectTo(harness, cluster, { connect });
    const systems: QueueSystem[] = [raftmq];
    for (const build of await startOtherBuilds(harness, other)) {
      const library = await import(findLibrary(build.checkout));
      systems.push(await connectTo(harness, build, library));
    }
    const rabbitMq = !noPeers && loads.includes(':') && findRabbitMq();
    if (rabbitMq)
      systems.push({
        ...(await startRabbitMq(harness, rabbitMq)),
        rejectedLoads: ['keyed', 'groups'],
      });
    for (const load of loads.split(',')) {
      const measure = QUEUE_COSTS[load];
      if (measure === undefined) await compareLoad(harness, systems, load);
      else {
        const figures = await Promise.race([measure({ client, cluster }), cluster.crashed]);
        const text = Object.entries(figures).map((figure) => figure.join(' '));
        harness.printResult({ load, ...figures }, `\n${load}\n${text.join(', ')}`);
      }
    }
    return true;
  },
);

/** Connects to a raftmq cluster with the client library of its own build. */
async function connectTo(
  harness: Harness,
  cluster: RaftmqCluster,
  library: { readonly connect: typeof connect },
): Promise<QueueSystem & { readonly client: Client }> {
  await cluster.waitUntilWritable();
  const { system, addresses } = cluster;
  const client = harness.use(library.connect({ endpoints: addresses.map((it) => it.client) }));
  const pids = addresses.map(({ id }) => cluster.pid(id));
  return {
    system,
    client,
    pids,
    rejectedLoads: await listRejectedLoads(client),
    open: async (name) => openRaftmqQueue(client, name),
  };
}

async function compareLoad(
  harness: Harness,
  all: readonly QueueSystem[],
  load: string,
): Promise<void> {
  const [kind = '', outstanding] = load.split(':');
  const systems = all.filter(({ rejectedLoads }) => !rejectedLoads?.includes(kind));
  const contenders = await Promise.all(systems.map((system) => openQueueLoad(system, load)));
  if (kind === 'keyed' || kind === 'groups') {
    const plain = { ...(all[0] as QueueSystem), system: 'plain jobs' };
    contenders.push(await openQueueLoad(plain, `jobs:${outstanding}`));
  }
  await compareInSlices(harness, load, contenders);
  for (const contender of contenders) await contender.close();
}
