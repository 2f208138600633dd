import type { Input } from '../../raft/input.ts';
import { readRecords } from '../../raft/log/entry.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { checksum, checksumRange } from '../../util/checksum.ts';
import { readU32, writeU32 } from '../../util/little-endian.ts';
import * as is from '../codec.ts';
import { unpackAt } from '../msgpack/decode.ts';
import { pack } from '../msgpack/encode.ts';
import { asBuffer } from '../msgpack/walk.ts';
import { quote } from '../quote.ts';
import {
  BATCH_ITEMS_MAX,
  decodeItems,
  encodeItems,
  type ForwardedItem,
  type ReceivedForwardedItem,
  splitIntoBatches,
} from './forwarded-batch.ts';
import {
  CLUSTER_LENGTH_MAX,
  type ClusterInfo,
  type FromPeer,
  HANDSHAKE_CODECS,
  type Hello,
  type PeerRejection,
  type VersionInfo,
} from './handshake.ts';
import { createRaftMessageCodecs, encodeBody } from './raft-messages.ts';

/** Who a node is, towards its peers. A wiped node comes back with another incarnation. */
export type NodeIdentity = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: number;
  /** Up to which version of the cluster it speaks; all that this program knows if left out. */
  readonly version?: number;
  /** Which run of the node it is: no two have the same. Larger for one that was started later. */
  readonly processId?: number;
  /** The history of its cluster, as far as it knew when it was started; null or none if it did not. */
  readonly clusterId?: number | null;
  /** The checksum of the snapshot that it began with, if it was restored or recovered. */
  readonly origin?: number | null;
};

/** What comes as a run of bytes beside the fields, which say how many there are in it. */
function inBody<T extends { readonly length: number }>(
  noun: string,
  read: (body: Buffer, count: number, fields: is.FieldReader) => T | string,
  length = is.index,
): is.Codec<T> {
  return {
    encode: (fields, items) => void fields.push(items.length),
    decode(fields) {
      const count = length.decode(fields);
      const items = read(fields.takeBody() ?? NO_BYTES, count, fields);
      if (typeof items === 'string') throw new is.FieldError(items);
      if (items.length === count) return items;
      throw new is.FieldError(`expected ${count} ${noun} in the body, found ${items.length}`);
    },
  };
}

const NO_BYTES = Buffer.alloc(0);
/** Their checksums were made by their leader. */
const ENTRIES = inBody('entries', (body, _, { recordBytesMax }) =>
  readRecords(body, recordBytesMax),
);
const CHUNK = inBody<Uint8Array>('bytes', (body) => body);
/** Requests or replies of clients; `token` is the name that a follower has for each. */
const ITEMS = inBody<readonly ReceivedForwardedItem[]>(
  'items',
  decodeItems,
  is.integer(1, BATCH_ITEMS_MAX),
);

const INDEX_IF_LEADER: is.Codec<Index | null> = {
  encode: (fields, index) => void fields.push(index !== null, index ?? 0),
  decode(fields) {
    const hasIndex = is.boolean.decode(fields);
    const index = is.index.decode(fields);
    return hasIndex ? index : null;
  },
};

/** All mail, each kind with its fields. */
const CODECS = {
  ...createRaftMessageCodecs(ENTRIES, CHUNK),
  ...HANDSHAKE_CODECS,
  /** Requests of clients that a follower passes on to the leader, as they came. */
  Forward: is.record({ items: ITEMS }),
  /** The leader's replies to those, with the id of the client's request inside. */
  Answer: is.record({ items: ITEMS }),
  /** Reads that wait at a node which does not lead: how far must it have applied? By its lease, if they trust it. */
  AskIndex: is.record({ internalId: is.safeUint, byLease: is.boolean }),
  /** What was asked for, or null from a node that does not lead. */
  Index: is.record({ internalId: is.safeUint, index: INDEX_IF_LEADER }),
};

type Kind = keyof typeof CODECS;
type Payload = {
  [Name in Kind]: { readonly kind: Name } & is.ValueOf<(typeof CODECS)[Name]>;
}[Kind];

/** What a message is called on the wire. A number is never used again for anything else. */
export const OPCODES = {
  PreVote: 1,
  PreVoteReply: 2,
  RequestVote: 3,
  RequestVoteReply: 4,
  AppendEntries: 5,
  AppendEntriesReply: 6,
  Heartbeat: 7,
  HeartbeatReply: 8,
  InstallSnapshot: 10,
  InstallSnapshotReply: 11,
  TimeoutNow: 9,
  Forward: 16,
  Answer: 17,
  Refused: 18,
  AskIndex: 19,
  Index: 20,
  Introduction: 21,
  Speaks: 22,
  Belongs: 23,
} as const satisfies Record<Kind, number>;

const PAYLOAD = is.variant<Payload, 'kind'>('kind', CODECS, OPCODES);

export type Forward = FromPeer<'Forward', typeof CODECS.Forward>;
export type ForwardReply = FromPeer<'Answer', typeof CODECS.Answer>;
export type ReadIndex = FromPeer<'AskIndex', typeof CODECS.AskIndex>;
export type ReadIndexReply = FromPeer<'Index', typeof CODECS.Index>;

/** What arrived. `incarnation` is the sender's: whether it is the one we know, the caller decides. */
export type PeerMessage =
  | (Input<'Received'> & { readonly incarnation: number })
  | Forward
  | ForwardReply
  | ReadIndex
  | ReadIndexReply
  | Hello
  | VersionInfo
  | ClusterInfo
  | PeerRejection;

/** Where that stands in a header, before the fields of the message. */
const OPCODE_INDEX = 5;
const CHECKSUM_BYTES = 4;
const EMPTY_CHECKSUM = Buffer.alloc(CHECKSUM_BYTES);
/** What comes in a run of these has no checksums of its own. */
const CHECKSUM_COVERS_BODY: ReadonlySet<unknown> = new Set([
  OPCODES.Forward,
  OPCODES.Answer,
  OPCODES.InstallSnapshot,
]);

/**
 * Mail between nodes, one ZeroMQ message each:
 *
 *     frame 0   msgpack array, then u32 (little-endian): CRC-32
 *               [version, cluster, from, to, incarnation, opcode, ...fields of the message]
 *     frame 1   with entries, requests or answers only: the run of them; of a snapshot a chunk
 *
 * Records in a run of entries carry their own checksums, made once by the leader; the CRC covers
 * frame 0, and the run as well where that has none.
 *
 * The version of a message of the core is what its sender knows the cluster to have switched on
 * (features.ts). A program that does not speak it reads none of it: it cannot follow, acknowledge or
 * be elected, whatever it is told. All other mail has the first version, by which programs of all
 * versions introduce themselves and are refused.
 */
export function encodePeerMessage<Name extends Kind>(
  kind: Name,
  value: is.ValueOf<(typeof CODECS)[Name]>,
  to: NodeId,
  { cluster, node, incarnation }: NodeIdentity,
  body?: Uint8Array | null,
  version: number = OLDEST_VERSION,
): Uint8Array[] {
  const opcode = OPCODES[kind];
  const fields: unknown[] = [version, cluster, node, to, incarnation, opcode];
  CODECS[kind].encode(fields, value as never);
  const header = Buffer.concat([pack(fields), EMPTY_CHECKSUM]);
  writeU32(header, header.length - CHECKSUM_BYTES, computeChecksum(header, opcode, body));
  return body ? [header, body] : [header];
}

function computeChecksum(header: Buffer, opcode: unknown, body?: Uint8Array | null): number {
  const sum = checksumRange(header, 0, header.length - CHECKSUM_BYTES);
  return body && CHECKSUM_COVERS_BODY.has(opcode) ? checksum(body, sum) : sum;
}

/** Those of a message of the core; `version` is what the sender's cluster has switched on. */
export function encodeRaftMessage(
  { to, message }: Envelope,
  identity: NodeIdentity,
  version?: number,
): Uint8Array[] {
  return encodePeerMessage(
    message.kind,
    message as never,
    to,
    identity,
    encodeBody(message),
    version,
  );
}

/** The messages that pass requests on to the leader: one, unless they are very many or large. */
export const encodeForward = createForwardEncoder('Forward');
export const encodeForwardReply = createForwardEncoder('Answer');

function createForwardEncoder(kind: 'Forward' | 'Answer') {
  return (items: readonly ForwardedItem[], to: NodeId, identity: NodeIdentity): Uint8Array[][] =>
    splitIntoBatches(items).map((part) => {
      return encodePeerMessage(kind, { items: part } as never, to, identity, encodeItems(part));
    });
}

/** The frames that answer a node that is not taken, sealed for its own cluster. */
export function encodeRejection(
  { from, cluster, incarnation }: Pick<Hello, 'from' | 'cluster' | 'incarnation'>,
  reason: PeerRejection['reason'],
  details: Pick<PeerRejection, 'index' | 'version' | 'processId'>,
  identity: NodeIdentity,
): Uint8Array[] {
  const rejection = {
    reason,
    rejectedIncarnation: incarnation,
    cluster: identity.cluster,
    ...details,
  };
  return encodePeerMessage('Refused', rejection, from, { ...identity, cluster });
}

/** Longest frame 0 to look at: a part of a snapshot has up to 900 bytes for each member. */
const HEADER_BYTES_MAX = 1 << 18;
/** ZeroMQ reads this much at a time from a connection. */
const BATCH_BYTES = 8192;

/**
 * Reads what a peer of our cluster sent us, or says why it is no mail.
 * A short run is copied, because a received buffer keeps its whole receive batch in memory.
 */
export function decodePeerMessage(
  frames: readonly Uint8Array[],
  identity: NodeIdentity,
  limits: { readonly recordBytes: number },
): PeerMessage | string {
  const [header, received] = frames;
  if (!header || frames.length > 2)
    return `a peer message must have 1 or 2 frames, not ${frames.length}`;
  if (header.length > HEADER_BYTES_MAX) return `header is too large: ${header.length} bytes`;
  const items = decodeHeader(asBuffer(header), received, identity.version ?? NEWEST_VERSION);
  if (typeof items === 'string') return items;
  const addressError = validateAddressing(items, identity);
  if (addressError !== null) return addressError;
  const cluster = items[1] as string;
  const from = items[2] as NodeId;
  const incarnation = items[4] as number;
  const isShared = received !== undefined && received.length <= BATCH_BYTES;
  const body = isShared ? Buffer.from(received) : received && asBuffer(received);
  const fields = new is.FieldReader(items, undefined, OPCODE_INDEX, body);
  fields.recordBytesMax = limits.recordBytes;
  const payload = is.tryDecodeFields(PAYLOAD, fields);
  if (typeof payload === 'string')
    return `invalid ${opcodeName(items[OPCODE_INDEX])} from node ${from}: ${payload}`;
  if (payload.kind === 'Introduction') return { ...payload, from, incarnation, cluster };
  if (OPCODES[payload.kind] >= OPCODES.Forward)
    return { ...payload, from, incarnation } as PeerMessage;
  return { kind: 'Received', from, incarnation, message: payload as Message };
}

function opcodeName(opcode: unknown): string {
  return Object.entries(OPCODES).find(([, known]) => known === opcode)?.[0] ?? 'mail';
}

/** The fields of the header, or what is wrong. */
function decodeHeader(
  header: Buffer,
  body: Uint8Array | undefined,
  maxSupportedVersion: number,
): readonly unknown[] | string {
  const unpacked = unpackAt(header, 0);
  if (typeof unpacked === 'string') return `header is not valid msgpack: ${unpacked}`;
  const { value, end } = unpacked;
  if (end !== header.length - CHECKSUM_BYTES) return 'header does not end with a checksum';
  if (!Array.isArray(value)) return 'header is not an array';
  const version: unknown = value[0];
  if (!is.isUint(version) || version < OLDEST_VERSION || version > maxSupportedVersion) {
    return (
      `unsupported message version ${quote(version)}: this node supports versions up to ` +
      `${maxSupportedVersion}; upgrade it if the sender runs a newer release`
    );
  }
  const isIntact = readU32(header, end) === computeChecksum(header, value[OPCODE_INDEX], body);
  return isIntact ? value : 'message checksum mismatch';
}

/** Why mail with this head is not for us, or not from a peer. Whoever dials the wrong cluster is to be told. */
function validateAddressing(
  items: readonly unknown[],
  { cluster, node }: NodeIdentity,
): string | null {
  // by their places: an array is slower to take apart
  const { 1: senderCluster, 2: from, 3: to, 4: incarnation, [OPCODE_INDEX]: opcode } = items;
  const isHello = opcode === OPCODES.Introduction;
  const isValidName =
    typeof senderCluster === 'string' && senderCluster.length <= CLUSTER_LENGTH_MAX;
  if (senderCluster !== cluster && !(isHello && isValidName)) {
    return `message is from cluster ${quote(senderCluster)}, expected ${quote(cluster)}`;
  }
  if (!is.isUint(from) || from < 1 || from > is.NODE_MAX) return 'message has no valid sender ID';
  if (!is.isUint(incarnation)) return `message from node ${from} has no incarnation`;
  if (to !== node) {
    return (
      `node ${from} of cluster ${quote(senderCluster)} addressed a message to node ${quote(to)}, ` +
      `but this is node ${node}; correct the addresses in the sender's configuration`
    );
  }
  const isDuplicateId = from === node && !isHello && opcode !== OPCODES.Refused;
  return isDuplicateId
    ? `duplicate node ID: received a message from another node with ID ${node}`
    : null;
}
