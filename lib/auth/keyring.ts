import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ROLES, type Role } from '../protocol/client/operations.ts';
import { throwConfigError, throwConfigErrorIf, tryParse } from '../util/config-errors.ts';
import type { KeyPair } from './curve.ts';
import {
  checkPermissions,
  readKeyFile,
  readSecretFile,
  shellQuote,
  throwUnreadableKey,
} from './key-file.ts';
import { isTombstone } from './key-removal.ts';
import {
  DERIVED_ROLES,
  deriveRoleKey,
  parseClusterSecret,
  SECRET_VARIABLE,
  type SecretKey,
} from './secret.ts';

/** The authorized keys, from the secret and the `access.keys` directory. All nodes need the same. */
export type Keyring = {
  /** The first of the key pairs that identify nodes. They stay the same while a node runs. */
  readonly cluster: KeyPair;
  /** The other pairs in the secret's list. Nodes accept them and dial with them. */
  readonly rotationPairs: readonly KeyPair[];
  /** The clients that have a file in `access.keys`, by public key. */
  readonly clients: ReadonlyMap<string, AuthorizedClient>;
  /** The clients that need no such file, such as the roles of the secret, by public key. */
  readonly implicit?: ReadonlyMap<string, AuthorizedClient>;
  /**
   * The clients whose files have become unusable while the node runs, by public key. They have no
   * access, but are told to retry, because a client ends its workers and watches after a revocation.
   */
  readonly suspended?: ReadonlyMap<string, AuthorizedClient>;
};

/**
 * Returns a digest of the public keys, names and roles, for comparing the keyrings of nodes. It
 * reveals nothing about secret keys.
 */
export function computeKeyringDigest({ cluster, rotationPairs, clients }: Keyring): string {
  const clusterKeyLines = [cluster, ...rotationPairs].map(({ publicKey }) => `${publicKey} node`);
  const lines = [
    ...clusterKeyLines,
    ...[...clients].map(([key, { name, role }]) => `${key} ${role} ${name}`),
  ];
  const hash = createHash('sha256').update(lines.sort().join('\n')).digest('hex');
  // AuthMetrics stores the digest as an int64, so the prefix 1 preserves its leading zeros.
  return `1${hash.slice(0, 11)}`;
}

export type AuthorizedClient = { readonly name: string; readonly role: Role };

/** Returns the keyring of a node that has these cluster keys, and no named client. */
export function createKeyring(cluster: KeyPair, ...rotationPairs: readonly KeyPair[]): Keyring {
  // No key file can have these names, because they contain a colon.
  const roles = [cluster, ...rotationPairs].flatMap((pair) =>
    DERIVED_ROLES.map(
      (role) =>
        [deriveRoleKey(pair, role).pair.publicKey, { name: `secret:${role}`, role }] as const,
    ),
  );
  return { cluster, rotationPairs, clients: new Map(), implicit: new Map(roles) };
}

/** The names of the files and the subdirectory in a key directory, without extensions. */
export const CLUSTER_KEY_NAME = 'cluster';
export const CLIENTS_DIRECTORY = 'clients';

const KEY_NAME_PATTERN = /^[A-Za-z\d][\w.-]{0,63}$/;

export function validateKeyName(name: string): string | null {
  if (!KEY_NAME_PATTERN.test(name)) {
    return (
      `invalid key name ${JSON.stringify(name)}: use 1 to 64 letters, digits, ".", "_" or "-", ` +
      'starting with a letter or a digit'
    );
  }
  return name === CLUSTER_KEY_NAME
    ? `the key name ${name} is reserved for the cluster key: choose another name`
    : null;
}

/** The entries of a node's secret, with null for `none`, or undefined if it was given no secret. */
export type ListedKeys = readonly (KeyPair | null)[] | undefined;

/** @param secret what `findSecret` has returned. */
export function listClusterKeys(secret: string | undefined): ListedKeys {
  return secret === undefined ? undefined : parseClusterSecret(secret);
}

/** The usable keys of a directory, and for each of its other files the problem with its remedy. */
export type LoadedKeyring = { readonly keyring: Keyring; readonly problems: readonly string[] };

/**
 * Reads a key directory. A bad file grants nothing, and does not affect the others.
 * @throws {ConfigError} if the cluster key is unusable, because a node cannot listen without it.
 */
export function loadKeyring(directory: string, listed?: ListedKeys): LoadedKeyring {
  const problems: string[] = [];
  const pairs = tryParse(problems, () => readClusterKeys(directory, listed));
  checkPublicKey(directory, problems);
  const clients = readClients(directory, pairs ?? [], problems);
  if (pairs === null) throwConfigError(...problems);
  return { keyring: { ...createKeyring(...pairs), clients }, problems };
}

/** @throws {ConfigError} that lists every problem in the directory with its remedy. */
export function readKeyring(directory: string, listed?: ListedKeys): Keyring {
  const { keyring, problems } = loadKeyring(directory, listed);
  return problems.length === 0 ? keyring : throwConfigError(...problems);
}

/** Like `loadKeyring`, for a running node, which keeps its cluster keys. */
export function reloadKeyring(
  directory: string,
  previous: Keyring,
  listed?: ListedKeys,
): LoadedKeyring {
  const { suspended: _, ...base } = previous;
  const problems: string[] = [];
  const pairs = tryParse(problems, () => readClusterKeys(directory, listed));
  if (pairs === null) problems[0] = `this node cannot restart: ${problems[0]}`;
  else if (pairs[0].publicKey !== base.cluster.publicKey)
    problems.push(
      `${toClusterKeyPath(directory)} has changed, but this node keeps the key with which it started: ` +
        `restore the file, and rotate the key with ${SECRET_VARIABLE}, or restart all nodes at once`,
    );
  checkPublicKey(directory, problems);
  const found = readClients(directory, [base.cluster, ...base.rotationPairs], problems);
  // A directory that is missing or unreadable as a whole revokes nothing.
  const landmark = listed ? join(directory, CLIENTS_DIRECTORY) : toClusterKeyPath(directory);
  if (pairs === null && !existsSync(landmark)) return { keyring: previous, problems };
  const kept = [...previous.clients].flatMap(([key, client]) => {
    const current = found.get(key);
    return current ? [[key, selectLowerRole(client, current)] as const] : [];
  });
  // A directory in which a node could not start may be unsafe, so it can only revoke keys and roles.
  const clients = pairs === null ? new Map(kept) : found;
  const names = tryParse([], () => new Set(listClientNames(directory)));
  const usableNames = new Set([...found.values()].map(({ name }) => name));
  // The files of these clients have neither been removed nor hold another key.
  const unrevoked = [...previous.clients, ...(previous.suspended ?? [])].filter(
    ([key, { name }]) => found.has(key) || ((names?.has(name) ?? true) && !usableNames.has(name)),
  );
  const suspended = new Map(unrevoked.filter(([key]) => !clients.has(key)));
  return { keyring: { ...base, clients, ...(suspended.size > 0 && { suspended }) }, problems };
}

/** Returns the usable client keys, and adds the problems of the others to `problems`. */
export function readClients(
  directory: string,
  clusterKeys: readonly KeyPair[] = [],
  problems: string[] = [],
): Keyring['clients'] {
  const clients = new Map<string, AuthorizedClient>();
  const add = (name: string): void => {
    const path = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
    const nameProblem = validateKeyName(name);
    throwConfigErrorIf(nameProblem && `${path}: ${nameProblem}`);
    const { publicKey, role } = readClientFile(path);
    throwConfigErrorIf(
      clusterKeys.some((pair) => pair.publicKey === publicKey) &&
        `${path} contains a cluster key: give the client its own key`,
    );
    const [client, duplicate] = [{ name, role }, clients.get(publicKey)];
    // A copy of a file neither locks its client out nor raises its role.
    clients.set(publicKey, selectLowerRole(duplicate ?? client, client));
    if (duplicate)
      problems.push(`${path} contains the same key as ${duplicate.name}.key: remove one of them`);
  };
  for (const name of tryParse(problems, () => listClientNames(directory)) ?? [])
    tryParse(problems, () => add(name));
  return clients;
}

function selectLowerRole(a: AuthorizedClient, b: AuthorizedClient): AuthorizedClient {
  return ROLES.indexOf(b.role) < ROLES.indexOf(a.role) ? b : a;
}

/** The commands on a node's host read the public half of the cluster key. */
function checkPublicKey(directory: string, problems: string[]): void {
  const path = join(directory, `${CLUSTER_KEY_NAME}.key`);
  if (existsSync(path)) tryParse(problems, () => readKeyFile(path));
}

/** Returns the files of the keys that `raftmq keys remove` can revoke. */
export function listRevocableFiles(directory: string): readonly string[] {
  const names = tryParse([], () => listClientNames(directory)) ?? [];
  return names.map((name) => join(directory, CLIENTS_DIRECTORY, `${name}.key`));
}

export function toClusterKeyPath(directory: string): string {
  return join(directory, `${CLUSTER_KEY_NAME}.key_secret`);
}

/** The secret gives the cluster keys if there is one. The file must then not contradict it. */
function readClusterKeys(directory: string, listed: ListedKeys): readonly [KeyPair, ...KeyPair[]] {
  if (listed === undefined) return [readClusterKeyPair(directory)];
  const path = toClusterKeyPath(directory);
  throwConfigErrorIf(
    !existsSync(directory) &&
      `the key directory ${directory} does not exist: create it with raftmq keys add, or correct access.keys`,
  );
  checkDirectory(directory);
  const [first, ...others] = listed.filter((pair) => pair !== null);
  const stored = existsSync(path) ? readKeyPair(path).publicKey : null;
  throwConfigErrorIf(
    stored !== null &&
      !listed.some((pair) => pair?.publicKey === stored) &&
      `${SECRET_VARIABLE} does not list the cluster key in ${path}: add what raftmq secret --keys ` +
        `${shellQuote(path)} prints, or unset the variable. After a rotation, delete the file`,
  );
  return first
    ? [first, ...others]
    : throwConfigError(`access.keys is set, but ${SECRET_VARIABLE} is none: unset one of them`);
}

function readClusterKeyPair(directory: string): KeyPair {
  const path = toClusterKeyPath(directory);
  const remedy = `run raftmq keys new to create it, copy it from another node, or set ${SECRET_VARIABLE}`;
  throwConfigErrorIf(
    !existsSync(directory) && `the key directory ${directory} does not exist: ${remedy}`,
  );
  checkDirectory(directory);
  const hasPublicKeyOnly =
    !existsSync(path) && listDirectory(directory).includes(`${CLUSTER_KEY_NAME}.key`);
  const hint = `copy it from the directory where cluster.key was created, or set ${SECRET_VARIABLE}`;
  throwConfigErrorIf(hasPublicKeyOnly && `${path} is missing, and every node needs it: ${hint}`);
  return readKeyPair(path);
}

function checkDirectory(path: string): void {
  const stats = readOrThrow(path, () => statSync(path));
  throwConfigErrorIf(
    !stats.isDirectory() && `${path} is not a directory: move it away, or correct access.keys`,
  );
  throwConfigErrorIf(checkPermissions(path, stats, false));
}

function listDirectory(path: string): readonly string[] {
  return readOrThrow(path, () => readdirSync(path));
}

/** Converts a system error to a ConfigError, so that a running node logs it and keeps running. */
function readOrThrow<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    return throwUnreadableKey(path, error);
  }
}

function readKeyPair(path: string): KeyPair {
  const { publicKey, secretKey } = readSecretFile(path);
  return { publicKey, secretKey };
}

/** Returns the sorted names of all clients. It ignores hidden files and other extensions. */
function listClientNames(directory: string): readonly string[] {
  const path = join(directory, CLIENTS_DIRECTORY);
  if (!existsSync(path)) return [];
  checkDirectory(path);
  return listDirectory(path)
    .filter((file) => /^[^.].*\.key$/s.test(file) && !isTombstone(join(path, file)))
    .map((file) => file.slice(0, -'.key'.length))
    .sort();
}

export function readClientFile(path: string): { readonly publicKey: string; readonly role: Role } {
  const { publicKey, secretKey, metadata } = readKeyFile(path);
  const isSecret = secretKey !== null;
  const remedy = 'remove the secret-key line';
  throwConfigErrorIf(
    isSecret && `${path} contains a secret key, which only the client should have: ${remedy}`,
  );
  const { role: declaredRole } = metadata;
  const role = ROLES.find((known) => known === declaredRole?.toLowerCase());
  if (role !== undefined) return { publicKey, role };
  const roleProblem =
    declaredRole === undefined ? 'no role' : `the invalid role ${JSON.stringify(declaredRole)}`;
  const otherRoles = ROLES.slice(1).join(' or ');
  return throwConfigError(
    `${path} has ${roleProblem}: under metadata, set role = "read" (or ${otherRoles})`,
  );
}

/** The contents of a client's key file. Nodes use the name in their own keyring instead of `name`. */
export type ClientCredentials = SecretKey & { readonly name: string };

/**
 * Reads a client's NAME.key_secret file. A `cluster.key` in the same directory overrides the file's
 * `server-key`.
 */
export function readClientCredentials(file: string): ClientCredentials {
  const { publicKey, secretKey, metadata } = readSecretFile(file);
  const sibling = join(dirname(file), `${CLUSTER_KEY_NAME}.key`);
  const remedy = "copy the cluster's cluster.key to the same directory";
  const serverKey = existsSync(sibling)
    ? readKeyFile(sibling).publicKey
    : (metadata['server-key'] ??
      throwConfigError(`${file} has no server-key to identify the cluster: ${remedy}`));
  const name = metadata['name'] ?? basename(file).replace(/\.key_secret$/, '');
  return { name, pair: { publicKey, secretKey }, serverKey };
}
