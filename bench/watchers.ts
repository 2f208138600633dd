/**
 * `npm run benchmark -- watchers`: measures the CPU time that idle watching clients cost, and how long a
 * watch takes to leave a node that was killed or frozen. With `--other DIR`, each build uses its own
 * client library. It needs Linux.
 */
import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { integer } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import type * as Library from '../lib/client/client.ts';
import { compare, receive, stopHost } from './applications.ts';
import { findLibrary, listCheckouts, spawnFrom } from './other-build.ts';
import { runStandalone } from './standalone.ts';
import { waitForNode } from './wait-for-node.ts';

const PROGRAM = fileURLToPath(new URL('./watchers-program.js', import.meta.url));
/** The time for the clients to connect to every node, and for V8 to finish compiling. */
const SETTLE_MS = 10_000;
/** The number of clients in one failover. */
const FAILOVER_CLIENTS = 12;

type Side = { readonly build: string; readonly cluster: RaftmqCluster };

await runStandalone(
  {
    measures: 'the cost of idle watches, and their failover time',
    options: {
      other: [
        'DIR',
        'compare with the built raftmq checkout in DIR, and with a copy of this build as a control',
      ],
      clients: ['N', 'number of idle watching clients (default: 100)', integer(1, 10_000)],
      rounds: ['N', 'number of samples of each build and figure (default: 7)', BENCH.rounds[2]],
      seconds: ['S', 'length of each idle sample in seconds (default: 5)', BENCH.seconds[2]],
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: 7, seconds: 5 },
    clientMode: () => 'library',
  },
  async (harness, { other, clients = 100 }) => {
    const builds = listCheckouts(harness, other);
    const singles = await startSides(harness, builds, 1);
    await compareIdle(harness, singles, clients, 'one_node');
    for (const { cluster } of singles) await cluster.close();
    const sides = await startSides(harness, builds, 3);
    await compareIdle(harness, sides, clients, 'three_nodes');
    await compare(harness, 'leave_killed_node_ms', sides, (it) => measureFailover(it, 'kill'));
    await compare(harness, 'leave_frozen_node_ms', sides, (it) => measureFailover(it, 'freeze'));
    return true;
  },
);

async function startSides(
  harness: Harness,
  builds: readonly string[],
  nodes: number,
): Promise<readonly Side[]> {
  const sides: Side[] = [];
  for (const [i, build] of builds.entries()) {
    const cluster = await harness.startCluster(`${nodes}-${i}`, { nodes, spawn: spawnFrom(build) });
    await cluster.waitUntilWritable();
    sides.push({ build, cluster });
  }
  return sides;
}

/** Samples the nodes and the application of each build. All of them run at the same time. */
async function compareIdle(
  harness: Harness,
  sides: readonly Side[],
  clients: number,
  name: string,
): Promise<void> {
  const { rounds, seconds } = harness.options;
  const hosts = sides.map(({ build, cluster }) => {
    const endpoints = cluster.addresses.map(({ client }) => client).join();
    const host = fork(PROGRAM, [findLibrary(build), endpoints, `${clients}`]);
    harness.use({ close: () => stopHost(host) });
    return host;
  });
  await Promise.all(hosts.map(receive));
  await sleep(SETTLE_MS);
  const read = () =>
    sides.map(({ cluster }, i) => ({
      [name]: sumCpuMicros(cluster.addresses.map(({ id }) => cluster.pid(id))),
      [`${name}_clients`]: sumCpuMicros([hosts[i]?.pid]),
    }));
  const readings = [read()];
  for (let round = 0; round < rounds; round += 1) {
    await sleep(1000 * seconds);
    readings.push(read());
  }
  await Promise.all(hosts.map(stopHost));
  for (const figure of [name, `${name}_clients`]) {
    const samples = sides.map((_, i) => {
      const totals = readings.map((reading) => reading[i]?.[figure] ?? Number.NaN);
      return totals.slice(1).map((total, round) => (total - (totals[round] as number)) / seconds);
    });
    await compare(harness, `${figure}_us_per_s`, samples, (it) => it.shift() as number);
  }
}

function sumCpuMicros(pids: readonly (number | undefined)[]): number {
  return pids.reduce<number>((sum, pid) => sum + readCpuMicros(pid), 0);
}

/**
 * Stops a follower while all watches are idle, and then writes a key. Returns the time until the
 * last watch has delivered the change.
 */
async function measureFailover(
  { build, cluster }: Side,
  fault: 'kill' | 'freeze',
): Promise<number> {
  const { connect }: typeof Library = await import(findLibrary(build));
  const leader = await cluster.leaderId();
  const victim = (leader % cluster.addresses.length) + 1;
  const endpoints = cluster.addresses.map(({ client }) => client);
  // A client watches through its only seed. With a choice, all clients might avoid the victim.
  const clients = Array.from({ length: FAILOVER_CLIENTS }, (_, i) =>
    connect({ endpoints: [endpoints[i % endpoints.length] as string] }),
  );
  const writer = connect({ endpoints: [await cluster.leaderEndpoint()] });
  try {
    const watches = clients.map((client) => client.watch({ key: 'failover' }));
    await Promise.all([writer.get('failover'), ...watches.map(({ ready }) => ready)]);
    // The random part keeps the fault from having a fixed place between two events or polls.
    await sleep(2500 + 1000 * Math.random());
    const startedAt = performance.now();
    process.kill(cluster.pid(victim) as number, 'SIGSTOP');
    if (fault === 'kill') await cluster.stopNode(victim, 'kill');
    await Promise.all([writer.put('failover', 1), ...watches.map((watch) => watch.next())]);
    return performance.now() - startedAt;
  } finally {
    await cluster.stopNode(victim, 'kill');
    await Promise.all([writer, ...clients].map((client) => client.close()));
    cluster.startNode(victim);
    await waitForNode(cluster, victim);
  }
}
