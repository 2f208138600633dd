/**
 * `npm run benchmark -- secret`: measures what a secret costs raftmq, beside what TLS costs etcd. See
 * slices.ts for the method.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { openProtocolTarget } from '../lib/cli/bench/protocol-target.ts';
import { randomOperations } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { detectEtcdVersion, ETCD_TLS, startEtcd } from './etcd-cluster.ts';
import { openTarget as openEtcdTarget } from './etcd-target.ts';
import type { ExternalCluster } from './external-cluster.ts';
import { openLoad } from './fleet-load.ts';
import { formatMarkdownTable } from './markdown.ts';
import { openQueueLoad, openRaftmqQueue } from './queue-loads.ts';
import { type Contender, PEER_OPTIONS, runRounds, type Slice, summarize } from './slices.ts';
import { runStandalone } from './standalone.ts';

type Cluster = RaftmqCluster | ExternalCluster;
type Load = Contender & { close(): unknown };

/** Large puts come last, because they leave the servers with work in the background. */
const LOADS =
  'put:256,put:1,get:256,get:1,jobs:256,jobs:1,large-get:256,large-get:1,large-put:1,large-put:256';
const LOAD_PATTERN = '(?:(?:large-)?(?:put|get)|jobs):[1-9]\\d{0,3}';
const DEFAULTS = { rounds: 7, seconds: 0.5 } as const;
const SMALL = { keys: 10_000, size: 100 } as const;
const LARGE = { keys: 200, size: 100_000 } as const;
const WARM_UP_SLICES = 4;
/** Many large puts are answered in a few large batches, so their slices must be longer. */
const LARGE_BATCH_SLICES = 3;

/** The systems by name, and the pairs whose ratio is reported. */
const SYSTEMS = ['open', 'secret', 'etcd', 'etcd TLS'] as const;
const RATIOS = [
  ['secret', 'open'],
  ['etcd TLS', 'etcd'],
  ['secret', 'etcd TLS'],
] as const;

await runStandalone(
  {
    measures: 'raftmq with and without a secret, and etcd with and without TLS',
    options: {
      loads: [
        'LIST',
        `each is OP:OUTSTANDING, and OP is put, get, jobs, or large-put or large-get for 100 kB (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      rounds: ['N', `slices per system and load (default: ${DEFAULTS.rounds})`, BENCH.rounds[2]],
      seconds: ['S', `length of a slice (default: ${DEFAULTS.seconds})`, BENCH.seconds[2]],
      ...PEER_OPTIONS,
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: DEFAULTS,
  },
  async (harness, { loads = LOADS, 'no-peers': noPeers }) => {
    if (harness.options.secret === 'none')
      throwConfigError('--open: this benchmark always measures both an open and a closed cluster');
    if (!noPeers && detectEtcdVersion() === null)
      throwConfigError('etcd is not installed; install etcd-server, or pass --no-peers');
    const clusters = await startClusters(harness, !noPeers);
    const heading = ['Load', ...SYSTEMS, ...RATIOS.map((pair) => pair.join(' / '))];
    harness.printInfo(`\n${formatMarkdownTable(heading, [])}`);
    let preloaded: typeof SMALL | typeof LARGE | null = null;
    for (const load of loads.split(',')) {
      const values = load.startsWith('large-') ? LARGE : SMALL;
      for (const cluster of values === preloaded ? [] : clusters) {
        await harness.preload(cluster, { workload: values });
      }
      preloaded = values;
      printRow(harness, load, await measure(harness, clusters, load));
    }
    return true;
  },
);

/** Returns the clusters in the order of `SYSTEMS`. */
async function startClusters(harness: Harness, hasPeers: boolean): Promise<readonly Cluster[]> {
  const { nodes } = harness.options;
  const start = async (name: string, flags = {}): Promise<Cluster> =>
    harness.use(await startEtcd(nodes, join(harness.directory, name), flags));
  return [
    await harness.startCluster('open', { isOpen: true }),
    await harness.startCluster('secret'),
    ...(hasPeers ? [await start('etcd'), await start('etcd-tls', ETCD_TLS)] : []),
  ];
}

/** Returns the slices of each cluster that supports the load. */
async function measure(
  harness: Harness,
  all: readonly Cluster[],
  load: string,
): Promise<readonly (readonly Slice[])[]> {
  const clusters = all.filter((it) => it instanceof RaftmqCluster || !load.startsWith('jobs'));
  const loads = await Promise.all(clusters.map((cluster) => open(harness, cluster, load)));
  const { rounds, seconds } = harness.options;
  for (const each of loads) await each.runSlice(WARM_UP_SLICES * seconds);
  const length = /^large-put:\d{3}/.test(load) ? LARGE_BATCH_SLICES * seconds : seconds;
  const slices = await runRounds(loads, rounds, (each) => each.runSlice(length));
  for (const each of loads) await each.close();
  return slices;
}

/** The CPU time includes that of this process, because the client encrypts too. */
function open(harness: Harness, cluster: Cluster, load: string): Promise<Load> {
  const pids = [process.pid, ...cluster.addresses.map(({ id }) => cluster.pid(id))];
  const [kind = '', outstanding] = load.split(':');
  const isRaftmq = cluster instanceof RaftmqCluster;
  if (isRaftmq && kind === 'jobs') {
    const client = harness.use(cluster.connect());
    const openQueue = async (name: string) => openRaftmqQueue(client, name);
    return openQueueLoad({ system: cluster.system, pids, open: openQueue }, load);
  }
  const workload = {
    op: kind.endsWith('put') ? 'put' : 'get',
    ...(kind.startsWith('large-') ? LARGE : SMALL),
    secret: isRaftmq ? cluster.secret : undefined,
  } as const;
  return openLoad(cluster, {
    name: load,
    openTarget: isRaftmq ? openProtocolTarget : openEtcdTarget,
    workload,
    nextOperation: randomOperations(workload),
    outstanding: Number(outstanding),
    pids,
  });
}

/** Prints each rate with its CPU time per operation, and the ratios of the rates with their quartiles. */
function printRow(harness: Harness, load: string, slices: readonly (readonly Slice[])[]): void {
  const compare = (...names: readonly (typeof SYSTEMS)[number][]) => {
    const [first, second] = names.map((name) => slices[SYSTEMS.indexOf(name)]);
    return first && second ? summarize(first, second) : null;
  };
  const [systems, ratios] = [
    SYSTEMS.map((it) => compare(it, it)),
    RATIOS.map((it) => compare(...it)),
  ];
  const format = (count: number): string => count.toLocaleString('en');
  const cells = [
    ...systems.map((it) => it && `${format(it.ops_per_s)} (${format(it.server_us)})`),
    ...ratios.map(
      (it) => it && `${it.ratio.toFixed(2)} (${it.quartiles.map((q) => q.toFixed(2)).join('–')})`,
    ),
  ];
  const record = {
    load,
    systems: slices.map((samples, i) => {
      const { ops_per_s, server_us: cpu_us } = summarize(samples, samples);
      return { system: SYSTEMS[i], ops_per_s, cpu_us, samples };
    }),
    ratios: ratios.flatMap((it, i) => {
      if (it === null) return [];
      const { ratio, quartiles, cpu_ratio, cpu_quartiles } = it;
      return { of: RATIOS[i], ratio, quartiles, cpu_ratio, cpu_quartiles };
    }),
  };
  const row = `| ${[`\`${load}\``, ...cells].join(' | ')} |`;
  // With `--json`, the table goes to stderr, so that one run gives both forms.
  harness.printInfo(row);
  if (harness.options.json) harness.print(JSON.stringify(record));
}
