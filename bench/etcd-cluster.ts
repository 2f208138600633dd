import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '../lib/cli/bench/cluster.ts';
import { freePorts } from '../lib/cli/bench/ports.ts';
import { BenchFault } from '../lib/cli/bench/work-directory.ts';

const READY_MS = 20_000;
const LOOK_EVERY_MS = 50;
const LOOK_MS_MAX = 2_000;
const LOG_CHARACTERS = 2_000;

/**
 * Ends etcd when its standard input ends, so that it does not outlive this process, however that
 * dies: etcd itself knows no such bond.
 */
const GUARD =
  'exec 3<&0; "$@" < /dev/null & member=$!; (cat <&3; kill -9 $member) > /dev/null 2>&1 & wait $member';

/** What `etcd --version` says first, or null if etcd is not installed. */
export function etcdVersion(): string | null {
  try {
    const text = execFileSync('etcd', ['--version'], { encoding: 'utf8' });
    return text.split('\n')[0]?.replace('etcd Version: ', '') ?? null;
  } catch {
    return null; // not found, or not to be run: in either case there is nothing to compare with
  }
}

/**
 * Members of etcd on free ports of loopback, each with the defaults of its version: every write is synced.
 * Their failures are BenchFaults with the end of the logs.
 */
export async function startEtcd(count: number, directory: string): Promise<Cluster> {
  mkdirSync(directory);
  const urls = (await freePorts(count * 2)).map((port) => `http://127.0.0.1:${port}`);
  const names = Array.from({ length: count }, (_, i) => `m${i + 1}`);
  const logs = names.map((name) => join(directory, `etcd-${name}.log`));
  const cluster = names.map((name, i) => `${name}=${urls[count + i]}`).join(',');
  const members = names.map((name, i) => {
    const [client = '', peer = '', log = ''] = [urls[i], urls[count + i], logs[i]];
    return spawnMember(log, {
      name,
      'data-dir': join(directory, `etcd-${name}`),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': cluster,
      'initial-cluster-state': 'new',
      logger: 'zap',
      'log-level': 'warn',
    });
  });
  const fault = (what: string): BenchFault => {
    const tails = logs.map((path) => readFileSync(path, 'utf8').slice(-LOG_CHARACTERS));
    return new BenchFault([`${what}:`, ...tails].join('\n'));
  };
  let isClosing = false;
  const ends = members.map((member) => once(member, 'exit'));
  const death = Promise.race(ends).then(() => {
    if (isClosing) return new Promise<never>(() => {});
    throw fault('a member of etcd has ended');
  });
  death.catch(() => {}); // told to whoever waits for the cluster, if anyone does
  return {
    death,
    leader: async () => {
      for (const until = performance.now() + READY_MS; performance.now() < until; ) {
        const found = await Promise.all(urls.slice(0, count).map(leads));
        const leader = urls[found.indexOf(true)];
        if (leader !== undefined) return leader;
        await pause(LOOK_EVERY_MS);
      }
      throw fault(`no member of etcd leads after ${READY_MS / 1000} s`);
    },
    close: async () => {
      isClosing = true;
      for (const member of members) member.stdin?.end();
      await Promise.all(ends);
    },
  };
}

/** etcd itself is the guard's child, and the guard ends with it. */
function spawnMember(path: string, given: Readonly<Record<string, string>>): ChildProcess {
  const log = openSync(path, 'w');
  const flags = Object.entries(given).map(([flag, value]) => `--${flag}=${value}`);
  // detached: Ctrl-C of a terminal must reach only us, who then end the members
  const stdio = ['pipe' as const, log, log];
  const member = spawn('sh', ['-c', GUARD, 'sh', 'etcd', ...flags], { stdio, detached: true });
  closeSync(log); // the child has its own by now
  return member;
}

/** Asks through the JSON gateway, which every member has. */
async function leads(url: string): Promise<boolean> {
  try {
    const response = await fetch(`${url}/v3/maintenance/status`, {
      method: 'POST',
      body: '{}',
      signal: AbortSignal.timeout(LOOK_MS_MAX),
    });
    const status = (await response.json()) as {
      leader?: string;
      header?: { member_id?: string };
    };
    return status.leader !== undefined && status.leader === status.header?.member_id;
  } catch {
    return false; // it does not listen yet
  }
}
