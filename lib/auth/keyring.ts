import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ROLES, type Role } from '../protocol/client/operations.ts';
import { throwConfigError, throwConfigErrorIf, tryParse } from '../util/config-errors.ts';
import type { KeyPair } from './curve.ts';
import { checkPermissions, readKeyFile, readSecretFile, throwUnreadableKey } from './key-file.ts';
import { isTombstone } from './key-removal.ts';

/** The authorized keys, read from the `access.keys` directory. All nodes need the same keys. */
export type Keyring = {
  /** The key pair that identifies nodes. A node listens with the pair that it read at startup. */
  readonly cluster: KeyPair;
  /** The next and previous pairs during a key rotation. Nodes accept them and dial with them. */
  readonly rotationPairs: readonly KeyPair[];
  /** The authorized clients, by public key. */
  readonly clients: ReadonlyMap<string, AuthorizedClient>;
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

/** The names of the files and the subdirectory in a key directory, without extensions. */
export const CLUSTER_KEY_NAME = 'cluster';
export const ROTATION_KEY_NAMES = ['next', 'previous'] as const;
export const CLIENTS_DIRECTORY = 'clients';

const KEY_NAME_PATTERN = /^[A-Za-z\d][\w.-]{0,63}$/;

export function validateKeyName(name: string): string | null {
  if (!KEY_NAME_PATTERN.test(name)) {
    return (
      `invalid key name ${JSON.stringify(name)}: use 1 to 64 letters, digits, ".", "_" or "-", ` +
      'starting with a letter or a digit'
    );
  }
  const isReserved = [CLUSTER_KEY_NAME, ...ROTATION_KEY_NAMES].includes(name);
  return isReserved
    ? `the key name ${name} is reserved for a cluster key: choose another name`
    : null;
}

/** The usable keys of a directory, and for each of its other files the problem with its remedy. */
export type LoadedKeyring = { readonly keyring: Keyring; readonly problems: readonly string[] };

/**
 * Reads a key directory. A bad file grants nothing, and does not affect the others.
 * @throws {ConfigError} if the cluster key is unusable, because a node cannot listen without it.
 */
export function loadKeyring(directory: string): LoadedKeyring {
  const { cluster, rotationPairs, clients, problems } = scanDirectory(directory);
  if (cluster === null) throwConfigError(...problems);
  return { keyring: { cluster, rotationPairs, clients }, problems };
}

/** @throws {ConfigError} that lists every problem in the directory with its remedy. */
export function readKeyring(directory: string): Keyring {
  const { keyring, problems } = loadKeyring(directory);
  return problems.length === 0 ? keyring : throwConfigError(...problems);
}

/**
 * Like `loadKeyring`, for a running node. It keeps its cluster keys while one of their files is
 * unusable, because its peers may be connected with that key.
 */
export function reloadKeyring(directory: string, previous: Keyring): LoadedKeyring {
  const { cluster, rotationPairs, hasBadRotationKey, clients, problems } = scanDirectory(directory);
  const withSuspended = ({ suspended: _, ...keyring }: Keyring): Keyring => {
    const entries = listUnrevoked(previous, directory, clients);
    const suspended = new Map(entries.filter(([key]) => !keyring.clients.has(key)));
    return suspended.size > 0 ? { ...keyring, suspended } : keyring;
  };
  if (cluster !== null) {
    const pairs = hasBadRotationKey ? previous : { cluster, rotationPairs };
    return { keyring: withSuspended({ ...pairs, clients }), problems };
  }
  const [cause, ...others] = problems;
  const keyring = withoutRevoked(previous, directory, clients);
  return {
    keyring: keyring === previous ? previous : withSuspended(keyring),
    problems: [`this node cannot restart: ${cause}`, ...others],
  };
}

/** Returns the clients of `previous` whose files have neither been removed nor hold another key. */
function listUnrevoked(
  previous: Keyring,
  directory: string,
  found: Keyring['clients'],
): readonly (readonly [string, AuthorizedClient])[] {
  const names = tryParse([], () => new Set(listClientNames(directory)));
  const usableNames = new Set([...found.values()].map(({ name }) => name));
  return [...previous.clients, ...(previous.suspended ?? [])].filter(
    ([key, { name }]) => found.has(key) || ((names?.has(name) ?? true) && !usableNames.has(name)),
  );
}

/** A directory in which a node could not start may be unsafe, so it can only revoke keys and roles. */
function withoutRevoked(keyring: Keyring, directory: string, found: Keyring['clients']): Keyring {
  const secrets = listSecretFiles(directory, [CLUSTER_KEY_NAME, ...ROTATION_KEY_NAMES]);
  // The whole directory is missing or unreadable.
  if (secrets.length === 0) return keyring;
  const clients = [...keyring.clients].flatMap(([key, client]) => {
    const current = found.get(key);
    return current ? [[key, selectLowerRole(client, current)] as const] : [];
  });
  const stored = tryParse([], () => secrets.map((path) => readKeyPair(path).publicKey));
  const rotationPairs = keyring.rotationPairs.filter(
    ({ publicKey }) => stored?.includes(publicKey) ?? true,
  );
  return { ...keyring, rotationPairs, clients: new Map(clients) };
}

type Scan = Omit<Keyring, 'cluster'> & {
  readonly cluster: KeyPair | null;
  readonly hasBadRotationKey: boolean;
  readonly problems: readonly string[];
};

function scanDirectory(directory: string): Scan {
  const problems: string[] = [];
  const cluster = tryParse(problems, () => readClusterKeyPair(directory));
  const others = listSecretFiles(directory, ROTATION_KEY_NAMES).map((path) =>
    tryParse(problems, () => readKeyPair(path)),
  );
  const rotationPairs = others.flatMap((pair) =>
    pair && pair.publicKey !== cluster?.publicKey ? pair : [],
  );
  // Clients on the node's host read the public halves, as does the client of an embedded node.
  for (const name of [CLUSTER_KEY_NAME, ...ROTATION_KEY_NAMES])
    tryParse(problems, () => readPublicKey(directory, name));
  const clusterKeys = [cluster, ...others].flatMap((pair) => pair?.publicKey ?? []);
  const clients = readClients(directory, clusterKeys, problems);
  return { cluster, rotationPairs, hasBadRotationKey: others.includes(null), clients, problems };
}

/** Returns the usable client keys, and adds the problems of the others to `problems`. */
export function readClients(
  directory: string,
  clusterKeys: readonly string[] = [],
  problems: string[] = [],
): Keyring['clients'] {
  const clients = new Map<string, AuthorizedClient>();
  const add = (name: string): void => {
    const path = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
    const nameProblem = validateKeyName(name);
    throwConfigErrorIf(nameProblem && `${path}: ${nameProblem}`);
    const { publicKey, role } = readClientFile(path);
    throwConfigErrorIf(
      clusterKeys.includes(publicKey) &&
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

function readPublicKey(directory: string, name: string): string | undefined {
  const path = join(directory, `${name}.key`);
  return hasKeyFile(path) ? readKeyFile(path).publicKey : undefined;
}

/** Returns the files of the keys that `raftmq keys remove` can revoke. */
export function listRevocableFiles(directory: string): readonly string[] {
  const names = tryParse([], () => listClientNames(directory)) ?? [];
  const clients = names.map((name) => join(directory, CLIENTS_DIRECTORY, `${name}.key`));
  return [...listSecretFiles(directory, ROTATION_KEY_NAMES), ...clients];
}

function listSecretFiles(directory: string, names: readonly string[]): readonly string[] {
  return names.map((name) => join(directory, `${name}.key_secret`)).filter(hasKeyFile);
}

function hasKeyFile(path: string): boolean {
  return existsSync(path) && !isTombstone(path);
}

function readClusterKeyPair(directory: string): KeyPair {
  const path = join(directory, `${CLUSTER_KEY_NAME}.key_secret`);
  const remedy = 'run raftmq keys new to create it, or copy it from another node';
  throwConfigErrorIf(
    !existsSync(directory) && `the key directory ${directory} does not exist: ${remedy}`,
  );
  checkDirectory(directory);
  const hasPublicKeyOnly =
    !existsSync(path) && listDirectory(directory).includes(`${CLUSTER_KEY_NAME}.key`);
  const hint = 'copy it from the directory where cluster.key was created';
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

/** The keys with which a client authenticates itself and verifies the cluster. */
export type ClientCredentials = {
  /** The client's name according to its key file. Nodes use the name in their own keyring. */
  readonly name: string;
  readonly pair: KeyPair;
  /** The cluster's public key, and the next or previous one during a rotation. Each is accepted. */
  readonly serverKeys: readonly string[];
};

/**
 * Reads a client's NAME.key_secret file. A `cluster.key` in the same directory overrides the file's
 * `server-key`, and a `next.key` or `previous.key` there is accepted as well.
 *
 * @param problems receives the reasons why either of those two was skipped.
 */
export function readClientCredentials(file: string, problems: string[] = []): ClientCredentials {
  const { publicKey, secretKey, metadata } = readSecretFile(file);
  const directory = dirname(file);
  const remedy = "copy the cluster's cluster.key to the same directory";
  const serverKey =
    readPublicKey(directory, CLUSTER_KEY_NAME) ??
    metadata['server-key'] ??
    throwConfigError(`${file} has no server-key to identify the cluster: ${remedy}`);
  const rotationKeys = ROTATION_KEY_NAMES.flatMap(
    (name) => tryParse(problems, () => readPublicKey(directory, name)) ?? [],
  );
  return {
    name: metadata['name'] ?? basename(file).replace(/\.key_secret$/, ''),
    pair: { publicKey, secretKey },
    serverKeys: [...new Set([serverKey, ...rotationKeys])],
  };
}
