import { randomBytes } from 'node:crypto';
import type { KeyPair } from '../../auth/curve.ts';
import {
  createSession,
  createTicketRedeemer,
  deriveSessionSecret,
  type Login,
  readSession,
} from '../../auth/dashboard-token.ts';
import type { Member } from '../../raft/types.ts';
import { isRunLogin } from '../../storage/data-dir/run-login.ts';
import { isWildcard } from '../../util/endpoint.ts';
import type { KeyringWatcher } from './keyring-watcher.ts';

export type DashboardAuth = {
  /** The address at which a browser opens the dashboard. */
  readonly http: string;
  /** The secret that signs tickets. Each start of a node has its own, so a restart ends them. */
  readonly secret: Uint8Array;
};

/** Returns undefined if the node has no HTTP address. */
export function createDashboardAuth(
  http: string | undefined,
  endpoints: Pick<Member, 'client'>,
): DashboardAuth | undefined {
  if (http === undefined) return;
  return { http: toDashboardUrl(http, endpoints), secret: randomBytes(32) };
}

/** A browser cannot open a wildcard address, so that is replaced with the host of the client endpoint. */
export function toDashboardUrl(http: string, { client }: Pick<Member, 'client'>): string {
  const { hostname, port } = new URL(http);
  const host = isWildcard(hostname) ? client.replace(/^tcp:\/\/(.*):\d+$/, '$1') : hostname;
  return `http://${host}:${port || 80}`;
}

/**
 * Decides who is logged in to a node's dashboard. A login counts for as long as the node's client
 * port accepts the key with which it was made, or the lack of one.
 */
export class DashboardLogins {
  readonly #ticketSecret: Uint8Array;
  readonly #redeemTicket: (ticket: string) => Login | null;
  readonly #data: string;
  readonly #keys: KeyringWatcher | null;

  /** @param data the directory that contains the node's own. */
  constructor({ secret }: DashboardAuth, data: string, keys: KeyringWatcher | null) {
    this.#ticketSecret = secret;
    this.#redeemTicket = createTicketRedeemer(secret);
    this.#data = data;
    this.#keys = keys;
  }

  /** Exchanges the token of a link for the one that the browser keeps. Returns null if it is invalid. */
  logIn(token: string): string | null {
    if (this.#isRunLogin(token)) return token;
    const login = this.#redeemTicket(token);
    const [secret = this.#ticketSecret] = this.#sessionSecrets;
    return this.#isAccepted(login) ? createSession(secret, login) : null;
  }

  isLoggedIn(token: string): boolean {
    const logins = this.#sessionSecrets.map((secret) => readSession(secret, token));
    return logins.some((login) => this.#isAccepted(login)) || this.#isRunLogin(token);
  }

  #isRunLogin(token: string): boolean {
    return isRunLogin(this.#data, token, this.#adminKeys);
  }

  #isAccepted(login: Login | null): login is Login {
    if (login === null) return false;
    const { client } = login;
    if (this.#adminKeys.includes(client)) return true;
    const { clients, implicit } = this.#keys?.keyring ?? {};
    return client !== null && Boolean(clients?.has(client) || implicit?.has(client));
  }

  /** The cluster's public keys, and null if the node accepts connections without a key. */
  get #adminKeys(): readonly (string | null)[] {
    const isOpen = this.#keys === null || this.#keys.access.plain === 'listen';
    return [...this.#clusterPairs.map(({ publicKey }) => publicKey), ...(isOpen ? [null] : [])];
  }

  /** A session that is signed for a cluster key outlasts a restart, and a rotation until its last round. */
  get #sessionSecrets(): readonly Uint8Array[] {
    return this.#keys ? this.#clusterPairs.map(deriveSessionSecret) : [this.#ticketSecret];
  }

  get #clusterPairs(): readonly KeyPair[] {
    const keyring = this.#keys?.keyring;
    return keyring ? [keyring.cluster, ...keyring.rotationPairs] : [];
  }
}
