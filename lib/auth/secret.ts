/**
 * The value of `RAFTMQ_SECRET`: a list of the keys with which a process connects, in the order in which
 * it tries them. No message of this file quotes any part of a value.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { Role } from '../protocol/client/operations.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { decodeZ85, encodeZ85, type KeyPair, toKeyPair } from './curve.ts';

export const SECRET_VARIABLE = 'RAFTMQ_SECRET';
/** The entry that stands for a connection without authentication. */
export const NO_SECRET = 'none';

/** The key pair that a process presents, and the public key of the cluster that it expects. */
export type SecretKey = { readonly pair: KeyPair; readonly serverKey: string };
/** Null stands for `none`. */
export type SecretEntry = SecretKey | null;

/** The roles that have a key of their own. The secret itself has the role `admin`. */
export const DERIVED_ROLES = ['read', 'write'] as const satisfies readonly Role[];

const KEY_BYTES = 32;
/** The cluster's secret key, or a client's secret key followed by the cluster's public key. */
const ENTRY_LENGTHS = [2 * KEY_BYTES, 4 * KEY_BYTES];

export function generateSecret(): string {
  return randomBytes(KEY_BYTES).toString('hex');
}

/**
 * Returns the option `secret` or else the variable, or undefined if neither is set.
 * @throws {ConfigError} if it is malformed.
 */
export function findSecret(option?: unknown): string | undefined {
  const source = option == null ? SECRET_VARIABLE : 'the option secret';
  const value = option ?? process.env[SECRET_VARIABLE];
  if (value === undefined) return;
  const problem = typeof value === 'string' ? findProblem(value) : 'it is not a string';
  if (problem === null) return value as string;
  return throwConfigError(
    `${source} is malformed: ${problem}; use the 64 hexadecimal digits that raftmq secret prints, ` +
      `without quotes, or ${NO_SECRET} for no authentication`,
  );
}

function findProblem(secret: string): string | null {
  const entries = splitEntries(secret);
  for (const [index, entry] of entries.entries()) {
    const subject = entries.length === 1 ? 'it' : `entry ${index + 1} of ${entries.length}`;
    if (entry === NO_SECRET) continue;
    if (entry === '') return `${subject} is empty`;
    const position = entry.search(/[^\da-f]/) + 1;
    if (position > 0) return `${subject} has no hexadecimal digit at position ${position}`;
    if (!ENTRY_LENGTHS.includes(entry.length)) return `${subject} has ${entry.length} digits`;
  }
  return null;
}

function splitEntries(secret: string): readonly string[] {
  return secret.split(',').map((entry) => entry.trim().toLowerCase());
}

/** Parses a value that `findSecret` or `formatSecret` has returned, and drops repeated entries. */
export function parseSecret(secret: string): readonly SecretEntry[] {
  return [...new Set(splitEntries(secret))].map((entry) => {
    if (entry === NO_SECRET) return null;
    const bytes = Buffer.from(entry, 'hex');
    const pair = toKeyPair(bytes.subarray(0, KEY_BYTES));
    return { pair, serverKey: encodeZ85(bytes.subarray(KEY_BYTES)) || pair.publicKey };
  });
}

export function formatSecret(entries: readonly SecretEntry[]): string {
  const format = (key: SecretKey): string =>
    decodeZ85(key.pair.secretKey + (isClusterKey(key) ? '' : key.serverKey)).toString('hex');
  return entries.map((entry) => (entry === null ? NO_SECRET : format(entry))).join(',');
}

/**
 * Like `parseSecret`, for a process that needs the cluster's own key pairs.
 * @throws {ConfigError} if an entry is that of a client.
 */
export function parseClusterSecret(secret: string): readonly (KeyPair | null)[] {
  return parseSecret(secret).map((entry) => {
    if (entry === null || isClusterKey(entry)) return entry?.pair ?? null;
    return throwConfigError(
      `${SECRET_VARIABLE} (or the option secret) has the 128 digits of a client, which cannot act as ` +
        "a node or grant a role; use the cluster's secret, which has 64 digits",
    );
  });
}

export function toSecretEntry(cluster: KeyPair | null): SecretEntry {
  return cluster && { pair: cluster, serverKey: cluster.publicKey };
}

export function isClusterKey({ pair, serverKey }: SecretKey): boolean {
  return pair.publicKey === serverKey;
}

/** Returns the key of a role. Every node derives the same one, and it does not reveal the secret. */
export function deriveRoleKey(cluster: KeyPair, role: (typeof DERIVED_ROLES)[number]): SecretKey {
  const bytes = createHmac('sha256', decodeZ85(cluster.secretKey)).update(role).digest();
  return { pair: toKeyPair(bytes), serverKey: cluster.publicKey };
}

/** Returns this process's environment for another program, which must not get the secret. */
export function environmentWithoutSecret(): NodeJS.ProcessEnv {
  const { [SECRET_VARIABLE]: _, ...env } = process.env;
  return env;
}
