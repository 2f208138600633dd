import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import type { CommandLine } from '../../test/e2e/conditions/network.ts';
import { findCommand } from '../other-build.ts';
import { type Hosts, NODES, type Program, SPARE } from './hosts.ts';
import type { Target } from './program.ts';

export type ClusterOptions = { readonly rttMs: number; readonly isEncrypted: boolean };

/** Three nodes that keep their data in the current directory. */
export type Cluster = {
  /** The applications on the hosts of two nodes. */
  readonly leader: Program;
  readonly follower: Program;
  readonly target: Target;
  command(...words: readonly string[]): CommandLine;
  backup(file: string): CommandLine;
  addNode?(): Promise<unknown>;
};

const LEADER_POLL = { intervalMs: 200, attempts: 300 };

/** The nodes, their clients and the commands inherit `RAFTMQ_SECRET`. */
export async function startRaftmq(hosts: Hosts, { rttMs }: ClusterOptions): Promise<Cluster> {
  const main = findCommand(hosts.checkout);
  const electionMs = 10 * Math.max(30, rttMs);
  const settings = {
    'raft.heartbeat': Math.max(50, rttMs),
    'raft.election': [electionMs, 2 * electionMs],
    // A node that joins must need the snapshot.
    'snapshot.keepEntries': 0,
    'db.historyRevs': 1000,
    'log.level': 'error',
  } as const;
  const embed = async (id: number, ids: readonly number[] = NODES): Promise<Program> => {
    const program = hosts.startProgram(id);
    const members = Object.fromEntries(ids.map((it) => [it, `${hosts.addresses[it]}:24000`]));
    await program('embed', {
      id,
      data: resolve(`raftmq-${id}`),
      members,
      autoJoin: true,
      settings,
    });
    return program;
  };
  const [leader, follower] = await Promise.all([embed(1), embed(2), embed(3)]);
  await leader('lead', 1);
  const endpoints = NODES.map((host) => `tcp://${hosts.addresses[host]}:24001`);
  const flags = ['--endpoints', endpoints.join()];
  const command: Cluster['command'] = (...words) => [process.execPath, main, ...words, ...flags];
  return {
    leader,
    follower,
    target: { endpoints },
    command,
    backup: (file) => command('backup', '--out', file),
    addNode: () => embed(SPARE, [...NODES, SPARE]),
  };
}

export async function startEtcd(
  hosts: Hosts,
  { rttMs, isEncrypted }: ClusterOptions,
): Promise<Cluster> {
  const peerOf = (host: number): string => `http://${hosts.addresses[host]}:2380`;
  const urlOf = (host: number): string =>
    `${isEncrypted ? 'https' : 'http'}://${hosts.addresses[host]}:2379`;
  for (const host of NODES) {
    const flags = Object.entries({
      name: host,
      'initial-cluster': NODES.map((it) => `${it}=${peerOf(it)}`),
      'listen-peer-urls': peerOf(host),
      'initial-advertise-peer-urls': peerOf(host),
      'listen-client-urls': urlOf(host),
      'advertise-client-urls': urlOf(host),
      'election-timeout': Math.max(1000, 10 * rttMs),
      'auto-tls': isEncrypted,
    });
    hosts.spawn(host, ['etcd', ...flags.map(([flag, value]) => `--${flag}=${value}`)], 'ignore');
  }
  const tls = isEncrypted ? ['--insecure-transport=false', '--insecure-skip-tls-verify'] : [];
  const etcdctl = (host: number): CommandLine => ['etcdctl', `--endpoints=${urlOf(host)}`, ...tls];
  const connect = async (host: number): Promise<Program> => {
    const program = hosts.startProgram(host);
    await program('connect', urlOf(host));
    return program;
  };
  const leader = await findEtcdLeader(hosts, etcdctl);
  return {
    leader: await connect(leader),
    follower: await connect((leader % NODES.length) + 1),
    target: urlOf(leader),
    command: (...words) => [...etcdctl(leader), ...words],
    backup: (file) => [...etcdctl(leader), 'snapshot', 'save', file],
  };
}

async function findEtcdLeader(
  hosts: Hosts,
  etcdctl: (host: number) => CommandLine,
): Promise<number> {
  for (let attempt = 0; attempt < LEADER_POLL.attempts; attempt += 1) {
    const host = (attempt % NODES.length) + 1;
    const child = hosts.spawn(host, [...etcdctl(host), 'endpoint', 'status', '-w', 'json'], 'pipe');
    const status = (await child.stdout?.toArray())?.join('') ?? '';
    if (/"member_id":(\d+),.*"leader":\1,/.test(status)) return host;
    await sleep(LEADER_POLL.intervalMs);
  }
  throw new BenchError('etcd reported no leader; check that etcd and etcdctl are on the PATH');
}
