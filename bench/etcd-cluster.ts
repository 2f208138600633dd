import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BenchCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import { freePorts } from '../lib/cli/bench/ports.ts';

const READY_TIMEOUT_MS = 20_000;
const POLL_INTERVAL_MS = 50;
const STATUS_TIMEOUT_MS = 2_000;
const LOG_TAIL_LENGTH = 2_000;

/**
 * A shell wrapper that kills etcd when standard input closes. etcd does not monitor its parent, so
 * it would otherwise keep running if this process were killed.
 */
const WRAPPER_SCRIPT =
  'exec 3<&0; "$@" < /dev/null & member=$!; (cat <&3; kill -9 $member) > /dev/null 2>&1 & wait $member';

/** Returns the version of the installed etcd, or null if there is none. */
export function detectEtcdVersion(): string | null {
  try {
    const text = execFileSync('etcd', ['--version'], { encoding: 'utf8' });
    return text.split('\n')[0]?.replace('etcd Version: ', '') ?? null;
  } catch {
    return null; // etcd is missing or not executable.
  }
}

/**
 * Starts an etcd cluster on free loopback ports. It uses the default settings, which sync every
 * write. Errors include the tail of each member's log.
 */
export async function startEtcd(count: number, directory: string): Promise<BenchCluster> {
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
  const errorWithLogs = (message: string): BenchError => {
    const tails = logs.map((path) => readFileSync(path, 'utf8').slice(-LOG_TAIL_LENGTH));
    return new BenchError([`${message}:`, ...tails].join('\n'));
  };
  let isClosing = false;
  const exits = members.map((member) => once(member, 'exit'));
  const crashed = Promise.race(exits).then(() => {
    if (isClosing) return new Promise<never>(() => {});
    throw errorWithLogs('an etcd member exited unexpectedly');
  });
  crashed.catch(() => {}); // Avoids an unhandled rejection while no load is running.
  return {
    system: 'etcd',
    targetModule: new URL('./etcd-target.js', import.meta.url).href,
    crashed,
    leaderEndpoint: async () => {
      for (const deadline = performance.now() + READY_TIMEOUT_MS; performance.now() < deadline; ) {
        const found = await Promise.all(urls.slice(0, count).map(isLeader));
        const leader = urls[found.indexOf(true)];
        if (leader !== undefined) return leader;
        await sleep(POLL_INTERVAL_MS);
      }
      throw errorWithLogs(`etcd did not elect a leader within ${READY_TIMEOUT_MS / 1000} s`);
    },
    close: async () => {
      isClosing = true;
      for (const member of members) member.stdin?.end();
      await Promise.all(exits);
    },
  };
}

/** Returns the wrapper process, which exits when its etcd child does. */
function spawnMember(path: string, options: Readonly<Record<string, string>>): ChildProcess {
  const log = openSync(path, 'w');
  const flags = Object.entries(options).map(([flag, value]) => `--${flag}=${value}`);
  // Detach so that Ctrl-C reaches only this process, which then stops the members.
  const stdio = ['pipe' as const, log, log];
  const member = spawn('sh', ['-c', WRAPPER_SCRIPT, 'sh', 'etcd', ...flags], {
    stdio,
    detached: true,
  });
  closeSync(log); // The child has its own copy of the descriptor.
  return member;
}

/** Queries the member's status through etcd's JSON gateway. */
async function isLeader(url: string): Promise<boolean> {
  try {
    const response = await fetch(`${url}/v3/maintenance/status`, {
      method: 'POST',
      body: '{}',
      signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
    });
    const status = (await response.json()) as {
      leader?: string;
      header?: { member_id?: string };
    };
    return status.leader !== undefined && status.leader === status.header?.member_id;
  } catch {
    return false; // The member is not listening yet.
  }
}
