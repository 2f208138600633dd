import {
  NEWEST_VERSION,
  OLDEST_VERSION,
  upgradeAdvice,
} from '../../raft/membership/cluster-version.ts';
import { isStoredMember } from '../../raft/membership/codec.ts';
import type { Index, Member, NodeId } from '../../raft/types.ts';
import { decodeText } from '../../util/decode.ts';
import { StorageError } from '../../util/errors.ts';
import type { Inlined } from '../../util/inlined.ts';
import { readJson } from '../../util/json.ts';
import type { Disk } from '../fs/disk.ts';
import { readFile, replaceFile } from '../fs/files.ts';
import { type LogOwner, segmentId } from '../wal/segment.ts';
import { createLog } from '../wal/segment-writer.ts';
import { IDENTITY_FILE } from './file-names.ts';

/**
 * The contents of `identity.json`: which node owns the data directory, and the initial members of
 * its cluster. The field names are the stored JSON keys, so do not rename them. That is why the
 * cluster ID is named `history`, and the node's own endpoints are named `listens`.
 *
 * A new node writes the file twice: first with `hasLog` false, and again with `hasLog` true once an
 * empty log is durable. The directory is not used before that. So if `hasLog` is false, nothing was
 * ever stored, and if it is true, a missing log means data loss.
 *
 * After that, the file changes only when the state machine is recorded, when the node is removed or
 * added again, or when the cluster enables a new version or gets its cluster ID.
 */
export type Identity = LogOwner & {
  readonly format: number;
  /** The voters before the first log entry. Empty if the node joined an existing cluster. */
  readonly members: readonly Member[];
  /**
   * The endpoints of a node that joined an existing cluster, used until a configuration in its log
   * lists them. Null for an initial member.
   */
  readonly listens: Endpoints | null;
  /**
   * The index of the configuration entry that removed the node from the cluster, or null if it has
   * not been removed.
   */
  readonly removed: Index | null;
  /** The enabled cluster version. A binary that does not support it must not open the directory. */
  readonly version: number;
  /** The cluster ID, or null if the cluster has none yet. */
  readonly history: number | null;
  /**
   * For a restored or recovered node, the checksum of the snapshot that it started from. It
   * distinguishes clusters that were restored from different backups.
   */
  readonly origin: number | null;
  /**
   * The ID of the state machine that runs on this data (see lib/server/peers/machine-identity.ts).
   * Absent until a node has started from the directory. Older releases keep the field but ignore it.
   */
  readonly machine?: string;
  /** True once the initial empty log is durable. */
  readonly hasLog: boolean;
};

export type Endpoints = Inlined<Pick<Member, 'peer' | 'client' | 'events'>>;

export type ExpectedIdentity = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly members: readonly Member[];
  /**
   * The node's endpoints if it is joining an existing cluster, or null if it is an initial member.
   */
  readonly joinEndpoints?: Endpoints | null;
  /** The highest cluster version that the node supports. Defaults to the newest one. */
  readonly version?: number;
  /** The `Identity.origin` to store if the directory is new. */
  readonly origin?: number;
};

export function toInitialMembers(
  nodes: readonly (Endpoints & { readonly id: NodeId })[],
): readonly Member[] {
  return nodes.map(({ id, peer, client, events }) => {
    return { id, peer, client, events, incarnation: null };
  });
}

export { IDENTITY_FILE };
export const IDENTITY_TEMP_FILE = 'identity.json.tmp';
/**
 * The format for cluster version 1. It stores each member's endpoints, whereas format 1 stored only
 * the voters' IDs and so did not allow for membership changes.
 */
const FORMAT = 2;
/**
 * The format that is written once a cluster version above 1 is enabled. Releases that predate
 * cluster versions do not support this format, so they reject the directory.
 */
const FORMAT_WITH_VERSION = 3;

/**
 * Verifies that the directory belongs to this node and has a log. A new directory gets both an
 * identity and a log.
 */
export async function ensureIdentity(
  root: Disk,
  wal: Disk,
  expected: ExpectedIdentity,
  newIncarnation: number,
): Promise<Identity> {
  const stored = await findIdentity(root, wal, expected);
  if (stored?.hasLog) {
    const initialized = { ...stored, removed: null };
    if (stored.format < FORMAT || stored.removed !== null) await writeIdentity(root, initialized);
    return initialized;
  }
  const { cluster, node, members, joinEndpoints = null, origin = null } = expected;
  const identity = stored ?? {
    format: FORMAT,
    cluster,
    node,
    incarnation: newIncarnation,
    hasLog: false,
    ...DEFAULTS,
    origin,
    members: joinEndpoints ? [] : members,
    listens: joinEndpoints,
  };
  if (stored === null) await writeIdentity(root, identity);
  await createLog(wal, identity);
  const initialized = { ...identity, hasLog: true };
  await writeIdentity(root, initialized);
  return initialized;
}

const DEFAULTS = { removed: null, version: OLDEST_VERSION, history: null };

/**
 * Reads and validates the identity without changing anything. Returns null if the directory is
 * unused, and throws if the node must not start from it.
 */
export async function findIdentity(
  root: Disk,
  wal: Disk,
  expected: ExpectedIdentity | null,
): Promise<Identity | null> {
  const hasSegments = (await wal.list()).some((name) => segmentId(name) !== null);
  const bytes = await readFile(root, IDENTITY_FILE);
  if (bytes === null) {
    if (hasSegments) throw identityError(root.path, `there is a log, but no ${IDENTITY_FILE}`);
    return null;
  }
  const stored = parseIdentity(bytes, root.path);
  if (stored.format > FORMAT_WITH_VERSION) {
    throw new StorageError(
      'TOO_NEW',
      `${root.path} has format ${stored.format}, but this version of raftmq supports at most ` +
        `${FORMAT_WITH_VERSION}: use the version that wrote it, or a newer one`,
    );
  }
  checkVersionSupported(root.path, stored.version, expected?.version);
  const checked = expected === null ? stored : checkOwnerAndUpgrade(stored, expected, root.path);
  if (stored.hasLog && !hasSegments) {
    throw new StorageError(
      'CORRUPT',
      `${wal.path}: the log is missing, although ${IDENTITY_FILE} shows that it was created. ` +
        'The node may have lost its vote and acknowledged entries, so it must not ' +
        'start with this identity. Restore the missing files, or remove this node from the cluster ' +
        'and add a new one with a different ID',
    );
  }
  return checked;
}

/** @throws {StorageError} CORRUPT, with the reason why the file is invalid. */
export function parseIdentity(bytes: Uint8Array, path: string): Identity {
  const unreadableError = (reason: string) =>
    identityError(path, `${IDENTITY_FILE} cannot be read: ${reason}`);
  const decoded = decodeText(bytes);
  if ('problem' in decoded) throw unreadableError(decoded.problem);
  const parsed = readJson(decoded.text);
  if ('problem' in parsed) throw unreadableError(`it is not valid JSON: ${parsed.problem}`);
  const identity = validateIdentity(parsed.value);
  if (identity === null) throw unreadableError('it has missing or invalid fields');
  return identity;
}

function validateIdentity(value: unknown): Identity | null {
  if (typeof value !== 'object' || value === null) return null;
  const identity = { ...DEFAULTS, listens: null, origin: null, ...value } as Identity;
  const { format, cluster, node, incarnation, listens, removed, history, origin } = identity;
  if (typeof format === 'number' && format > FORMAT_WITH_VERSION) return identity;
  const members = format === 1 ? membersFromIds(Object(value).voters) : identity.members;
  const optional = [removed, history, origin].filter((number) => number !== null);
  const numbers = [format, node, incarnation, identity.version, ...optional];
  const isValid =
    numbers.every((number) => Number.isSafeInteger(number)) &&
    format >= 1 &&
    typeof cluster === 'string' &&
    typeof identity.hasLog === 'boolean' &&
    (identity.machine === undefined || typeof identity.machine === 'string') &&
    (listens === null ||
      [listens.peer, listens.client, listens.events].every((it) => typeof it === 'string'));
  if (!isValid || !Array.isArray(members) || !members.every(isStoredMember)) return null;
  return { ...identity, members };
}

function membersFromIds(voters: unknown): readonly Member[] | null {
  if (!Array.isArray(voters)) return null;
  return voters.map((id) => ({ id, peer: '', client: '', events: '', incarnation: null }));
}

/**
 * @param version the cluster version that the data at `path` requires.
 * @throws {StorageError} TOO_NEW if this node does not support that version.
 */
export function checkVersionSupported(
  path: string,
  version: number,
  maxSupportedVersion: number = NEWEST_VERSION,
): void {
  if (version <= maxSupportedVersion) return;
  throw new StorageError(
    'TOO_NEW',
    `${path} requires cluster version ${version}, but this node supports at most version ` +
      `${maxSupportedVersion}: ${upgradeAdvice(version)}`,
  );
}

function checkOwnerAndUpgrade(
  stored: Identity,
  expected: ExpectedIdentity,
  path: string,
): Identity {
  if (stored.cluster !== expected.cluster || stored.node !== expected.node) {
    throw new StorageError(
      'FOREIGN',
      `${path} belongs to node ${stored.node} of cluster "${stored.cluster}", not to node ${expected.node} of "${expected.cluster}": give this node its own directory, or correct its ID or its "cluster" setting`,
    );
  }
  if (stored.removed !== null && !expected.joinEndpoints) {
    throw new StorageError(
      'REMOVED',
      `${path} belongs to node ${stored.node}, which was removed from its cluster (entry ${stored.removed}): start it with --join and the client endpoint of a member to add it again, or add a new node with a new ID or an empty directory`,
    );
  }
  if (stored.format > 1) return stored;
  const members = stored.members.map((member) => {
    const configured = expected.members.find(({ id }) => id === member.id);
    if (configured) return configured;
    const ids = stored.members.map(({ id }) => id).join(', ');
    throw new StorageError(
      'FOREIGN',
      `${path} was written by an earlier version for a cluster of nodes ${ids}, but the ` +
        `configuration has no endpoints for node ${member.id}: list the same nodes for this ` +
        'one start, so that the directory can be upgraded',
    );
  });
  return { ...stored, members };
}

/** Returns the JSON object to store, in the oldest format that can represent the identity. */
export function toStoredIdentity(identity: Omit<Identity, 'format'>): object {
  const { version, history, origin, ...required } = identity;
  return {
    ...required,
    ...(history !== null && { history }),
    ...(origin !== null && { origin }),
    ...(version === OLDEST_VERSION ? { format: FORMAT } : { format: FORMAT_WITH_VERSION, version }),
  };
}

export function writeIdentity(root: Disk, identity: Identity): Promise<void> {
  return replaceFile(
    root,
    IDENTITY_FILE,
    IDENTITY_TEMP_FILE,
    JSON.stringify(toStoredIdentity(identity), null, 2),
  );
}

/**
 * Returns the error for a missing or invalid identity file. The file holds no votes or entries, so
 * it is safe to repair or re-create.
 */
function identityError(path: string, detail: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path}: ${detail}. The log may be intact. Repair the file or restore this node's own copy ` +
      `of it, never that of another node. raftmq doctor ${path} --config FILE prints the ` +
      'correct content if it can be derived from the log',
  );
}
