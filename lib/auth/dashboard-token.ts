import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { KeyPair } from './curve.ts';

/**
 * Signed tokens for dashboard logins. A client with read access requests a ticket on the client
 * port, and the browser exchanges the ticket for a session token within a minute.
 *
 * Tokens are self-contained and signed with an HMAC, so the threads of a node need no shared state.
 */

/** The lifetime of a ticket, which is embedded in a dashboard link. */
export const TICKET_TTL_MS = 60_000;
const SESSION_TTL_MS = 7 * 24 * 3600_000;
/** The length of the truncated HMAC. 128 bits make forging a token infeasible. */
const SIGNATURE_BYTES = 16;

/** Whom a token stands for. */
export type Login = {
  /**
   * The client's public key, or null if it connected without one. A name would pass from a revoked
   * key to its successor.
   */
  readonly client: string | null;
};

/** The content of a token. */
type Claims = Login & {
  readonly kind: 'ticket' | 'session';
  readonly expiresAt: number;
  /** Tickets only: it distinguishes those that one client requests in the same millisecond. */
  readonly nonce?: string;
};

/**
 * Creates a single-use ticket.
 * @param secret must end with the node, because only its memory holds the tickets that were used.
 */
export function createTicket(secret: Uint8Array, client: string | null): string {
  const nonce = randomBytes(12).toString('base64url');
  return sign(secret, { kind: 'ticket', client, expiresAt: Date.now() + TICKET_TTL_MS, nonce });
}

/** Returns a function that uses up a ticket. It returns null for an invalid, expired or used one. */
export function createTicketRedeemer(secret: Uint8Array): (ticket: string) => Login | null {
  const expiryByUsedTicket = new Map<string, number>();
  return (ticket) => {
    const now = Date.now();
    for (const [used, expiresAt] of expiryByUsedTicket)
      if (expiresAt < now) expiryByUsedTicket.delete(used);
    const claims = verify(secret, ticket, 'ticket');
    if (claims === null || expiryByUsedTicket.has(ticket)) return null;
    expiryByUsedTicket.set(ticket, claims.expiresAt);
    return claims;
  };
}

export function createSession(secret: Uint8Array, { client }: Login): string {
  return sign(secret, { kind: 'session', client, expiresAt: Date.now() + SESSION_TTL_MS });
}

/** Returns null if the session token is invalid or has expired. */
export function readSession(secret: Uint8Array, session: string): Login | null {
  return verify(secret, session, 'session');
}

/** Returns the secret with which all nodes that have a cluster key sign sessions. */
export function deriveSessionSecret({ secretKey }: KeyPair): Buffer {
  return createHmac('sha256', secretKey).update('raftmq page').digest();
}

function sign(secret: Uint8Array, { kind, client, expiresAt, nonce }: Claims): string {
  // An array keeps the token short, because it is part of a URL.
  const json = Buffer.from(JSON.stringify([kind, client, expiresAt, nonce]));
  const body = json.toString('base64url');
  return `${body}.${computeSignature(secret, body)}`;
}

function verify(secret: Uint8Array, token: string, expectedKind: Claims['kind']): Claims | null {
  const [body = '', signature = '', extra] = token.split('.', 3);
  if (extra !== undefined) return null;
  const [actual, expected] = [Buffer.from(signature), Buffer.from(computeSignature(secret, body))];
  if (actual.length !== expected.length || !timingSafeEqual(actual, expected)) return null;
  // `verify` accepts one spelling of a token, so the redeemer may identify a ticket by its text.
  const [kind, client, expiresAt] = JSON.parse(Buffer.from(body, 'base64url').toString());
  return kind === expectedKind && expiresAt > Date.now() ? { kind, client, expiresAt } : null;
}

function computeSignature(secret: Uint8Array, body: string): string {
  const hmac = createHmac('sha256', secret).update(body).digest();
  return hmac.toString('base64url', 0, SIGNATURE_BYTES);
}
