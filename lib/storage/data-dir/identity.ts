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
import { type Owner, segmentId } from '../wal/segment.ts';
import { createLog } from '../wal/segment-writer.ts';

/**
 * `identity.json` says whose data directory this is, and from which members its cluster began. It is
 * written twice: first with `hasLog` false, before anything else; then with `hasLog` true, once an
 * empty log is durable. Nobody gets the directory before that, so as long as `hasLog` is false
 * nothing was ever stored there, and once it is true a directory without a log has lost one. Later
 * it is only written when the cluster removes the node, takes it back, switches on another version or
 * gets its history.
 */
export type Identity = Owner & {
  readonly format: number;
  /** The configuration before the first entry of the log: its voters. None if the node was added. */
  readonly members: readonly Member[];
  /** Where a node that was added listens, until its log says so. */
  readonly listens: Places | null;
  /** The entry of the configuration by which the cluster has removed the node. */
  readonly removed: Index | null;
  /** What the cluster has switched on: an older program must not touch the directory. */
  readonly version: number;
  readonly history: number | null;
  /** Of a restored or recovered node: the checksum of the snapshot that it began with, which tells histories apart. */
  readonly origin: number | null;
  readonly hasLog: boolean;
};

export type Places = Pick<Member, 'peer' | 'client' | 'events'>;

export type Applicant = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly members: readonly Member[];
  /** Where a node listens that is to be added to a cluster; null for one that founds it. */
  readonly joins?: Places | null;
  /** Up to which version of the cluster the program speaks; all that it knows if left out. */
  readonly version?: number;
  readonly origin?: number;
};

export function foundersOf(
  nodes: readonly (Places & { readonly id: NodeId })[],
): readonly Member[] {
  return nodes.map(({ id, peer, client, events }) => {
    return { id, peer, client, events, incarnation: null };
  });
}

export const NAME = 'identity.json';
export const TEMPORARY = 'identity.json.tmp';
/** 1 held the ids of the voters only: nothing could be added to them. */
const FORMAT = 2;
/** Of a cluster above version 1: programs that know no versions refuse the directory by that. */
const FORMAT_WITH_VERSION = 3;

/** Makes sure that the directory belongs to this node, and has a log. A new directory is given both. */
export async function establishIdentity(
  root: Disk,
  wal: Disk,
  applicant: Applicant,
  newIncarnation: number,
): Promise<Identity> {
  const found = await findIdentity(root, wal, applicant);
  if (found?.hasLog) {
    const established = { ...found, removed: null };
    if (found.format < FORMAT || found.removed !== null) await writeIdentity(root, established);
    return established;
  }
  const { cluster, node, members, joins = null, origin = null } = applicant;
  const identity = found ?? {
    format: FORMAT,
    cluster,
    node,
    incarnation: newIncarnation,
    hasLog: false,
    ...FRESH,
    origin,
    members: joins ? [] : members,
    listens: joins,
  };
  if (found === null) await writeIdentity(root, identity);
  await createLog(wal, identity);
  const established = { ...identity, hasLog: true };
  await writeIdentity(root, established);
  return established;
}

const FRESH = { removed: null, version: OLDEST_VERSION, history: null };

/** What a start finds, null if nothing; refuses what it must not go on with, and changes nothing. */
export async function findIdentity(
  root: Disk,
  wal: Disk,
  applicant: Applicant | null,
): Promise<Identity | null> {
  const hasSegments = (await wal.list()).some((name) => segmentId(name) !== null);
  const bytes = await readFile(root, NAME);
  if (bytes === null) {
    if (hasSegments) throw withoutIdentity(root.path, `there is a log, but no ${NAME}`);
    return null;
  }
  const found = parseIdentity(bytes, root.path);
  checkFormat(found, root.path);
  refuseIfOutdated(root.path, found.version, applicant?.version);
  const completed = applicant === null ? found : complete(found, applicant, root.path);
  if (found.hasLog && !hasSegments) {
    throw lost(wal.path, `${NAME} says that there is a log, but it is gone`);
  }
  return completed;
}

/** @throws {StorageError} CORRUPT, naming what is wrong with it. */
export function parseIdentity(bytes: Uint8Array, path: string): Identity {
  const decoded = decodeText(bytes);
  if ('problem' in decoded) throw unreadable(path, decoded.problem);
  const read = readJson(decoded.text);
  if ('problem' in read) throw unreadable(path, `it is not JSON: ${read.problem}`);
  const identity = readIdentityIn(read.value);
  if (identity === null) throw unreadable(path, 'what it says is not whole');
  return identity;
}

function readIdentityIn(value: unknown): Identity | null {
  if (typeof value !== 'object' || value === null) return null;
  const identity = { ...FRESH, listens: null, origin: null, ...value } as Identity;
  const { format, cluster, node, incarnation, listens, removed, history, origin } = identity;
  if (typeof format === 'number' && format > FORMAT_WITH_VERSION) return identity;
  const members = format === 1 ? withoutPlaces(Object(value).voters) : identity.members;
  const known = [removed, history, origin].filter((one) => one !== null);
  const numbers = [format, node, incarnation, identity.version, ...known];
  const isSound =
    numbers.every((one) => Number.isSafeInteger(one)) &&
    format >= 1 &&
    typeof cluster === 'string' &&
    typeof identity.hasLog === 'boolean' &&
    (listens === null || isPlaces(listens));
  if (!isSound || !Array.isArray(members) || !members.every(isStoredMember)) return null;
  return { ...identity, members };
}

function withoutPlaces(voters: unknown): readonly Member[] | null {
  if (!Array.isArray(voters)) return null;
  return voters.map((id) => ({ id, peer: '', client: '', events: '', incarnation: null }));
}

/** @param version that the cluster of what is stored at `path` has switched on. @param spoken by the program. */
export function refuseIfOutdated(
  path: string,
  version: number,
  spoken: number = NEWEST_VERSION,
): void {
  if (version <= spoken) return;
  throw new StorageError(
    'TOO_NEW',
    `${path} is of a cluster that has switched to version ${version}, and this program speaks version ${spoken} at most: ${upgradeAdvice(version)}`,
  );
}

function checkFormat({ format }: Identity, path: string): void {
  if (format <= FORMAT_WITH_VERSION) return;
  throw new StorageError(
    'TOO_NEW',
    `${path} has format ${format}, this program knows ${FORMAT_WITH_VERSION}: start the version that wrote it, or a newer one`,
  );
}

function complete(found: Identity, wanted: Applicant, path: string): Identity {
  if (found.cluster !== wanted.cluster || found.node !== wanted.node) {
    throw new StorageError(
      'FOREIGN',
      `${path} belongs to node ${found.node} of cluster "${found.cluster}", not to node ${wanted.node} of "${wanted.cluster}": give this node a directory of its own, or correct the configuration`,
    );
  }
  if (found.removed !== null && !wanted.joins) {
    throw new StorageError(
      'REMOVED',
      `${path} is of node ${found.node}, which was removed from its cluster (entry ${found.removed}): start it with --join and the client endpoint of a member to add it again, or bring in another node, under a new id or with an empty directory`,
    );
  }
  if (found.format > 1) return found;
  const members = found.members.map((member) => {
    const known = wanted.members.find(({ id }) => id === member.id);
    if (known) return known;
    const ids = found.members.map(({ id }) => id).join(', ');
    throw new StorageError(
      'FOREIGN',
      `${path} was written by an earlier version, for a cluster of nodes ${ids}, and the configuration does not say where node ${member.id} is: name the same nodes once more for this start`,
    );
  });
  return { ...found, members };
}

/** What the file holds, in the oldest format that can hold it. */
export function formatted(identity: Omit<Identity, 'format'>): object {
  const { version, history, origin, ...always } = identity;
  return {
    ...always,
    ...(history !== null && { history }),
    ...(origin !== null && { origin }),
    ...(version === OLDEST_VERSION ? { format: FORMAT } : { format: FORMAT_WITH_VERSION, version }),
  };
}

export function writeIdentity(root: Disk, identity: Identity): Promise<void> {
  return replaceFile(root, NAME, TEMPORARY, JSON.stringify(formatted(identity), null, 2));
}

function isPlaces(value: unknown): value is Places {
  if (typeof value !== 'object' || value === null) return false;
  const { peer, client, events } = value as Record<string, unknown>;
  return [peer, client, events].every((endpoint) => typeof endpoint === 'string');
}

function unreadable(path: string, why: string): StorageError {
  return withoutIdentity(path, `${NAME} cannot be read: ${why}`);
}

/** The file can be mended or made again, and nothing that the node promised is in it. */
function withoutIdentity(path: string, found: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path}: ${found}. The log may be whole: mend that file, or put back a copy of it from this directory, never that of another node; raftmq doctor ${path} --config FILE says what it has to say, as far as the log proves it`,
  );
}

function lost(path: string, found: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path}: ${found}. What this node promised may be lost, so it must not go on under its name: put the missing files back, or retire this node and bring in a new one under another id`,
  );
}
