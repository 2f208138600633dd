import {
  NEWEST_VERSION,
  OLDEST_VERSION,
  upgradeAdvice,
} from '../../raft/membership/cluster-version.ts';
import { isStoredMember } from '../../raft/membership/codec.ts';
import type { Index, Member, NodeId } from '../../raft/types.ts';
import { decodeText } from '../../util/decode.ts';
import { StorageError } from '../../util/errors.ts';
import { readJson } from '../../util/json.ts';
import type { Disk } from '../fs/disk.ts';
import { readFile, replaceFile } from '../fs/files.ts';
import { type LogOwner, segmentId } from '../wal/segment.ts';
import { createLog } from '../wal/segment-writer.ts';

/**
 * `identity.json` says whose data directory this is, and from which members its cluster began. It is
 * written twice: first with `hasLog` false, before anything else; then with `hasLog` true, once an
 * empty log is durable. Nobody gets the directory before that, so as long as `hasLog` is false
 * nothing was ever stored there, and once it is true a directory without a log has lost one. Later
 * it is only written when the cluster removes the node, takes it back, switches on another version or
 * gets its history.
 */
export type Identity = LogOwner & {
  readonly format: number;
  /** The configuration before the first entry of the log: its voters. None if the node was added. */
  readonly members: readonly Member[];
  /** Where a node that was added listens, until its log says so. */
  readonly listens: Endpoints | null;
  /** The entry of the configuration by which the cluster has removed the node. */
  readonly removed: Index | null;
  /** What the cluster has switched on: an older program must not touch the directory. */
  readonly version: number;
  readonly history: number | null;
  /** Of a restored or recovered node: the checksum of the snapshot that it began with, which tells histories apart. */
  readonly origin: number | null;
  readonly hasLog: boolean;
};

export type Endpoints = Pick<Member, 'peer' | 'client' | 'events'>;

export type ExpectedIdentity = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly members: readonly Member[];
  /** Where a node listens that is to be added to a cluster; null for one that founds it. */
  readonly joinEndpoints?: Endpoints | null;
  /** Up to which version of the cluster the program speaks; all that it knows if left out. */
  readonly version?: number;
  readonly origin?: number;
};

export function toInitialMembers(
  nodes: readonly (Endpoints & { readonly id: NodeId })[],
): readonly Member[] {
  return nodes.map(({ id, peer, client, events }) => {
    return { id, peer, client, events, incarnation: null };
  });
}

export const IDENTITY_FILE = 'identity.json';
export const IDENTITY_TEMP_FILE = 'identity.json.tmp';
/** 1 held the ids of the voters only: nothing could be added to them. */
const FORMAT = 2;
/** Of a cluster above version 1: programs that know no versions refuse the directory by that. */
const FORMAT_WITH_VERSION = 3;

/** Makes sure that the directory belongs to this node, and has a log. A new directory is given both. */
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

/** What a start finds, null if nothing; refuses what it must not go on with, and changes nothing. */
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
  checkFormat(stored, root.path);
  checkVersionSupported(root.path, stored.version, expected?.version);
  const checked = expected === null ? stored : checkOwnerAndUpgrade(stored, expected, root.path);
  if (stored.hasLog && !hasSegments) {
    throw missingLogError(wal.path, `${IDENTITY_FILE} says that there is a log, but it is gone`);
  }
  return checked;
}

/** @throws {StorageError} CORRUPT, naming what is wrong with it. */
export function parseIdentity(bytes: Uint8Array, path: string): Identity {
  const decoded = decodeText(bytes);
  if ('problem' in decoded) throw unreadableError(path, decoded.problem);
  const read = readJson(decoded.text);
  if ('problem' in read) throw unreadableError(path, `it is not JSON: ${read.problem}`);
  const identity = validateIdentity(read.value);
  if (identity === null) throw unreadableError(path, 'what it says is not whole');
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
    (listens === null || isEndpoints(listens));
  if (!isValid || !Array.isArray(members) || !members.every(isStoredMember)) return null;
  return { ...identity, members };
}

function membersFromIds(voters: unknown): readonly Member[] | null {
  if (!Array.isArray(voters)) return null;
  return voters.map((id) => ({ id, peer: '', client: '', events: '', incarnation: null }));
}

/** @param version that the cluster of what is stored at `path` has switched on. @param spoken by the program. */
export function checkVersionSupported(
  path: string,
  version: number,
  maxSupportedVersion: number = NEWEST_VERSION,
): void {
  if (version <= maxSupportedVersion) return;
  throw new StorageError(
    'TOO_NEW',
    `${path} is of a cluster that has switched to version ${version}, and this program speaks version ${maxSupportedVersion} at most: ${upgradeAdvice(version)}`,
  );
}

function checkFormat({ format }: Identity, path: string): void {
  if (format <= FORMAT_WITH_VERSION) return;
  throw new StorageError(
    'TOO_NEW',
    `${path} has format ${format}, this program knows ${FORMAT_WITH_VERSION}: start the version that wrote it, or a newer one`,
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
      `${path} belongs to node ${stored.node} of cluster "${stored.cluster}", not to node ${expected.node} of "${expected.cluster}": give this node a directory of its own, or correct the configuration`,
    );
  }
  if (stored.removed !== null && !expected.joinEndpoints) {
    throw new StorageError(
      'REMOVED',
      `${path} is of node ${stored.node}, which was removed from its cluster (entry ${stored.removed}): start it with --join and the client endpoint of a member to add it again, or bring in another node, under a new id or with an empty directory`,
    );
  }
  if (stored.format > 1) return stored;
  const members = stored.members.map((member) => {
    const configured = expected.members.find(({ id }) => id === member.id);
    if (configured) return configured;
    const ids = stored.members.map(({ id }) => id).join(', ');
    throw new StorageError(
      'FOREIGN',
      `${path} was written by an earlier version, for a cluster of nodes ${ids}, and the configuration does not say where node ${member.id} is: name the same nodes once more for this start`,
    );
  });
  return { ...stored, members };
}

/** What the file holds, in the oldest format that can hold it. */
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

function isEndpoints(value: unknown): value is Endpoints {
  if (typeof value !== 'object' || value === null) return false;
  const { peer, client, events } = value as Record<string, unknown>;
  return [peer, client, events].every((endpoint) => typeof endpoint === 'string');
}

function unreadableError(path: string, reason: string): StorageError {
  return identityError(path, `${IDENTITY_FILE} cannot be read: ${reason}`);
}

/** The file can be mended or made again, and nothing that the node promised is in it. */
function identityError(path: string, detail: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path}: ${detail}. The log may be whole: mend that file, or put back a copy of it from this directory, never that of another node; raftmq doctor ${path} --config FILE says what it has to say, as far as the log proves it`,
  );
}

function missingLogError(path: string, detail: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path}: ${detail}. What this node promised may be lost, so it must not go on under its name: put the missing files back, or retire this node and bring in a new one under another id`,
  );
}
