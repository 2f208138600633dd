import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ROLES, type Role } from '../protocol/client/operations.ts';
import {
  parseAll,
  throwConfigError,
  throwConfigErrorIf,
  throwUnreadable,
} from '../util/config-errors.ts';
import { ConfigError } from '../util/errors.ts';
import type { KeyPair } from './curve.ts';
import { checkPermissions, readKeyFile, readSecretFile } from './key-file.ts';
import { isTombstone } from './key-removal.ts';

/** The authorized keys, read from the `access.keys` directory. All nodes need the same keys. */
export type Keyring = {
  /** The key pair that identifies nodes. A node listens with the pair that it read at startup. */
  readonly cluster: KeyPair;
  /** The next and previous pairs during a key rotation. Nodes accept them and dial with them. */
  readonly rotationPairs: readonly KeyPair[];
  /** The authorized clients, by public key. */
  readonly clients: ReadonlyMap<string, AuthorizedClient>;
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

/**
 * Reads and validates a key directory.
 * @throws {ConfigError} that lists every problem in the directory with its remedy.
 */
export function readKeyring(directory: string): Keyring {
  const clientPath = (name: string): string => join(directory, CLIENTS_DIRECTORY, `${name}.key`);
  const { cluster, rotationPairs, clientFiles } = parseAll({
    cluster: () => readClusterKeyPair(directory),
    rotationPairs: () => listSecretFiles(directory, ROTATION_KEY_NAMES).map(readKeyPair),
    clientFiles: () => {
      const readers = listClientNames(directory).map((name) => {
        const problem = validateKeyName(name);
        const path = clientPath(name);
        return [
          name,
          () => (problem ? throwConfigError(`${path}: ${problem}`) : readClientFile(path)),
        ] as const;
      });
      return parseAll(Object.fromEntries(readers));
    },
  });
  const clusterKeys = new Set([cluster, ...rotationPairs].map(({ publicKey }) => publicKey));
  const clients = new Map<string, AuthorizedClient>();
  for (const [name, { publicKey, role }] of Object.entries(clientFiles)) {
    const path = clientPath(name);
    const duplicate = clients.get(publicKey);
    throwConfigErrorIf(
      clusterKeys.has(publicKey) && `${path} contains a cluster key: give the client its own key`,
    );
    throwConfigErrorIf(
      !!duplicate && `${path} contains the same key as ${duplicate.name}.key: remove one of them`,
    );
    clients.set(publicKey, { name, role });
  }
  return {
    cluster,
    rotationPairs: rotationPairs.filter((pair) => pair.publicKey !== cluster.publicKey),
    clients,
  };
}

/** Returns the files of the keys that `raftmq keys remove` can revoke. */
export function listRevocableFiles(directory: string): readonly string[] {
  const clients = listClientNames(directory).map((name) =>
    join(directory, CLIENTS_DIRECTORY, `${name}.key`),
  );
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
    return throwUnreadable(path, error);
  }
}

function readKeyPair(path: string): KeyPair {
  const { publicKey, secretKey } = readSecretFile(path);
  return { publicKey, secretKey };
}

/** Returns the sorted names of all clients. It ignores hidden files and other extensions. */
export function listClientNames(directory: string): readonly string[] {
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

/**
 * Returns a function that checks the key directory of a running node for changes. Each call returns
 * one of:
 *
 * - the new keyring, if it changed or a previous error has been fixed;
 * - an error, the first time it occurs, in which case the last valid keyring stays in effect;
 * - that keyring without the keys that were revoked, even while the directory has an error;
 * - null, if there is nothing new.
 *
 * @param keyring the last keyring that was read successfully.
 */
export function createKeyringPoller(path: string, keyring: Keyring) {
  /** The state of the files at the last read. An empty string forces another read. */
  let lastFingerprint = '';
  let lastError: string | null = null;
  return async (): Promise<Keyring | ConfigError | null> => {
    const fingerprint = await fingerprintDirectory(path);
    if (fingerprint === lastFingerprint && fingerprint !== '') return null;
    try {
      const previous = keyring;
      keyring = readKeyring(path);
      const hasChanged = lastError !== null || !isDeepStrictEqual(keyring, previous);
      lastFingerprint = fingerprint;
      lastError = null;
      return hasChanged ? keyring : null;
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      lastFingerprint = '';
      const previous = keyring;
      keyring = withoutRevoked(keyring, path);
      if (!isDeepStrictEqual(keyring, previous)) return keyring;
      const isRepeated = lastError === error.message;
      lastError = error.message;
      return isRepeated ? null : error;
    }
  };
}

/**
 * Removes the keys whose file is gone, or now has another key or a lower role, so that an error in
 * one file cannot keep another key valid. A file that cannot be read may be in the middle of a copy,
 * so it revokes nothing.
 */
function withoutRevoked(keyring: Keyring, directory: string): Keyring {
  const names = unlessInvalid(() => listClientNames(directory));
  const secrets = listSecretFiles(directory, [CLUSTER_KEY_NAME, ...ROTATION_KEY_NAMES]);
  if (names === null || secrets.length === 0) return keyring;
  const clients = [...keyring.clients].flatMap(([key, { name, role }]) => {
    const path = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
    const file = unlessInvalid(() => readClientFile(path)) ?? { publicKey: key, role };
    if (!names.includes(name) || file.publicKey !== key) return [];
    const lower = ROLES.find((known) => known === role || known === file.role) as Role;
    return [[key, { name, role: lower }] as const];
  });
  const stored = unlessInvalid(() => secrets.map((path) => readKeyPair(path).publicKey));
  const rotationPairs = keyring.rotationPairs.filter(
    ({ publicKey }) => stored?.includes(publicKey) ?? true,
  );
  return { ...keyring, rotationPairs, clients: new Map(clients) };
}

function unlessInvalid<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof ConfigError) return null;
    throw error;
  }
}

/** Returns a string that changes whenever a file is added, removed or modified, or '' on error. */
async function fingerprintDirectory(directory: string): Promise<string> {
  try {
    const files = [directory, join(directory, CLIENTS_DIRECTORY)].map(async (path) => {
      const names = await readdir(path).catch((): string[] => []);
      return Promise.all(names.sort().map((name) => fingerprintFile(join(path, name))));
    });
    return (await Promise.all(files)).flat().join('\n');
  } catch {
    return ''; // A file was removed during the scan.
  }
}

async function fingerprintFile(path: string): Promise<string> {
  const { ino, size, mode, mtimeNs, ctimeNs } = await stat(path, { bigint: true });
  return [path, ino, size, mode, mtimeNs, ctimeNs].join(' ');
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
 */
export function readClientCredentials(file: string): ClientCredentials {
  const { publicKey, secretKey, metadata } = readSecretFile(file);
  const readSiblingKey = (name: string): string | undefined => {
    const path = join(dirname(file), `${name}.key`);
    return hasKeyFile(path) ? readKeyFile(path).publicKey : undefined;
  };
  const remedy = "copy the cluster's cluster.key to the same directory";
  const serverKey =
    readSiblingKey(CLUSTER_KEY_NAME) ??
    metadata['server-key'] ??
    throwConfigError(`${file} has no server-key to identify the cluster: ${remedy}`);
  const rotationKeys = ROTATION_KEY_NAMES.flatMap((name) => readSiblingKey(name) ?? []);
  return {
    name: metadata['name'] ?? basename(file).replace(/\.key_secret$/, ''),
    pair: { publicKey, secretKey },
    serverKeys: [...new Set([serverKey, ...rotationKeys])],
  };
}
