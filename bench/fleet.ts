/**
 * `npm run bench:fleet`: compares raftmq, etcd and ZooKeeper under the loads of a fleet of clients,
 * which has many connections with one request each. See slices.ts for the method.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { measureFailover } from './fleet-failover.ts';
import { type FleetCluster, openFleetLoad } from './fleet-load.ts';
import { startOtherBuilds } from './other-build.ts';
import { compareInSlices, runRounds, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';
import { isZooKeeperInstalled, startZooKeeper } from './zookeeper-cluster.ts';

/** `large` comes last, because a member restarts more slowly after it has stored its values. */
const LOADS = 'put:1x256,put:256,put:16,put:1,txn:256,get:256,failover,large:16';
const SYSTEMS = 'raftmq,etcd,zookeeper';
const LOAD_PATTERN = '(?:(?:put|get|txn|large):[1-9]\\d{0,3}(?:x[1-9]\\d{0,3})?|failover)';
const SYSTEM_PATTERN = '(?:raftmq|etcd|zookeeper)';
const RAFTMQ_TARGET = { targetModule: new URL('./zmtp-target.js', import.meta.url).href };
/** ZooKeeper reaches its full speed only after about twenty seconds of load. */
const WARM_UP_SLICES = 15;
/** A failover takes several seconds, because the killed member has to return. */
const FAILOVER_ROUNDS_MAX = 3;
const FAILOVER_TABLE = createTable('system', 'gap_ms', 'ratio');

const listOf = (pattern: string): RegExp => new RegExp(`^${pattern}(?:,${pattern})*$`);

await runStandalone(
  {
    measures: 'raftmq, etcd and ZooKeeper with many connections, and their failover time',
    options: {
      loads: [
        'LIST',
        `each is OP:CONNECTIONS, OP:CONNECTIONSxOUTSTANDING or failover, and OP is put, get, txn, or large for puts of 100 kB (default: ${LOADS})`,
        matching('a list of loads, such as put:16,txn:1x256,failover', listOf(LOAD_PATTERN)),
      ],
      systems: [
        'LIST',
        `the systems to measure (default: ${SYSTEMS})`,
        matching(`a list such as ${SYSTEMS}`, listOf(SYSTEM_PATTERN)),
      ],
      ...SLICE_OPTIONS,
    },
    defaults: { ...SLICE_DEFAULTS, keys: [10_000] },
  },
  async (harness, { loads = LOADS, systems = SYSTEMS, other }) => {
    const clusters: FleetCluster[] = [];
    for (const system of new Set(systems.split(','))) clusters.push(await start(harness, system));
    for (const cluster of await startOtherBuilds(harness, other)) {
      clusters.push(Object.assign(cluster, RAFTMQ_TARGET));
    }
    for (const cluster of clusters) {
      await harness.preload(cluster, {});
      const warmUp = await openFleetLoad(harness, cluster, 'put:64');
      await warmUp.runSlice(WARM_UP_SLICES * harness.options.seconds);
      warmUp.close();
    }
    for (const load of loads.split(',')) {
      if (load === 'failover') await compareFailover(harness, clusters);
      else await compareLoad(harness, clusters, load);
    }
    return true;
  },
);

async function start(harness: Harness, system: string): Promise<FleetCluster> {
  const { nodes } = harness.options;
  const directory = join(harness.directory, system);
  if (system === 'raftmq') return Object.assign(await harness.startCluster(system), RAFTMQ_TARGET);
  if (system === 'etcd' && detectEtcdVersion() !== null) {
    return harness.use(await startEtcd(nodes, directory));
  }
  if (system === 'zookeeper' && isZooKeeperInstalled()) {
    return harness.use(await startZooKeeper(nodes, directory));
  }
  return throwConfigError(
    `${system} is not installed; install it (Debian: apt-get install etcd-server ` +
      'libzookeeper-java default-jre-headless), or leave it out of --systems',
  );
}

async function compareLoad(
  harness: Harness,
  all: readonly FleetCluster[],
  load: string,
): Promise<void> {
  const clusters = all.filter(({ system }) => system !== 'zookeeper' || /^(put|txn)/.test(load));
  const contenders = await Promise.all(clusters.map((it) => openFleetLoad(harness, it, load)));
  await compareInSlices(harness, load, contenders);
  for (const contender of contenders) contender.close();
}

/** Prints the median gaps. `ratio` is each system's gap divided by that of the first. */
async function compareFailover(harness: Harness, clusters: readonly FleetCluster[]): Promise<void> {
  harness.printInfo(`\nfailover\n${FAILOVER_TABLE.header}`);
  const rounds = Math.min(FAILOVER_ROUNDS_MAX, harness.options.rounds);
  const samples = await runRounds(clusters, rounds, (cluster) =>
    measureFailover(cluster, cluster.targetModule, harness.options.size),
  );
  const gaps = samples.map((ofSystem) => round3(median(ofSystem)));
  for (const [i, { system }] of clusters.entries()) {
    const [first = 0, gap_ms = 0] = [gaps[0], gaps[i]];
    const row = { system, gap_ms, ratio: round3(gap_ms / first) };
    harness.printResult({ load: 'failover', ...row, samples: samples[i] }, FAILOVER_TABLE.row(row));
  }
}
