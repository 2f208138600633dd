/** Starts the servers of a system. Each process has a session of its own, so the scheduler treats all alike. */
import { join } from 'node:path';
import { toArgv } from '../../lib/cli/settings.ts';
import { freeAddress } from '../../lib/util/free-ports.ts';
import { startEtcd } from '../etcd-cluster.ts';
import { ExternalCluster } from '../external-cluster.ts';
import { findCommand, findLibrary, findNodeLibrary } from '../other-build.ts';
import { SYNC_EVERY_WRITE, spawnRedis } from '../redis-server.ts';
import type { Backend, Settings } from './driver.ts';
import { isLeader, scrape } from './node-metrics.ts';
import { times } from './values.ts';

/** Heartbeats are rare, so that a busy host neither adds idle time to each operation nor causes elections. */
const RAFTMQ_TIMING = { 'raft.heartbeat': '400', 'raft.election': '[2400,4800]' };
const ETCD_FLAGS = { 'heartbeat-interval': 400, 'election-timeout': 2400, 'log-level': 'error' };

export type Servers = {
  /** Null for an embedded node, which the application starts. */
  readonly cluster: ExternalCluster | null;
  /** The HTTP addresses of raftmq nodes that run by themselves. */
  readonly metricsUrls?: readonly string[];
  /** Waits until the application can connect. */
  findBackend(): Promise<Backend>;
};

/** A system that has not started yet. */
export type Plan = { readonly system: string; start(directory: string): Promise<Servers> };

type Start = Plan['start'];

export function planEmbeddedNode(checkout: string, settings: Settings = {}): Start {
  const library = findNodeLibrary(checkout);
  return async (directory) => ({
    cluster: null,
    findBackend: async () => ({
      kind: 'embedded',
      library,
      data: join(directory, 'data'),
      settings,
    }),
  });
}

export function planNodes(checkout: string, count: number): Start {
  const command = findCommand(checkout);
  return async (directory) => {
    const nodes = await Promise.all(times(count, (i) => freeAddress(i + 1)));
    const data = join(directory, 'data');
    const settings = { cluster: 'everyday', nodes: JSON.stringify(nodes), data };
    const flags = toArgv({ configFile: null, settings }, RAFTMQ_TIMING);
    const members = nodes.map(({ id, http }) => ({
      id,
      client: http,
      argv: [process.execPath, command, 'node', '--id', String(id), ...flags],
      logPath: join(directory, `node-${id}.log`),
    }));
    const leads = (url: string): Promise<boolean> => scrape(url).then(isLeader, () => false);
    const cluster = new ExternalCluster({ name: 'raftmq', isLeader: leads }, members);
    const endpoints = nodes.map(({ client }) => client);
    return {
      cluster,
      metricsUrls: nodes.map(({ http }) => http),
      findBackend: async () => ({ kind: 'cluster', library: findLibrary(checkout), endpoints }),
    };
  };
}

export function planRedis(program: string): Start {
  return async (directory) => {
    const { cluster, address } = await spawnRedis(program, directory, SYNC_EVERY_WRITE);
    return {
      cluster,
      findBackend: () => cluster.leaderEndpoint().then(() => ({ kind: 'redis', ...address })),
    };
  };
}

export function planEtcd(count: number): Start {
  return async (directory) => {
    const cluster = await startEtcd(count, join(directory, 'etcd'), ETCD_FLAGS);
    return {
      cluster,
      findBackend: async () => ({ kind: 'etcd', endpoint: await cluster.leaderEndpoint() }),
    };
  };
}
