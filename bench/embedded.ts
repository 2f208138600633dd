/**
 * `npm run bench:embedded`: measures the start time, queue throughput and memory of applications
 * that call `startNode`. With `--other DIR`, two builds take turns, so that background load affects
 * them equally. Memory needs Linux.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readMemoryUsage } from '../lib/cli/bench/host-info.ts';
import { median } from '../lib/cli/bench/stats.ts';
import { BENCH } from '../lib/cli/options.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import type { HostLoad } from './embedded-host.ts';
import { runStandalone } from './standalone.ts';

const HOST = fileURLToPath(new URL('./embedded-host.js', import.meta.url));
const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url));
/** Each application keeps this many jobs outstanding. */
const LOADS = ['jobs:1', 'jobs:16', 'jobs:256'];

await runStandalone(
  {
    measures: 'applications with an embedded node',
    options: {
      other: ['DIR', 'compare with the built raftmq checkout in DIR'],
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
    const builds = other === undefined ? [THIS_BUILD] : [THIS_BUILD, other];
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

/** Prints the median of each side. The sides swap their order in each round. */
async function compare<Side>(
  harness: Harness,
  figure: string,
  sides: readonly Side[],
  measure: (side: Side, name: string) => Promise<number> | number,
): Promise<void> {
  const entries = sides.map((side, i) => ({ side, i, samples: [] as number[] }));
  for (let round = 0; round < harness.options.rounds; round += 1) {
    for (const { side, i, samples } of round % 2 === 0 ? entries : entries.toReversed()) {
      samples.push(await measure(side, `${figure}-${round}-${i}`));
    }
  }
  const [own, other] = entries.map(({ samples }) => Math.round(median(samples)));
  const comparison = other === undefined ? '' : `, other build ${other}`;
  harness.printResult({ figure, own, other }, `${figure.padEnd(24)} ${own}${comparison}`);
}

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

function listProcesses(pid = 0): readonly number[] {
  const path = `/proc/${pid}/task/${pid}/children`;
  const children = existsSync(path) ? readFileSync(path, 'utf8').split(' ') : [];
  return [pid, ...children.filter(Boolean).map(Number)];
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

function receive(host: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    const onExit = (): void => reject(new BenchError('an application has exited'));
    host.once('exit', onExit).once('message', (figure: number) => {
      host.off('exit', onExit);
      resolve(figure);
    });
  });
}

async function stopHost(host: ChildProcess): Promise<void> {
  if (host.kill('SIGKILL')) await once(host, 'exit');
}
