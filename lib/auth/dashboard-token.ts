import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Keyring } from './keyring.ts';

/**
 * Passes let people in to the live page of a node who have shown at its client port that they may read: a ticket for a
 * minute, which a browser turns into a session. Both carry all that there is to know of them, sealed, so that the
 * threads of a node, and nodes with keys among each other, need not tell.
 */

/** How long a link to the page is good for, in ms; and whoever came by it, in ms. */
export const TICKET_TTL_MS = 60_000;
const SESSION_TTL_MS = 7 * 24 * 3600_000;
/** Of the seal: nobody finds one of so many by trying. */
const SIGNATURE_BYTES = 16;

/** What a pass says. Nobody but a node of the cluster can have written it. */
type Claims = {
  readonly kind: 'ticket' | 'session';
  /** The name of whoever asked for a ticket; the key of whoever has a session. Null without keys. */
  readonly client: string | null;
  readonly expiresAt: number;
  /** Of a ticket: the node that it is for, and its name, which is taken once. */
  readonly node?: number;
  readonly nonce?: string;
};

/** @param client the name that its key has; null without keys. */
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

/** @returns what turns a ticket of this node into a session, once; null for any other. */
export function createTicketRedeemer(secret: Uint8Array, node: number) {
  const redeemed = new Map<string, number>();
  return (ticket: string, keyring: Keyring | null): string | null => {
    const claims = verify(secret, ticket, 'ticket');
    const now = Date.now();
    for (const [nonce, expiresAt] of redeemed) if (expiresAt < now) redeemed.delete(nonce);
    if (!claims?.nonce || claims.node !== node || redeemed.has(claims.nonce)) return null;
    redeemed.set(claims.nonce, claims.expiresAt);
    const client = keyring && findPublicKey(keyring, claims.client);
    if (client === undefined) return null;
    return sign(secret, { kind: 'session', client, expiresAt: now + SESSION_TTL_MS });
  };
}

/** Whether a session is good: its time is not up, and the key that it was given for still opens the cluster. */
export function isSessionValid(
  secret: Uint8Array,
  session: string,
  keyring: Keyring | null,
): boolean {
  const claims = verify(secret, session, 'session');
  if (claims === null || keyring === null) return claims !== null;
  const { cluster, rotationPairs, clients } = keyring;
  const isNode = [cluster, ...rotationPairs].some(({ publicKey }) => publicKey === claims.client);
  return isNode || (claims.client !== null && clients.has(claims.client));
}

function sign(secret: Uint8Array, { kind, client, expiresAt, node, nonce }: Claims): string {
  // short, for it is part of a link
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

/** What a connection is called that has the key of the cluster itself. */
export const NODE_PRINCIPAL_NAME = 'a node of the cluster';

function findPublicKey({ cluster, clients }: Keyring, name: string | null): string | undefined {
  if (name === NODE_PRINCIPAL_NAME) return cluster.publicKey;
  return [...clients].find(([, client]) => client.name === name)?.[0];
}

/** What passes are sealed with: the same on all nodes that have the same keys, else made by chance. */
export function createTokenSecret(keyring: Keyring | null): Buffer {
  if (keyring === null) return randomBytes(32);
  return createHmac('sha256', keyring.cluster.secretKey).update('raftmq page').digest();
}
