import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Keyring } from './keyring.ts';

/**
 * Signed tokens for dashboard authentication. A client with read access requests a ticket on the
 * client port, and the browser exchanges the ticket for a session token within a minute.
 *
 * Tokens are self-contained and signed with an HMAC. The threads of a node, and nodes that share a
 * cluster key, can therefore verify them without any shared state.
 */

/** The lifetime of a ticket, which is embedded in a dashboard link. */
export const TICKET_TTL_MS = 60_000;
const SESSION_TTL_MS = 7 * 24 * 3600_000;
/** The length of the truncated HMAC. 128 bits make forging a token infeasible. */
const SIGNATURE_BYTES = 16;

/** The content of a token. Only a node of the cluster can sign it. */
type Claims = {
  readonly kind: 'ticket' | 'session';
  /**
   * The client's public key, or null if authentication is disabled. A name would pass from a revoked
   * key to its successor.
   */
  readonly client: string | null;
  readonly expiresAt: number;
  /** Tickets only: the node that accepts the ticket, and a nonce that makes it single-use. */
  readonly node?: number;
  readonly nonce?: string;
};

/**
 * Creates a single-use ticket for the dashboard of `node`.
 * @param client the client's public key, or null if authentication is disabled.
 */
export function createTicket(secret: Uint8Array, node: number, client: string | null): string {
  const nonce = randomBytes(12).toString('base64url');
  return sign(secret, {
    kind: 'ticket',
    client,
    expiresAt: Date.now() + TICKET_TTL_MS,
    node,
    nonce,
  });
}

/**
 * Returns a function that exchanges a ticket for a session token. That function returns null if the
 * ticket is invalid, expired, already used or issued for another node.
 */
export function createTicketRedeemer(secret: Uint8Array, node: number) {
  const expiryByUsedNonce = new Map<string, number>();
  return (ticket: string, keyring: Keyring | null): string | null => {
    const claims = verify(secret, ticket, 'ticket');
    const now = Date.now();
    for (const [nonce, expiresAt] of expiryByUsedNonce)
      if (expiresAt < now) expiryByUsedNonce.delete(nonce);
    if (!claims?.nonce || claims.node !== node || expiryByUsedNonce.has(claims.nonce)) return null;
    expiryByUsedNonce.set(claims.nonce, claims.expiresAt);
    const { client } = claims;
    if (!isAuthorized(client, keyring)) return null;
    return sign(secret, { kind: 'session', client, expiresAt: now + SESSION_TTL_MS });
  };
}

/** Returns whether a session has not expired and the key it was issued for is still authorized. */
export function isSessionValid(
  secret: Uint8Array,
  session: string,
  keyring: Keyring | null,
): boolean {
  const claims = verify(secret, session, 'session');
  return claims !== null && isAuthorized(claims.client, keyring);
}

function isAuthorized(key: string | null, keyring: Keyring | null): boolean {
  if (keyring === null) return true;
  const { cluster, rotationPairs, clients, implicit } = keyring;
  const isNode = [cluster, ...rotationPairs].some(({ publicKey }) => publicKey === key);
  return isNode || (key !== null && (clients.has(key) || implicit?.has(key) === true));
}

function sign(secret: Uint8Array, { kind, client, expiresAt, node, nonce }: Claims): string {
  // An array keeps the token short, because it is part of a URL.
  const json = Buffer.from(JSON.stringify([kind, client, expiresAt, node, nonce]));
  const body = json.toString('base64url');
  return `${body}.${computeSignature(secret, body)}`;
}

function verify(secret: Uint8Array, token: string, expectedKind: Claims['kind']): Claims | null {
  const [body = '', signature = '', extra] = token.split('.', 3);
  if (extra !== undefined) return null;
  const [actual, expected] = [Buffer.from(signature), Buffer.from(computeSignature(secret, body))];
  if (actual.length !== expected.length || !timingSafeEqual(actual, expected)) return null;
  const [kind, client, expiresAt, node, nonce] = JSON.parse(
    Buffer.from(body, 'base64url').toString(),
  );
  return kind === expectedKind && expiresAt > Date.now()
    ? { kind, client, expiresAt, node, nonce }
    : null;
}

function computeSignature(secret: Uint8Array, body: string): string {
  const hmac = createHmac('sha256', secret).update(body).digest();
  return hmac.toString('base64url', 0, SIGNATURE_BYTES);
}

/**
 * Returns the secret that signs tokens. It is derived from the cluster key, so all nodes with that
 * key share it. Without authentication it is random.
 */
export function createTokenSecret(keyring: Keyring | null): Buffer {
  if (keyring === null) return randomBytes(32);
  return createHmac('sha256', keyring.cluster.secretKey).update('raftmq page').digest();
}
