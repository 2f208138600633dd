/**
 * `npm run benchmark -- embedded`: measures the start time, queue throughput and memory of applications
 * that call `startNode`. With `--other DIR`, two builds take turns, so that background load affects
 * them equally. Memory needs Linux.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median } from '../lib/cli/bench/stats.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import { compare, listProcesses, receive, stopHost } from './applications.ts';
import type { HostLoad } from './embedded-host.ts';
import { readMemoryUsage } from './memory-usage.ts';
import { listCheckouts } from './other-build.ts';
import { runStandalone } from './standalone.ts';

const HOST = fileURLToPath(new URL('./embedded-host.js', import.meta.url));
/** Each application keeps this many jobs outstanding. */
const LOADS = ['jobs:1', 'jobs:16', 'jobs:256'];

await runStandalone(
  {
    measures: 'applications with an embedded node',
    options: {
      other: [
        'DIR',
        'compare with the built raftmq checkout in DIR, and with a copy of this build as a control',
      ],
      rounds: ['N', 'number of samples of each build and figure (default: 7)', BENCH.rounds[2]],
      nodes: BENCH.nodes,
      seconds: BENCH.seconds,
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: 7, seconds: 2 },
    clientMode: () => 'library',
  },
  async (harness, { other }) => {
    const builds = listCheckouts(harness, other);
    const { nodes, seconds } = harness.options;
    await compare(harness, 'start_ms', builds, async (build, name) => {
      const startedAt = performance.now();
      const hosts = await startHosts(harness, build, name, 1);
      const elapsedMs = performance.now() - startedAt;
      await Promise.all(hosts.map(stopHost));
      return elapsedMs;
    });
    const clusters: (readonly ChildProcess[])[] = [];
    for (const [i, build] of builds.entries()) {
      clusters.push(await startHosts(harness, build, `cluster-${i}`, nodes));
    }
    await compareMemory(harness, 'idle', clusters);
    for (const load of LOADS) {
      await compare(harness, `${load}_per_s`, clusters, async (hosts, name) => {
        for (const host of hosts) host.send({ name, load, seconds } satisfies HostLoad);
        return (await Promise.all(hosts.map(receive))).reduce((a, b) => a + b);
      });
    }
    await compareMemory(harness, 'loaded', clusters);
    return true;
  },
);

/** Resident memory counts the pages of Node.js itself once per process, although they are shared. */
async function compareMemory(
  harness: Harness,
  state: string,
  clusters: readonly (readonly ChildProcess[])[],
): Promise<void> {
  for (const kind of ['resident', 'anonymous'] as const) {
    const measureHost = ({ pid }: ChildProcess): number =>
      listProcesses(pid).reduce((sum, it) => sum + readMemoryUsage(it)[kind], 0) / 2 ** 20;
    await compare(harness, `${state}_${kind}_mib`, clusters, (it) => median(it.map(measureHost)));
  }
}

/** Starts the applications of one new cluster, and waits until their nodes are ready. */
async function startHosts(
  harness: Harness,
  build: string,
  name: string,
  count: number,
): Promise<readonly ChildProcess[]> {
  const library = pathToFileURL(resolve(build, 'dist/streams/index.js')).href;
  const [port = 0] = await freePorts(3 * count);
  const ids = Array.from({ length: count }, (_, i) => i + 1);
  const members = Object.fromEntries(ids.map((id, i) => [id, `127.0.0.1:${port + 3 * i}`]));
  const data = join(harness.directory, name);
  const hosts = ids.map((id) => {
    const options = { id, data, members, settings: { 'log.level': 'error' } };
    const host = fork(HOST, [library, JSON.stringify(options)]);
    harness.use({ close: () => stopHost(host) });
    return host;
  });
  await Promise.all(hosts.map(receive));
  return hosts;
}
