/**
 * `npm run bench:bullmq`: compares an application that embeds one node with one that uses BullMQ on
 * a Redis that syncs every write. Each runs in its own process, and its CPU time includes that of
 * its server. See slices.ts for the method, and worker-loads.ts for the loads.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { matching } from '../config/values.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import type { HostBackend, HostFeatures, HostSlice } from './bullmq-host.ts';
import { ExternalCluster } from './external-cluster.ts';
import { findNodeLibrary } from './other-build.ts';
import { compareInSlices, SLICE_DEFAULTS, SLICE_OPTIONS, type Slice } from './slices.ts';
import { runStandalone } from './standalone.ts';

const HOST = fileURLToPath(new URL('./bullmq-host.js', import.meta.url));
const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url));
const LOADS = 'jobs:1,drain:1,prefetch:1,drain:10,drain:100';
const LOAD_PATTERN = '(?:jobs|drain|prefetch):[1-9]\\d{0,2}';

type Application = HostFeatures & {
  readonly system: string;
  runSlice(load: string, seconds: number): Promise<Slice>;
};

await runStandalone(
  {
    measures: 'the queues of an embedded node, and those of BullMQ if Redis is installed',
    options: {
      loads: [
        'LIST',
        `each is jobs:N, drain:N or prefetch:N, with concurrency N (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      ...SLICE_OPTIONS,
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS, other }) => {
    const applications: Application[] = [];
    for (const [i, checkout] of [THIS_BUILD, ...(other?.split(',') ?? [])].entries()) {
      const system = i === 0 ? 'raftmq' : basename(resolve(checkout));
      const [library, data] = [findNodeLibrary(checkout), join(harness.directory, `node-${i}`)];
      applications.push(await startApplication(harness, system, { library, data }));
    }
    const redis = findRedis();
    if (redis) {
      applications.push(
        await startApplication(harness, 'bullmq', await startRedis(harness, redis)),
      );
    }
    for (const load of loads.split(',')) {
      const contenders = applications
        .filter(({ rejectsPrefetch }) => !(rejectsPrefetch && load.startsWith('prefetch')))
        .map(({ system, runSlice }) => ({
          system,
          runSlice: (seconds: number) => runSlice(load, seconds),
        }));
      await compareInSlices(harness, load, contenders);
    }
    return true;
  },
);

function findRedis(): string | undefined {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return folders.map((folder) => join(folder, 'redis-server')).find(existsSync);
}

/** Starts Redis on a free loopback port. Like a node, it syncs each write before it replies. */
async function startRedis(harness: Harness, program: string): Promise<HostBackend> {
  const [host, [port = 0]] = ['127.0.0.1', await freePorts(1)];
  const directory = join(harness.directory, 'redis');
  mkdirSync(directory);
  const argv = [
    ...[program, '--bind', host, '--port', String(port), '--dir', directory],
    ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
  ];
  const logPath = join(directory, 'redis.log');
  const isLeader = async (): Promise<boolean> =>
    readFileSync(logPath, 'utf8').includes('Ready to accept connections');
  const member = { id: 1, client: `${host}:${port}`, argv, logPath };
  const server = harness.use(new ExternalCluster({ name: 'redis', isLeader }, [member]));
  await server.leaderEndpoint();
  return { redis: { host, port }, pid: server.pid(1) };
}

async function startApplication(
  harness: Harness,
  system: string,
  backend: HostBackend,
): Promise<Application> {
  const host = fork(HOST, [JSON.stringify(backend)]);
  const exited = once(host, 'exit');
  harness.use({
    async close() {
      host.kill('SIGKILL');
      await exited;
    },
  });
  const receive = async <Message>(): Promise<Message> => {
    const [message] = await Promise.race([once(host, 'message'), exited.then(() => [])]);
    if (message !== undefined) return message;
    throw new BenchError(`the application that uses ${system} exited; see its output above`);
  };
  return {
    system,
    ...(await receive<HostFeatures>()),
    runSlice(load, seconds) {
      // If the process has exited, `receive` reports that.
      host.send({ load, seconds } satisfies HostSlice, () => {});
      return receive<Slice>();
    },
  };
}
