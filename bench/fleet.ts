/**
 * `npm run benchmark -- fleet`: compares raftmq, etcd and ZooKeeper under the loads of a fleet of clients,
 * which has many connections with one request each. See slices.ts for the method.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { measureFailover } from './fleet-failover.ts';
import { type FleetCluster, openFleetLoad } from './fleet-load.ts';
import { openLockLoad } from './fleet-locks.ts';
import { measureRollingRestart } from './fleet-restart.ts';
import { startOtherBuilds } from './other-build.ts';
import { compareInSlices, runRounds, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';
import { isZooKeeperInstalled, startZooKeeper } from './zookeeper-cluster.ts';

/** `large` comes last, because a member restarts more slowly after it has stored its values. */
const LOADS =
  'put:1x256,put:256,put:16,put:1,txn:256,get:256,lock:1,lock:16,lock:1x256,contend:2,contend:16,failover,freeze,restart,large:16';
const SYSTEMS = 'raftmq,etcd,zookeeper';
const LOAD_PATTERN =
  '(?:(?:put|get|txn|large|lock|contend):[1-9]\\d{0,3}(?:x[1-9]\\d{0,3})?|failover|freeze|restart)';
const SYSTEM_PATTERN = '(?:raftmq|etcd|zookeeper)';
const OPEN_TARGET = new URL('./zmtp-target.js', import.meta.url).href;
const CURVE_TARGET = new URL('./dealer-target.js', import.meta.url).href;
/** ZooKeeper reaches its full speed only after about twenty seconds of load. */
const WARM_UP_SLICES = 15;
/** Measuring a gap in writes takes several seconds, because the stopped member has to return. */
const GAP_ROUNDS_MAX = 3;
const GAP_TABLE = createTable('system', 'gap_ms', 'max_ms', 'ratio');

const listOf = (pattern: string): RegExp => new RegExp(`^${pattern}(?:,${pattern})*$`);

await runStandalone(
  {
    measures: 'raftmq, etcd and ZooKeeper with many connections, and their failover time',
    options: {
      loads: [
        'LIST',
        `each is OP:CONNECTIONS, OP:CONNECTIONSxOUTSTANDING, failover, freeze or restart, and OP is put, get, txn, large for puts of 100 kB, lock for a lock per caller, or contend for one shared lock (default: ${LOADS})`,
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
      clusters.push(addTarget(harness, cluster));
    }
    for (const cluster of clusters) {
      await harness.preload(cluster, {});
      const warmUp = await openFleetLoad(harness, cluster, 'put:64');
      await warmUp.runSlice(WARM_UP_SLICES * harness.options.seconds);
      warmUp.close();
    }
    for (const load of loads.split(',')) {
      if (load === 'failover' || load === 'freeze') await compareFailover(harness, clusters, load);
      else if (load === 'restart') await compareRestart(harness, clusters);
      else await compareLoad(harness, clusters, load);
    }
    return true;
  },
);

function addTarget({ options }: Harness, cluster: RaftmqCluster): FleetCluster {
  const isOpen = (options.secret ?? 'none') === 'none';
  return Object.assign(cluster, { targetModule: isOpen ? OPEN_TARGET : CURVE_TARGET });
}

async function start(harness: Harness, system: string): Promise<FleetCluster> {
  const { nodes } = harness.options;
  const directory = join(harness.directory, system);
  if (system === 'raftmq') return addTarget(harness, await harness.startCluster(system));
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
  const isLock = /^(lock|contend)/.test(load);
  const contenders = await Promise.all(
    clusters.map((it) => (isLock ? openLockLoad(it, load) : openFleetLoad(harness, it, load))),
  );
  await compareInSlices(harness, load, contenders);
  for (const contender of contenders) await contender.close();
}

function compareFailover(
  harness: Harness,
  clusters: readonly FleetCluster[],
  load: string,
): Promise<void> {
  const fault = load === 'freeze' ? 'freeze' : 'kill';
  return compareGaps(harness, clusters, load, (cluster) =>
    measureFailover(cluster, cluster.targetModule, harness.options.size, fault),
  );
}

/** The writers use the client library of this build, so other systems take no part. */
function compareRestart(harness: Harness, all: readonly FleetCluster[]): Promise<void> {
  const clusters = all.flatMap((cluster) => (cluster instanceof RaftmqCluster ? [cluster] : []));
  return compareGaps(harness, clusters, 'restart', measureRollingRestart);
}

/** Prints the median and the longest gap. `ratio` is each system's median divided by that of the first. */
async function compareGaps<Cluster extends FleetCluster>(
  harness: Harness,
  clusters: readonly Cluster[],
  load: string,
  measure: (cluster: Cluster) => Promise<number>,
): Promise<void> {
  harness.printInfo(`\n${load}\n${GAP_TABLE.header}`);
  const all = await runRounds(clusters, Math.min(GAP_ROUNDS_MAX, harness.options.rounds), measure);
  for (const [i, { system }] of clusters.entries()) {
    const samples = all[i] ?? [];
    const [gap_ms, max_ms] = [round3(median(samples)), round3(Math.max(...samples))];
    const row = { system, gap_ms, max_ms, ratio: round3(gap_ms / median(all[0] ?? [])) };
    harness.printResult({ load, ...row, samples }, GAP_TABLE.row(row));
  }
}
