import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { createTokenSecret, isSessionValid } from '../../auth/dashboard-token.ts';
import type { Keyring } from '../../auth/keyring.ts';
import { TOKEN_HEADER } from '../../protocol/dashboard-token-header.ts';
import type { Member } from '../../raft/types.ts';
import type { KeyringWatcher } from './keyring-watcher.ts';

/** What a browser may see: nothing, the cluster status, or the status plus keys and values. */
export type AccessLevel = 'none' | 'cluster' | 'keys';

const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'via'];

export type DashboardAuth = { readonly http: string; readonly secret: Uint8Array };

/**
 * Returns the dashboard's URL and token secret, or undefined if the node has no HTTP address. A
 * browser cannot open a wildcard address, so that is replaced with the host of the client endpoint.
 */
export function createDashboardAuth(
  http: string | undefined,
  { client }: Pick<Member, 'client'>,
  keys: KeyringWatcher | null,
): DashboardAuth | undefined {
  if (http === undefined) return;
  const { hostname, port } = new URL(http);
  const isWildcard = hostname === '0.0.0.0' || hostname === '[::]';
  const host = isWildcard ? client.replace(/^tcp:\/\/(.*):\d+$/, '$1') : hostname;
  return { http: `http://${host}:${port || 80}`, secret: createTokenSecret(keys?.keyring ?? null) };
}

/** Returns the ticket or session token of a request. Scripts may send it as a bearer token. */
export function readToken(headers: IncomingHttpHeaders): string {
  const token = headers[TOKEN_HEADER] ?? headers.authorization?.split(' ')[1];
  return typeof token === 'string' ? token : '';
}

/**
 * Decides what a request may see. With authentication enabled, everything requires a session token.
 *
 * Without it, the cluster status is public, like `/status`. Keys and values require a local browser
 * or a session token, because a firewall may expose the HTTP port more widely than the client port.
 */
export function resolveAccessLevel(
  { headers, socket }: IncomingMessage,
  { secret, http }: DashboardAuth,
  keyring: Keyring | null,
): AccessLevel {
  // Reject requests that other websites make from the user's browser.
  if (/^(?:cross|same)-site$/.test(`${headers['sec-fetch-site']}`)) return 'none';
  if (isSessionValid(secret, readToken(headers), keyring)) return 'keys';
  if (keyring !== null) return 'none';
  if (!/^(?:::ffff:)?127\.|^::1$/.test(socket.remoteAddress ?? '')) return 'cluster';
  // Behind a local proxy, every request comes from the loopback address.
  if (PROXY_HEADERS.some((name) => name in headers)) return 'cluster';
  // With DNS rebinding, another site points its own name at this host. The Host header reveals
  // that.
  const name = (headers.host ?? '').replace(/:\d+$/, '').toLowerCase();
  const localNames = ['localhost', hostname().toLowerCase(), new URL(http).hostname];
  const isAddress = isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0;
  return isAddress || localNames.includes(name) ? 'keys' : 'cluster';
}
