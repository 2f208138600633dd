import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { createTokenSecret, isSessionValid } from '../../auth/dashboard-token.ts';
import type { Keyring } from '../../auth/keyring.ts';
import type { Member } from '../../raft/types.ts';
import type { KeyringWatcher } from '../keyring-watcher.ts';

/** What a browser may be shown: nothing, how the cluster is, or the keys and their values as well. */
export type AccessLevel = 'none' | 'cluster' | 'keys';

export type DashboardAuth = { readonly http: string; readonly secret: Uint8Array };

/** @param http where the node listens, if it does. Nobody can go to an address that stands for all of a machine's. */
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

/**
 * Without keys everybody sees how the cluster is, as at `/status`; what users have written is shown on this
 * machine only, and to whoever came by a link: its port may be closed to many who reach this one.
 */
export function resolveAccessLevel(
  { headers, socket }: IncomingMessage,
  { secret, http }: DashboardAuth,
  keyring: Keyring | null,
): AccessLevel {
  // what pages of others ask for in the background is not for them
  if (/^(?:cross|same)-site$/.test(`${headers['sec-fetch-site']}`)) return 'none';
  const [scheme, session = ''] = (headers.authorization ?? '').split(' ');
  if (scheme === 'Bearer' && isSessionValid(secret, session, keyring)) return 'keys';
  if (keyring !== null) return 'none';
  if (!/^(?:::ffff:)?127\.|^::1$/.test(socket.remoteAddress ?? '')) return 'cluster';
  // behind a proxy everybody seems to be here
  if (['forwarded', 'x-forwarded-for', 'via'].some((name) => name in headers)) return 'cluster';
  // a page from elsewhere can have its own name stand for this machine (DNS rebinding): the browser says so then
  const name = (headers.host ?? '').replace(/:\d+$/, '').toLowerCase();
  const localNames = ['localhost', hostname().toLowerCase(), new URL(http).hostname];
  const isAddress = isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0;
  return isAddress || localNames.includes(name) ? 'keys' : 'cluster';
}
