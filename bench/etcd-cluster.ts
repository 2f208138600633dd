import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { freePorts } from '../lib/util/free-ports.ts';
import { ExternalCluster } from './external-cluster.ts';

const STATUS_TIMEOUT_MS = 2_000;
/** etcd keeps every revision, so large values would soon exceed its default quota of 2 GiB. */
const QUOTA_BYTES = 8 * 2 ** 30;

/** Returns the version of the installed etcd, or null if there is none. */
export function detectEtcdVersion(): string | null {
  try {
    const text = execFileSync('etcd', ['--version'], { encoding: 'utf8' });
    return text.split('\n')[0]?.replace('etcd Version: ', '') ?? null;
  } catch {
    return null; // etcd is missing or not executable.
  }
}

/** The flags with which members encrypt the traffic of clients and peers, and sign their own certificates. */
export const ETCD_TLS = { 'auto-tls': 'true', 'peer-auto-tls': 'true' } as const;

/** Starts an etcd cluster on free loopback ports. Its default settings sync every write. */
export async function startEtcd(
  count: number,
  directory: string,
  overrides: Readonly<Record<string, string | number>> = {},
): Promise<ExternalCluster> {
  mkdirSync(directory);
  const scheme = 'auto-tls' in overrides ? 'https' : 'http';
  const urls = (await freePorts(count * 2)).map((port) => `${scheme}://127.0.0.1:${port}`);
  const names = Array.from({ length: count }, (_, i) => `m${i + 1}`);
  const members = names.map((name, i) => {
    const [client = '', peer = ''] = [urls[i], urls[count + i]];
    const options = {
      name,
      'data-dir': join(directory, name),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': names.map((other, j) => `${other}=${urls[count + j]}`).join(','),
      'initial-cluster-state': 'new',
      'quota-backend-bytes': QUOTA_BYTES,
      logger: 'zap',
      'log-level': 'warn',
      ...overrides,
    };
    const flags = Object.entries(options).map(([flag, value]) => `--${flag}=${value}`);
    return { id: i + 1, client, argv: ['etcd', ...flags], logPath: join(directory, `${name}.log`) };
  });
  const targetModule = new URL('./etcd-target.js', import.meta.url);
  return new ExternalCluster({ name: 'etcd', targetModule, isLeader }, members);
}

/** Queries the member's status through etcd's JSON gateway. `fetch` would reject its certificate. */
async function isLeader(url: string): Promise<boolean> {
  try {
    const { request } = url.startsWith('https:') ? https : http;
    const signal = AbortSignal.timeout(STATUS_TIMEOUT_MS);
    const options = { method: 'POST', rejectUnauthorized: false, signal };
    const sent = request(`${url}/v3/maintenance/status`, options).end('{}');
    const [response] = await once(sent, 'response');
    const status = (await json(response)) as { leader?: string; header?: { member_id?: string } };
    return status.leader !== undefined && status.leader === status.header?.member_id;
  } catch {
    return false; // The member is not listening yet.
  }
}
