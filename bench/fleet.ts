/**
 * `npm run bench:fleet`: compares raftmq, etcd and ZooKeeper under the loads of a fleet of clients,
 * which has many connections with one request each. All clusters keep running and take turns, so
 * that background load on the host affects them equally.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, operationsPerSecond, round3 } from '../lib/cli/bench/stats.ts';
import { createTable, formatFailures } from '../lib/cli/bench/table.ts';
import type { BenchOperation } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/options.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import type { ExternalCluster } from './external-cluster.ts';
import { measureFailover } from './fleet-failover.ts';
import { spawnFrom } from './other-build.ts';
import { runStandalone } from './standalone.ts';
import { isZooKeeperInstalled, startZooKeeper } from './zookeeper-cluster.ts';

const LOADS = 'put:1x256,put:256,put:16,put:1,txn:256,get:256,failover';
const SYSTEMS = 'raftmq,etcd,zookeeper';
const LOAD_PATTERN = '(?:(?:put|get|txn):[1-9]\\d{0,3}(?:x[1-9]\\d{0,3})?|failover)';
const SYSTEM_PATTERN = '(?:raftmq|etcd|zookeeper)';
const RAFTMQ_TARGET = new URL('./zmtp-target.js', import.meta.url).href;
/** ZooKeeper reaches its full speed only after about twenty seconds of load. */
const WARM_UP_SAMPLES = 4;
const MAX_DRIVER_WARM_UP_MS = 2_000;
const TABLE = createTable('system', 'ops_per_s', 'p50_ms', 'p99_ms', 'server_us', 'ratio');
const FAILOVER_TABLE = createTable('system', 'gap_ms', 'ratio');

type Cluster = RaftmqCluster | ExternalCluster;
type Sample = Record<'ops_per_s' | 'p50_ms' | 'p99_ms' | 'server_us', number>;

const listOf = (pattern: string): RegExp => new RegExp(`^${pattern}(?:,${pattern})*$`);

await runStandalone(
  {
    measures: 'raftmq, etcd and ZooKeeper with many connections, and their failover time',
    options: {
      loads: [
        'LIST',
        `each is OP:CONNECTIONS, OP:CONNECTIONSxOUTSTANDING or failover (default: ${LOADS})`,
        matching('a list of loads, such as put:16,txn:1x256,failover', listOf(LOAD_PATTERN)),
      ],
      systems: [
        'LIST',
        `the systems to measure (default: ${SYSTEMS})`,
        matching(`a list such as ${SYSTEMS}`, listOf(SYSTEM_PATTERN)),
      ],
      other: ['DIR', 'also measure the built raftmq checkout in DIR, as the system "other"'],
      rounds: ['N', 'number of samples of each system and load (default: 3)', BENCH.rounds[2]],
      seconds: BENCH.seconds,
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: 3, keys: [10_000] },
  },
  async (harness, { loads = LOADS, systems = SYSTEMS, other }) => {
    const clusters: Cluster[] = [];
    for (const system of new Set(systems.split(','))) clusters.push(await start(harness, system));
    if (other !== undefined) {
      const cluster = await harness.startCluster('other', { spawn: spawnFrom(other) });
      clusters.push(Object.assign(cluster, { system: 'other' }));
    }
    for (const cluster of clusters) {
      await harness.preload(withTarget(cluster), {});
      for (let i = 0; i < WARM_UP_SAMPLES; i += 1) await takeSample(harness, cluster, 'put:64');
    }
    for (const load of loads.split(',')) {
      if (load === 'failover') await compareFailover(harness, clusters);
      else await compareLoad(harness, clusters, load);
    }
    return true;
  },
);

async function start(harness: Harness, system: string): Promise<Cluster> {
  const { nodes } = harness.options;
  const directory = join(harness.directory, system);
  if (system === 'raftmq') return await harness.startCluster(system);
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

function withTarget(cluster: Cluster) {
  const targetModule = 'targetModule' in cluster ? cluster.targetModule : RAFTMQ_TARGET;
  return { targetModule, crashed: cluster.crashed, leaderEndpoint: () => cluster.leaderEndpoint() };
}

/** Measures the clusters in turn, and returns the samples of each. */
async function interleave<T>(
  { options }: Harness,
  clusters: readonly Cluster[],
  measure: (cluster: Cluster) => Promise<T>,
): Promise<readonly T[][]> {
  const samples = clusters.map((): T[] => []);
  for (let round = 0; round < options.rounds; round += 1) {
    for (const [i, cluster] of clusters.entries()) samples[i]?.push(await measure(cluster));
  }
  return samples;
}

/** Prints the medians of each system. `ratio` is the first system's throughput divided by its own. */
async function compareLoad(harness: Harness, all: readonly Cluster[], load: string): Promise<void> {
  const clusters = all.filter(({ system }) => system !== 'zookeeper' || !load.startsWith('get'));
  harness.printInfo(`\n${load}\n${TABLE.header}`);
  // Each load runs code that the JIT compilers have not optimized yet.
  for (const cluster of clusters) await takeSample(harness, cluster, load);
  const samples = await interleave(harness, clusters, (cluster) =>
    takeSample(harness, cluster, load),
  );
  const medianOf = (i: number, column: keyof Sample): number =>
    round3(median((samples[i] ?? []).map((sample) => sample[column])));
  for (const [i, { system }] of clusters.entries()) {
    const row = {
      system,
      ops_per_s: medianOf(i, 'ops_per_s'),
      p50_ms: medianOf(i, 'p50_ms'),
      p99_ms: medianOf(i, 'p99_ms'),
      server_us: Math.round(medianOf(i, 'server_us')),
      ratio: round3(medianOf(0, 'ops_per_s') / medianOf(i, 'ops_per_s')),
    };
    harness.printResult({ load, ...row, samples: samples[i] }, TABLE.row(row));
  }
}

async function takeSample(harness: Harness, cluster: Cluster, load: string): Promise<Sample> {
  const [op, shape = ''] = load.split(':') as [BenchOperation['op'], string];
  const [connections = 1, outstanding = 1] = shape.split('x').map(Number);
  const measureMs = 1000 * harness.options.seconds;
  const report = await harness.runLoad(withTarget(cluster), {
    workload: { op, connections },
    concurrency: connections * outstanding,
    timing: { warmUpMs: Math.min(MAX_DRIVER_WARM_UP_MS, measureMs), measureMs },
    monitoredPids: cluster.addresses.map(({ id }) => cluster.pid(id)),
  });
  const { p50_ms, p99_ms, failures } = report.stats;
  const failed = formatFailures(failures);
  if (failed !== '') throw new BenchError(`${cluster.system}, ${load}: requests failed: ${failed}`);
  const server_us = round3(report.cpuMicros.reduce((a, b) => a + b, 0) / report.operations);
  return { ops_per_s: operationsPerSecond(report), p50_ms, p99_ms, server_us };
}

/** Prints the median gaps. `ratio` is each system's gap divided by that of the first. */
async function compareFailover(harness: Harness, clusters: readonly Cluster[]): Promise<void> {
  harness.printInfo(`\nfailover\n${FAILOVER_TABLE.header}`);
  const samples = await interleave(harness, clusters, (cluster) =>
    measureFailover(cluster, withTarget(cluster).targetModule, harness.options.size),
  );
  const gaps = samples.map((ofSystem) => round3(median(ofSystem)));
  for (const [i, { system }] of clusters.entries()) {
    const [first = 0, gap_ms = 0] = [gaps[0], gaps[i]];
    const row = { system, gap_ms, ratio: round3(gap_ms / first) };
    harness.printResult({ load: 'failover', ...row, samples: samples[i] }, FAILOVER_TABLE.row(row));
  }
}
