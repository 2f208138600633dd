/**
 * Lists the nodes in a data directory, and the endpoints at which they listen. Clients use this
 * file too, so it loads no addon and takes no lock.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { ENDPOINTS_FILE, IDENTITY_FILE, isNodeId, LOCK_FILE, OWN_KEY_FILE } from './file-names.ts';
import type { Endpoints, Identity } from './identity.ts';

/** A node that has a directory. Its start validates the identity, so any field may be missing here. */
export type StoredNode = {
  readonly id: number;
  readonly path: string;
  readonly identity: Partial<Identity>;
};

/** How a process on the same host reaches a node. */
type LocalEndpoints = Pick<Endpoints, 'client' | 'events'> & { readonly http: string | null };

/** What a node requires of its clients. See credentials.ts. */
export type LocalAccess = {
  /** True if the node has recorded that it requires nothing. */
  readonly isOpen: boolean;
  /** The path of a key file that the node accepts. */
  readonly keys?: string | undefined;
  /** The public key with which the node listens, if it accepts the key in its own directory. */
  readonly serverKey?: string | undefined;
  /** The public key of the secret that the node was given and requires. */
  readonly secretId?: string | undefined;
};

/**
 * The contents of `endpoints`. The directory's `inode` distinguishes it from a copy. The previous
 * release passes `credentials` to its client, so that field has nothing else.
 */
export type EndpointsRecord = LocalEndpoints &
  Omit<LocalAccess, 'keys' | 'isOpen'> & {
    readonly format: 1;
    readonly inode: string;
    readonly credentials: Pick<LocalAccess, 'keys'>;
  };

type ReachableNode = LocalEndpoints & { readonly access: LocalAccess };

export type RunningNodeInfo = Pick<StoredNode, 'id' | 'path'> &
  ReachableNode & { readonly clusterId: number | null };

/**
 * Returns the nodes in the subdirectories of `data`, by ID. It returns none if `data` cannot be
 * read, because the next step reports that in more detail.
 */
export function listStoredNodes(data: string): readonly StoredNode[] {
  return (attempt(() => readdirSync(data)) ?? [])
    .filter(isNodeId)
    .flatMap((name) => readStoredNode(resolve(data, name), Number(name)) ?? [])
    .sort((a, b) => a.id - b.id);
}

/** Returns null if the directory has neither an identity nor a log. */
export function readStoredNode(path: string, id: number): StoredNode | null {
  const identity = readObject<Identity>(join(path, IDENTITY_FILE));
  const hasLog = (): boolean => (attempt(() => readdirSync(join(path, 'wal'))) ?? []).length > 0;
  return identity !== null || hasLog() ? { id, path, identity: identity ?? {} } : null;
}

/**
 * Returns the nodes that were started in `data`, or in that node's own directory, and have not
 * stopped. A node that crashed is still listed, and any program may have taken its ports since, so a
 * client must compare `clusterId`.
 */
export function findRunningNodes(data: string): readonly RunningNodeInfo[] {
  return listOwnOrStoredNodes(data).flatMap((node) => {
    const { id, path, identity } = node;
    // A node empties its lock file when it stops.
    const hasHolder = Boolean(attempt(() => statSync(join(path, LOCK_FILE)).size));
    const endpoints = hasHolder ? readEndpoints(node) : null;
    return endpoints ? { ...endpoints, id, path, clusterId: identity.history ?? null } : [];
  });
}

/** Explains why `findRunningNodes` returns nothing. */
export function describeNoNode(data: string): string {
  const path = resolve(data);
  try {
    for (const name of readdirSync(path)) {
      if (/^\d+$/.test(name)) statSync(join(path, name, LOCK_FILE), { throwIfNoEntry: false });
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES') {
      return `cannot read the data directory ${path}: permission denied; run this as the user of its node`;
    }
    const problem = code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`;
    return `the data directory ${path} ${problem}; correct the path, or start its node first`;
  }
  return listOwnOrStoredNodes(path).length === 0
    ? `${path} holds no node; give the directory with which the node was started`
    : `no node is running in ${path}; start the application or the node that uses this directory`;
}

export function readInode(path: string): string {
  return `${statSync(path, { bigint: true }).ino}`;
}

export function listOwnOrStoredNodes(data: string): readonly StoredNode[] {
  const identity = readObject<Identity>(join(data, IDENTITY_FILE));
  return identity?.node
    ? [{ id: identity.node, path: resolve(data), identity }]
    : listStoredNodes(data);
}

function readEndpoints({ id, path, identity }: StoredNode): ReachableNode | null {
  const record = readObject<EndpointsRecord>(join(path, ENDPOINTS_FILE));
  if (record !== null && record.inode !== attempt(() => readInode(path))) return null;
  // Older releases write no such file, and a full disk may have prevented it. A node without a
  // cluster ID is only about to write it.
  const { history, listens, members } = identity;
  const own = Array.isArray(members) ? members.find((member) => member?.id === id) : undefined;
  const found: Partial<EndpointsRecord> | null | undefined =
    record ?? (history ? (listens ?? own) : null);
  const { client, events, http = null, credentials, serverKey, secretId } = found ?? {};
  const ownKey = join(path, OWN_KEY_FILE);
  const keys = record === null && existsSync(ownKey) ? ownKey : credentials?.keys;
  const access = { isOpen: record !== null && !keys && !secretId, keys, serverKey, secretId };
  return isEndpoint(client) && isEndpoint(events) ? { client, events, http, access } : null;
}

function isEndpoint(value: unknown): value is string {
  return typeof value === 'string' && validateEndpoint(value) === null;
}

export function readObject<T>(path: string): Partial<T> | null {
  // `trim` removes the byte order mark that an editor may have added.
  const value: unknown = attempt(() => JSON.parse(readFileSync(path, 'utf8').trim()));
  return typeof value === 'object' ? value : null;
}
