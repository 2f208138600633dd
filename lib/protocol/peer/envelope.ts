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
import { packScalars } from '../msgpack/fast-write.ts';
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
import { REPORT, type Report } from './node-report.ts';
import { createRaftMessageCodecs, encodeBody } from './raft-messages.ts';

/** Identifies a node to its peers. A node that loses its data gets a new incarnation. */
export type NodeIdentity = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: number;
  /** The highest cluster version that the node supports. The default is the newest one. */
  readonly version?: number;
  /**
   * Uniquely identifies this start of the node; it is not the OS PID. A later start has a larger
   * ID.
   */
  readonly processId?: number;
  /** The cluster ID that the node knew at startup. Null or absent if it knew none. */
  readonly clusterId?: number | null;
  /** The checksum of the snapshot from which the node was restored or recovered, if any. */
  readonly origin?: number | null;
};

/** Creates a codec for items that are sent in the body frame. The header holds only their count. */
function createBodyCodec<T extends { readonly length: number }>(
  noun: string,
  read: (body: Buffer, count: number, fields: is.FieldReader) => T | string,
  countCodec = is.index,
): is.Codec<T> {
  return {
    encode: (fields, items) => void fields.push(items.length),
    decode(fields) {
      const count = countCodec.decode(fields);
      const items = read(fields.takeBody() ?? NO_BYTES, count, fields);
      if (typeof items === 'string') throw new is.FieldError(items);
      if (items.length === count) return items;
      throw new is.FieldError(
        `wrong number of ${noun} in the body: expected ${count}, found ${items.length}`,
      );
    },
  };
}

const NO_BYTES = Buffer.alloc(0);
/** Log records, each with the checksum that the leader computed when it created the entry. */
const ENTRIES = createBodyCodec('entries', (body, _, { recordBytesMax }) =>
  readRecords(body, recordBytesMax),
);
const SNAPSHOT_CHUNK = createBodyCodec<Uint8Array>('bytes', (body) => body);
/** Forwarded requests or their replies. `internalId` is the follower's ID for each request. */
const FORWARDED_ITEMS = createBodyCodec<readonly ReceivedForwardedItem[]>(
  'items',
  decodeItems,
  is.integer(1, BATCH_ITEMS_MAX),
);

const OPTIONAL_INDEX: is.Codec<Index | null> = {
  encode: (fields, index) => void fields.push(index !== null, index ?? 0),
  decode(fields) {
    const hasIndex = is.boolean.decode(fields);
    const index = is.index.decode(fields);
    return hasIndex ? index : null;
  },
};

/** The codec of every kind of peer message. */
const CODECS = {
  ...createRaftMessageCodecs(ENTRIES, SNAPSHOT_CHUNK),
  ...HANDSHAKE_CODECS,
  /** Client requests that a follower forwards to the leader unchanged. */
  Forward: is.struct({ items: FORWARDED_ITEMS }),
  /** The leader's replies to forwarded requests. Each already contains the client's request ID. */
  ForwardReply: is.struct({ items: FORWARDED_ITEMS }),
  /** Requests the leader's read index. With `byLease`, the leader may rely on its lease. */
  ReadIndex: is.struct({ internalId: is.safeUint, byLease: is.boolean }),
  /** Returns the read index, or null if the sender is not the leader. */
  ReadIndexReply: is.struct({ internalId: is.safeUint, index: OPTIONAL_INDEX }),
  NodeReport: is.struct({ report: REPORT }),
};

type Kind = keyof typeof CODECS;
type Payload = {
  [Name in Kind]: { readonly kind: Name } & is.ValueOf<(typeof CODECS)[Name]>;
}[Kind];

/** The wire code of each message kind. A code must never be reused. */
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
  ForwardReply: 17,
  PeerRejection: 18,
  ReadIndex: 19,
  ReadIndexReply: 20,
  Hello: 21,
  VersionInfo: 22,
  ClusterInfo: 23,
  NodeReport: 24,
} as const satisfies Record<Kind, number>;

const PAYLOAD = is.variant<Payload, 'kind'>('kind', CODECS, OPCODES);

export type Forward = FromPeer<'Forward', typeof CODECS.Forward>;
export type ForwardReply = FromPeer<'ForwardReply', typeof CODECS.ForwardReply>;
export type ReadIndex = FromPeer<'ReadIndex', typeof CODECS.ReadIndex>;
export type ReadIndexReply = FromPeer<'ReadIndexReply', typeof CODECS.ReadIndexReply>;
type NodeReport = FromPeer<'NodeReport', typeof CODECS.NodeReport>;

/** A decoded peer message. The caller must check the sender's `incarnation`. */
export type PeerMessage =
  | (Input<'Received'> & { readonly incarnation: number })
  | Forward
  | ForwardReply
  | ReadIndex
  | ReadIndexReply
  | NodeReport
  | Hello
  | VersionInfo
  | ClusterInfo
  | PeerRejection;

/** The index of the opcode in the header. The message's own fields follow it. */
const OPCODE_INDEX = 5;
const CHECKSUM_BYTES = 4;
const EMPTY_CHECKSUM = Buffer.alloc(CHECKSUM_BYTES);
/** The messages whose body has no checksums of its own, so the header's checksum covers it. */
const CHECKSUM_COVERS_BODY: ReadonlySet<unknown> = new Set([
  OPCODES.Forward,
  OPCODES.ForwardReply,
  OPCODES.InstallSnapshot,
]);

/**
 * Encodes a peer message as the frames of one ZeroMQ message:
 *
 *     frame 0   header: a msgpack array, then its CRC-32 (u32, little-endian)
 *               [version, cluster, from, to, incarnation, opcode, ...message fields]
 *     frame 1   optional body: log records, forwarded requests or replies, or a snapshot chunk
 *
 * Log records carry their own checksums, which the leader computes once. The CRC covers the header
 * and any other kind of body.
 *
 * A Raft message has the cluster version that its sender knows to be enabled
 * (lib/raft/membership/cluster-version.ts). A node that does not support that version discards the
 * message, so it cannot follow, acknowledge or be elected. All other messages have version 1,
 * so that nodes of any version can exchange handshakes and rejections.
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
  const header =
    packScalars(fields, CHECKSUM_BYTES) ?? Buffer.concat([pack(fields), EMPTY_CHECKSUM]);
  writeU32(header, header.length - CHECKSUM_BYTES, computeChecksum(header, opcode, body));
  return body ? [header, body] : [header];
}

function computeChecksum(header: Buffer, opcode: unknown, body?: Uint8Array | null): number {
  const headerChecksum = checksumRange(header, 0, header.length - CHECKSUM_BYTES);
  return body && CHECKSUM_COVERS_BODY.has(opcode) ? checksum(body, headerChecksum) : headerChecksum;
}

/** Encodes a Raft message. `version` is the cluster version that the sender knows to be enabled. */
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

export function encodeNodeReport(report: Report, to: NodeId, identity: NodeIdentity): Uint8Array[] {
  return encodePeerMessage('NodeReport', { report }, to, identity);
}

/**
 * Encodes requests for the leader. The result is one message unless they exceed the batch limits.
 */
export const encodeForward = createForwardEncoder('Forward');
export const encodeForwardReply = createForwardEncoder('ForwardReply');

function createForwardEncoder(kind: 'Forward' | 'ForwardReply') {
  return (items: readonly ForwardedItem[], to: NodeId, identity: NodeIdentity): Uint8Array[][] =>
    splitIntoBatches(items).map((batch) => {
      return encodePeerMessage(kind, { items: batch } as never, to, identity, encodeItems(batch));
    });
}

/**
 * Encodes the rejection of a node. The header has the rejected node's cluster name, because that
 * node would otherwise discard the message.
 */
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
  return encodePeerMessage('PeerRejection', rejection, from, { ...identity, cluster });
}

/** The largest header to decode. InstallSnapshot needs up to 900 bytes for each member. */
const HEADER_BYTES_MAX = 1 << 18;

/** Decodes and validates a peer message, or returns an error message. */
export function decodePeerMessage(
  frames: readonly Uint8Array[],
  identity: NodeIdentity,
  limits: { readonly recordBytes: number },
): PeerMessage | string {
  const [header, bodyFrame] = frames;
  if (!header || frames.length > 2)
    return `a peer message must have 1 or 2 frames, not ${frames.length}`;
  if (header.length > HEADER_BYTES_MAX) return `header is too large: ${header.length} bytes`;
  const items = decodeHeader(asBuffer(header), bodyFrame, identity.version ?? NEWEST_VERSION);
  if (typeof items === 'string') return items;
  const addressError = validateAddressing(items, identity);
  if (addressError !== null) return addressError;
  const cluster = items[1] as string;
  const from = items[2] as NodeId;
  const incarnation = items[4] as number;
  const fields = new is.FieldReader(items, OPCODE_INDEX, bodyFrame && asBuffer(bodyFrame));
  fields.recordBytesMax = limits.recordBytes;
  const payload = is.tryDecodeFields(PAYLOAD, fields);
  if (typeof payload === 'string')
    return `invalid ${opcodeName(items[OPCODE_INDEX])} from node ${from}: ${payload}`;
  if (payload.kind === 'Hello') return { from, incarnation, ...payload, cluster };
  if (OPCODES[payload.kind] >= OPCODES.Forward)
    return { from, incarnation, ...payload } as PeerMessage;
  return { kind: 'Received', from, incarnation, message: payload as Message };
}

function opcodeName(opcode: unknown): string {
  return Object.entries(OPCODES).find(([, known]) => known === opcode)?.[0] ?? 'message';
}

/** Verifies the version and the checksum, and returns the header fields or an error message. */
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

/**
 * Returns an error message if the header is not from a peer or not for this node, and otherwise
 * null. A Hello from another cluster passes, so that its sender can receive a rejection.
 */
function validateAddressing(
  items: readonly unknown[],
  { cluster, node }: NodeIdentity,
): string | null {
  // Object destructuring avoids the slower array iterator.
  const { 1: senderCluster, 2: from, 3: to, 4: incarnation, [OPCODE_INDEX]: opcode } = items;
  const isHello = opcode === OPCODES.Hello;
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
  const isDuplicateId = from === node && !isHello && opcode !== OPCODES.PeerRejection;
  return isDuplicateId
    ? `duplicate node ID: received a message from another node with ID ${node}`
    : null;
}
