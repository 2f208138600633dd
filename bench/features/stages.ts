/** The ways to use raftmq, each with the servers that it needs and the peers that it is compared with. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { detectEtcdVersion, startEtcd } from '../etcd-cluster.ts';
import { startGateway } from '../gateway-process.ts';
import { findCommand, findLibrary, findNodeLibrary, spawnFrom } from '../other-build.ts';
import { findRabbitMq, startBrokers } from '../rabbitmq-cluster.ts';
import { SYNC_EVERY_WRITE, startRedis } from '../redis-server.ts';
import type { Backend } from './backends.ts';
import type { HostOptions } from './host.ts';
import type { FeatureName } from './loads.ts';

export type System = Omit<HostOptions, 'seed'>;

export type Peer = {
  readonly name: string;
  /** The only features that it offers. It is not started unless one of them is selected. */
  readonly features?: readonly FeatureName[];
  /** Returns null if the peer is not installed. */
  start(harness: Harness): Promise<System | null>;
};

export type Stage = {
  readonly title: string;
  /** The peer of a feature is the first of these that offers it. */
  readonly peers: readonly Peer[];
  /** Starts raftmq from a checkout, with its data in the subdirectory `name`. */
  start(harness: Harness, checkout: string, name: string): Promise<System>;
};

const GRANTS = ['write:', 'manage:*', 'send:*', 'subscribe:*'];

export const STAGES = {
  embedded: {
    title: 'Library, one embedded node',
    peers: [redisPeer('Redis', (redis) => ({ kind: 'ioredis', redis }))],
    async start({ directory }, checkout, name) {
      const [library, data] = [findNodeLibrary(checkout), join(directory, name)];
      return { backend: { kind: 'embedded', library, data }, pids: [] };
    },
  },
  cluster: {
    title: 'Library, three nodes',
    peers: [
      { name: 'RabbitMQ', features: ['publish', 'job'], start: startRabbitMq },
      etcdPeer('etcd', 3, (url) => ({ kind: 'etcd-grpc', url })),
    ],
    async start(harness, checkout, name) {
      const { endpoints, pids } = await startNodes(harness, checkout, name, 3);
      return { backend: { kind: 'client', library: findLibrary(checkout), endpoints }, pids };
    },
  },
  gateway: {
    title: 'HTTP gateway, three nodes',
    peers: [etcdPeer('etcd', 3, (url) => ({ kind: 'etcd-json', url }))],
    async start(harness, checkout, name) {
      const { cluster, pids } = await startNodes(harness, checkout, name, 3);
      const { url, secret, pid } = await startGateway(harness, cluster, checkout, GRANTS);
      return { backend: { kind: 'gateway', url, secret }, pids: [...pids, pid] };
    },
  },
  pipe: {
    title: 'Lines to a command, one node',
    peers: [redisPeer('redis-cli', (redis) => ({ kind: 'redis-pipe', redis }))],
    async start(harness, checkout, name) {
      const { endpoints, pids } = await startNodes(harness, checkout, name, 1);
      const [main, endpoint] = [findCommand(checkout), endpoints.join()];
      return { backend: { kind: 'pipe', main, endpoint }, pids };
    },
  },
  command: {
    title: 'A process for each operation, one node',
    peers: [
      etcdPeer('etcdctl', 1, (url) => ({ kind: 'etcdctl', url, isPerProcess: true })),
      redisPeer('redis-cli', (redis) => ({ kind: 'redis-cli', redis, isPerProcess: true })),
    ],
    async start(harness, checkout, name) {
      const { endpoints, pids } = await startNodes(harness, checkout, name, 1);
      const [main, endpoint] = [findCommand(checkout), endpoints.join()];
      return { backend: { kind: 'command', main, endpoint, isPerProcess: true }, pids };
    },
  },
} as const satisfies Record<string, Stage>;

export type StageName = keyof typeof STAGES;

async function startNodes(harness: Harness, checkout: string, name: string, nodes: number) {
  const cluster = await harness.startCluster(name, { nodes, spawn: spawnFrom(checkout) });
  await cluster.waitUntilWritable();
  const endpoints = cluster.addresses.map(({ client }) => client);
  return { cluster, endpoints, pids: cluster.addresses.map(({ id }) => cluster.pid(id)) };
}

/** A peer that is a command has the name of its program. */
function isMissing(name: string): boolean {
  return /(?:ctl|cli)$/.test(name) && spawnSync(name, ['--help']).error !== undefined;
}

function redisPeer(
  name: string,
  toBackend: (redis: Extract<Backend, { redis: unknown }>['redis']) => Backend,
): Peer {
  const start: Peer['start'] = async (harness) => {
    const server = isMissing(name) ? null : await startRedis(harness, SYNC_EVERY_WRITE);
    return server && { backend: toBackend(server.redis), pids: [server.pid] };
  };
  return { name, start };
}

function etcdPeer(name: string, members: number, toBackend: (url: string) => Backend): Peer {
  const start: Peer['start'] = async (harness) => {
    if (isMissing(name) || detectEtcdVersion() === null) return null;
    const etcd = harness.use(await startEtcd(members, join(harness.directory, 'etcd')));
    const backend = toBackend(await etcd.leaderEndpoint());
    return { backend, pids: etcd.addresses.map(({ id }) => etcd.pid(id)) };
  };
  return { name, start };
}

async function startRabbitMq(harness: Harness): Promise<System | null> {
  const program = findRabbitMq();
  if (program === undefined) return null;
  const { url, pids } = await startBrokers(harness, program);
  return { backend: { kind: 'amqplib', url }, pids };
}
