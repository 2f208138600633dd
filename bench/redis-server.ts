import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import { ExternalCluster } from './external-cluster.ts';

export const SYNC_EVERY_WRITE = ['--appendonly', 'yes', '--appendfsync', 'always'];

export type RedisServer = {
  readonly redis: { readonly host: string; readonly port: number };
  readonly pid: number | undefined;
};

/** Returns the path of `redis-server`, if it is on the `PATH`. */
export function findRedis(): string | undefined {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return folders.map((folder) => join(folder, 'redis-server')).find(existsSync);
}

/** Starts Redis on a free loopback port. Returns null if `redis-server` is not on the `PATH`. */
export async function startRedis(
  harness: Pick<Harness, 'directory' | 'use'>,
  options: readonly string[] = [],
): Promise<RedisServer | null> {
  const program = findRedis();
  if (program === undefined) return null;
  const { cluster, address } = await spawnRedis(program, harness.directory, options);
  await harness.use(cluster).leaderEndpoint();
  return { redis: address, pid: cluster.pid(1) };
}

/** Starts Redis in a new subdirectory of `parent`, without waiting until it is ready. */
export async function spawnRedis(
  program: string,
  parent: string,
  options: readonly string[],
): Promise<{ readonly cluster: ExternalCluster; readonly address: RedisServer['redis'] }> {
  const [host, [port = 0]] = ['127.0.0.1', await freePorts(1)];
  const directory = join(parent, 'redis');
  mkdirSync(directory);
  const argv = [program, '--bind', host, '--port', String(port), '--dir', directory];
  argv.push('--save', '', ...options);
  const logPath = join(directory, 'redis.log');
  const isLeader = async (): Promise<boolean> =>
    readFileSync(logPath, 'utf8').includes('Ready to accept connections');
  const member = { id: 1, client: `${host}:${port}`, argv, logPath };
  const cluster = new ExternalCluster({ name: 'redis', isLeader }, [member]);
  return { cluster, address: { host, port } };
}
