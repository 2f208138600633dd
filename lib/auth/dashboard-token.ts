import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Keyring } from './keyring.ts';

/**
 * Passes let people in to the live page of a node who have shown at its client port that they may read: a ticket for a
 * minute, which a browser turns into a session. Both carry all that there is to know of them, sealed, so that the
 * threads of a node, and nodes with keys among each other, need not tell.
 */

/** How long a link to the page is good for, in ms; and whoever came by it, in ms. */
export const TICKET_MS = 60_000;
const SESSION_MS = 7 * 24 * 3600_000;
/** Of the seal: nobody finds one of so many by trying. */
const SUM_BYTES = 16;

/** What a pass says. Nobody but a node of the cluster can have written it. */
type Said = {
  readonly kind: 'ticket' | 'session';
  /** The name of whoever asked for a ticket; the key of whoever has a session. Null without keys. */
  readonly client: string | null;
  readonly until: number;
  /** Of a ticket: the node that it is for, and its name, which is taken once. */
  readonly node?: number;
  readonly name?: string;
};

/** @param client the name that its key has; null without keys. */
export function newTicket(secret: Uint8Array, node: number, client: string | null): string {
  const name = randomBytes(12).toString('base64url');
  return seal(secret, { kind: 'ticket', client, until: Date.now() + TICKET_MS, node, name });
}

/** @returns what turns a ticket of this node into a session, once; null for any other. */
export function ticketTaker(secret: Uint8Array, node: number) {
  const taken = new Map<string, number>();
  return (ticket: string, keyring: Keyring | null): string | null => {
    const said = open(secret, ticket, 'ticket');
    const now = Date.now();
    for (const [name, until] of taken) if (until < now) taken.delete(name);
    if (!said?.name || said.node !== node || taken.has(said.name)) return null;
    taken.set(said.name, said.until);
    const client = keyring && keyOf(keyring, said.client);
    if (client === undefined) return null;
    return seal(secret, { kind: 'session', client, until: now + SESSION_MS });
  };
}

/** Whether a session is good: its time is not up, and the key that it was given for still opens the cluster. */
export function isAdmitted(secret: Uint8Array, session: string, keyring: Keyring | null): boolean {
  const said = open(secret, session, 'session');
  if (said === null || keyring === null) return said !== null;
  const { cluster, others, clients } = keyring;
  const isNode = [cluster, ...others].some(({ publicKey }) => publicKey === said.client);
  return isNode || (said.client !== null && clients.has(said.client));
}

function seal(secret: Uint8Array, { kind, client, until, node, name }: Said): string {
  // short, for it is part of a link
  const said = Buffer.from(JSON.stringify([kind, client, until, node, name]));
  const body = said.toString('base64url');
  return `${body}.${sumOf(secret, body)}`;
}

function open(secret: Uint8Array, pass: string, wanted: Said['kind']): Said | null {
  const [body = '', sum = '', extra] = pass.split('.', 3);
  if (extra !== undefined) return null;
  const [given, due] = [Buffer.from(sum), Buffer.from(sumOf(secret, body))];
  if (given.length !== due.length || !timingSafeEqual(given, due)) return null;
  const [kind, client, until, node, name] = JSON.parse(Buffer.from(body, 'base64url').toString());
  return kind === wanted && until > Date.now() ? { kind, client, until, node, name } : null;
}

function sumOf(secret: Uint8Array, body: string): string {
  const sum = createHmac('sha256', secret).update(body).digest();
  return sum.toString('base64url', 0, SUM_BYTES);
}

/** What a connection is called that has the key of the cluster itself. */
export const NODE_NAME = 'a node of the cluster';

function keyOf({ cluster, clients }: Keyring, name: string | null): string | undefined {
  if (name === NODE_NAME) return cluster.publicKey;
  return [...clients].find(([, client]) => client.name === name)?.[0];
}

/** What passes are sealed with: the same on all nodes that have the same keys, else made by chance. */
export function passSecret(keyring: Keyring | null): Buffer {
  if (keyring === null) return randomBytes(32);
  return createHmac('sha256', keyring.cluster.secretKey).update('raftmq page').digest();
}
