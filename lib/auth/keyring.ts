import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ROLES, type Role } from '../protocol/client/operations.ts';
import { readAll, refuse, refuseIf, refuseUnreadable } from '../util/config-errors.ts';
import { ConfigError } from '../util/errors.ts';
import type { KeyPair } from './curve.ts';
import { readKeyFile, readSecretFile, rightsProblem } from './key-file.ts';

/** Who may come in: what the directory `access.keys` says, the same on every node. */
export type Keyring = {
  /** The cluster's own pair: whoever has it is a node. A node listens with that of its start. */
  readonly cluster: KeyPair;
  /** The next pair and the previous one, while the cluster's is changed: taken and tried as well. */
  readonly others: readonly KeyPair[];
  readonly clients: ReadonlyMap<string, KnownClient>;
};

/** The same for the same keys and roles, so that nodes can be compared; it tells nothing of secrets. */
export function digestOf({ cluster, others, clients }: Keyring): string {
  const nodes = [cluster, ...others].map(({ publicKey }) => `${publicKey} node`);
  const all = [...nodes, ...[...clients].map(([key, { name, role }]) => `${key} ${role} ${name}`)];
  const hash = createHash('sha256').update(all.sort().join('\n')).digest('hex');
  // below 2 ** 63, and never shorter
  return `1${hash.slice(0, 11)}`;
}

export type KnownClient = { readonly name: string; readonly role: Role };

/** The files of a directory of keys, without their endings. */
export const CLUSTER = 'cluster';
export const OTHERS = ['next', 'previous'] as const;
export const CLIENTS = 'clients';

const NAME = /^[A-Za-z\d][\w.-]{0,63}$/;

export function nameProblem(name: string): string | null {
  if (!NAME.test(name)) {
    return `${JSON.stringify(name)} is no name for a key: 1 to 64 letters, digits, ".", "_" or "-", and the first a letter or a digit`;
  }
  const isTaken = [CLUSTER, ...OTHERS].includes(name);
  return isTaken ? `${name} is what a key of the cluster is called: take another name` : null;
}

/** What it throws names all that is wrong in the directory, and what mends it. */
export function readKeyring(directory: string): Keyring {
  const pathOf = (name: string): string => join(directory, CLIENTS, `${name}.key`);
  const { cluster, others, named } = readAll({
    cluster: () => readCluster(directory),
    others: () => {
      const paths = OTHERS.map((name) => join(directory, `${name}.key_secret`));
      return paths.filter((path) => existsSync(path)).map(pairIn);
    },
    named: () => {
      const reading = clientNames(directory).map((name) => {
        const problem = nameProblem(name);
        const path = pathOf(name);
        return [name, () => (problem ? refuse(`${path}: ${problem}`) : readClient(path))] as const;
      });
      return readAll(Object.fromEntries(reading));
    },
  });
  const own = new Set([cluster, ...others].map(({ publicKey }) => publicKey));
  const clients = new Map<string, KnownClient>();
  for (const [name, { publicKey, role }] of Object.entries(named)) {
    const path = pathOf(name);
    const same = clients.get(publicKey);
    refuseIf(own.has(publicKey) && `${path} holds the key of the cluster itself`);
    refuseIf(!!same && `${path} holds the same key as ${same.name}.key: remove one of them`);
    clients.set(publicKey, { name, role });
  }
  return {
    cluster,
    others: others.filter((pair) => pair.publicKey !== cluster.publicKey),
    clients,
  };
}

function readCluster(directory: string): KeyPair {
  const path = join(directory, `${CLUSTER}.key_secret`);
  const remedy = 'raftmq keys new makes it, or copy it from another node';
  refuseIf(!existsSync(directory) && `there is no directory ${directory}: ${remedy}`);
  checkDirectory(directory);
  const isHalf = !existsSync(path) && listDirectory(directory).includes(`${CLUSTER}.key`);
  const place = 'copy it from where cluster.key was made';
  refuseIf(isHalf && `${path} is missing, and every node needs it: ${place}`);
  return pairIn(path);
}

function checkDirectory(path: string): void {
  const stats = readOrRefuse(path, () => statSync(path));
  refuseIf(
    !stats.isDirectory() && `${path} is not a directory: move it away, or correct access.keys`,
  );
  refuseIf(rightsProblem(path, stats, false));
}

function listDirectory(path: string): readonly string[] {
  return readOrRefuse(path, () => readdirSync(path));
}

/** Reports a system error as a ConfigError, which a running node logs instead of stopping. */
function readOrRefuse<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (reason) {
    return refuseUnreadable(path, reason);
  }
}

function pairIn(path: string): KeyPair {
  const { publicKey, secretKey } = readSecretFile(path);
  return { publicKey, secretKey };
}

/** The names of all clients, in order. Files that are called otherwise are nobody's key. */
export function clientNames(directory: string): readonly string[] {
  const path = join(directory, CLIENTS);
  if (!existsSync(path)) return [];
  checkDirectory(path);
  return listDirectory(path)
    .filter((file) => /^[^.].*\.key$/s.test(file))
    .map((file) => file.slice(0, -'.key'.length))
    .sort();
}

export function readClient(path: string): { readonly publicKey: string; readonly role: Role } {
  const { publicKey, secretKey, metadata } = readKeyFile(path);
  const isSecret = secretKey !== null;
  const remedy = 'leave the line secret-key out';
  refuseIf(isSecret && `${path} holds a secret that belongs to the client alone: ${remedy}`);
  const { role: written } = metadata;
  const role = ROLES.find((known) => known === written?.toLowerCase());
  if (role !== undefined) return { publicKey, role };
  const found = written === undefined ? 'no role' : `role ${JSON.stringify(written)}`;
  const others = ROLES.slice(1).join(' or ');
  return refuse(`${path} says ${found}: write role = "read" under metadata, or ${others}`);
}

/**
 * Looks at the directory `access.keys` of a node that runs, whose files come and go, each time that it is called.
 * @param ring what was read last without a fault.
 * @returns the keys, if they have changed or a fault is over; or a fault, once: what was known before still counts.
 */
export function keyWatcher(path: string, ring: Keyring) {
  /** What the files looked like then; '' to read them again in any case. */
  let known = '';
  let fault: string | null = null;
  return async (): Promise<Keyring | ConfigError | null> => {
    const stamp = await stampOf(path);
    if (stamp === known && stamp !== '') return null;
    try {
      const before = ring;
      ring = readKeyring(path);
      const isNews = fault !== null || !isDeepStrictEqual(ring, before);
      known = stamp;
      fault = null;
      return isNews ? ring : null;
    } catch (reason) {
      if (!(reason instanceof ConfigError)) throw reason;
      const isKnown = fault === reason.message;
      fault = reason.message;
      known = '';
      return isKnown ? null : reason;
    }
  };
}

/** Changes whenever a file comes, goes or is written. '' if that cannot be told. */
async function stampOf(directory: string): Promise<string> {
  try {
    const files = [directory, join(directory, CLIENTS)].map(async (path) => {
      const names = await readdir(path).catch((): string[] => []);
      return Promise.all(names.sort().map((name) => stampOfFile(join(path, name))));
    });
    return (await Promise.all(files)).flat().join('\n');
  } catch {
    return ''; // one went while it was looked at
  }
}

async function stampOfFile(path: string): Promise<string> {
  const { ino, size, mode, mtimeNs, ctimeNs } = await stat(path, { bigint: true });
  return [path, ino, size, mode, mtimeNs, ctimeNs].join(' ');
}

/** What a client shows, and how it knows the cluster. */
export type ClientKeys = {
  /** The name that the nodes know it by, as far as its file says. */
  readonly name: string;
  readonly pair: KeyPair;
  /** The public key of the cluster, and the next one while it is changed: any of them will do. */
  readonly serverKeys: readonly string[];
};

/** Reads NAME.key_secret. `cluster.key` beside it counts in place of its `server-key`, and `next.key` as well. */
export function readClientKeys(file: string): ClientKeys {
  const { publicKey, secretKey, metadata } = readSecretFile(file);
  const beside = (name: string): string | undefined => {
    const path = join(dirname(file), `${name}.key`);
    return existsSync(path) ? readKeyFile(path).publicKey : undefined;
  };
  const remedy = "put the cluster's cluster.key beside it";
  const serverKey =
    beside(CLUSTER) ??
    metadata['server-key'] ??
    refuse(`${file} does not say which cluster it is for: ${remedy}`);
  const next = beside('next');
  return {
    name: metadata['name'] ?? basename(file).replace(/\.key_secret$/, ''),
    pair: { publicKey, secretKey },
    serverKeys: [...new Set([serverKey, ...(next === undefined ? [] : [next])])],
  };
}
