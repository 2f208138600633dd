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

/** Who may come in: what the directory `access.keys` says, the same on every node. */
export type Keyring = {
  /** The cluster's own pair: whoever has it is a node. A node listens with that of its start. */
  readonly cluster: KeyPair;
  /** The next pair and the previous one, while the cluster's is changed: taken and tried as well. */
  readonly rotationPairs: readonly KeyPair[];
  readonly clients: ReadonlyMap<string, AuthorizedClient>;
};

/** The same for the same keys and roles, so that nodes can be compared; it tells nothing of secrets. */
export function computeKeyringDigest({ cluster, rotationPairs, clients }: Keyring): string {
  const nodes = [cluster, ...rotationPairs].map(({ publicKey }) => `${publicKey} node`);
  const lines = [
    ...nodes,
    ...[...clients].map(([key, { name, role }]) => `${key} ${role} ${name}`),
  ];
  const hash = createHash('sha256').update(lines.sort().join('\n')).digest('hex');
  // below 2 ** 63, and never shorter
  return `1${hash.slice(0, 11)}`;
}

export type AuthorizedClient = { readonly name: string; readonly role: Role };

/** The files of a directory of keys, without their endings. */
export const CLUSTER_KEY_NAME = 'cluster';
export const ROTATION_KEY_NAMES = ['next', 'previous'] as const;
export const CLIENTS_DIRECTORY = 'clients';

const NAME = /^[A-Za-z\d][\w.-]{0,63}$/;

export function validateKeyName(name: string): string | null {
  if (!NAME.test(name)) {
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

/** What it throws names all that is wrong in the directory, and what mends it. */
export function readKeyring(directory: string): Keyring {
  const clientPath = (name: string): string => join(directory, CLIENTS_DIRECTORY, `${name}.key`);
  const { cluster, others, named } = parseAll({
    cluster: () => readClusterKeyPair(directory),
    others: () => {
      const paths = ROTATION_KEY_NAMES.map((name) => join(directory, `${name}.key_secret`));
      return paths.filter((path) => existsSync(path)).map(readKeyPair);
    },
    named: () => {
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
  const clusterKeys = new Set([cluster, ...others].map(({ publicKey }) => publicKey));
  const clients = new Map<string, AuthorizedClient>();
  for (const [name, { publicKey, role }] of Object.entries(named)) {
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
    rotationPairs: others.filter((pair) => pair.publicKey !== cluster.publicKey),
    clients,
  };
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

/** Reports a system error as a ConfigError, which a running node logs instead of stopping. */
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

/** The names of all clients, in order. Files that are called otherwise are nobody's key. */
export function listClientNames(directory: string): readonly string[] {
  const path = join(directory, CLIENTS_DIRECTORY);
  if (!existsSync(path)) return [];
  checkDirectory(path);
  return listDirectory(path)
    .filter((file) => /^[^.].*\.key$/s.test(file))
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
  const found =
    declaredRole === undefined ? 'no role' : `the invalid role ${JSON.stringify(declaredRole)}`;
  const others = ROLES.slice(1).join(' or ');
  return throwConfigError(`${path} has ${found}: under metadata, set role = "read" (or ${others})`);
}

/**
 * Looks at the directory `access.keys` of a node that runs, whose files come and go, each time that it is called.
 * @param ring what was read last without a fault.
 * @returns the keys, if they have changed or a fault is over; or a fault, once: what was known before still counts.
 */
export function createKeyringPoller(path: string, keyring: Keyring) {
  /** What the files looked like then; '' to read them again in any case. */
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
      const isRepeated = lastError === error.message;
      lastError = error.message;
      lastFingerprint = '';
      return isRepeated ? null : error;
    }
  };
}

/** Changes whenever a file comes, goes or is written. '' if that cannot be told. */
async function fingerprintDirectory(directory: string): Promise<string> {
  try {
    const files = [directory, join(directory, CLIENTS_DIRECTORY)].map(async (path) => {
      const names = await readdir(path).catch((): string[] => []);
      return Promise.all(names.sort().map((name) => fingerprintFile(join(path, name))));
    });
    return (await Promise.all(files)).flat().join('\n');
  } catch {
    return ''; // one went while it was looked at
  }
}

async function fingerprintFile(path: string): Promise<string> {
  const { ino, size, mode, mtimeNs, ctimeNs } = await stat(path, { bigint: true });
  return [path, ino, size, mode, mtimeNs, ctimeNs].join(' ');
}

/** What a client shows, and how it knows the cluster. */
export type ClientCredentials = {
  /** The name that the nodes know it by, as far as its file says. */
  readonly name: string;
  readonly pair: KeyPair;
  /** The public key of the cluster, and the next one while it is changed: any of them will do. */
  readonly serverKeys: readonly string[];
};

/** Reads NAME.key_secret. `cluster.key` beside it counts in place of its `server-key`, and `next.key` as well. */
export function readClientCredentials(file: string): ClientCredentials {
  const { publicKey, secretKey, metadata } = readSecretFile(file);
  const readSiblingKey = (name: string): string | undefined => {
    const path = join(dirname(file), `${name}.key`);
    return existsSync(path) ? readKeyFile(path).publicKey : undefined;
  };
  const remedy = "copy the cluster's cluster.key to the same directory";
  const serverKey =
    readSiblingKey(CLUSTER_KEY_NAME) ??
    metadata['server-key'] ??
    throwConfigError(`${file} has no server-key to identify the cluster: ${remedy}`);
  const next = readSiblingKey('next');
  return {
    name: metadata['name'] ?? basename(file).replace(/\.key_secret$/, ''),
    pair: { publicKey, secretKey },
    serverKeys: [...new Set([serverKey, ...(next === undefined ? [] : [next])])],
  };
}
