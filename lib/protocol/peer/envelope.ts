import type { Input } from '../../raft/input.ts';
import { readRecords } from '../../raft/log/entry.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { checksum, checksumOf } from '../../util/checksum.ts';
import { putU32, u32At } from '../../util/little-endian.ts';
import * as is from '../codec.ts';
import { unpackAt } from '../msgpack/decode.ts';
import { pack } from '../msgpack/encode.ts';
import { asBuffer } from '../msgpack/walk.ts';
import { shown } from '../quote.ts';
import {
  decodeItems,
  encodeItems,
  ITEMS_IN_RUN_MAX,
  type Item,
  type ReceivedItem,
  runsOf,
} from './forwarded-batch.ts';
import {
  type Belongs,
  CLUSTER_LENGTH_MAX,
  INTRODUCTIONS,
  type Introduction,
  type Refused,
  type Speaks,
  type Told,
} from './handshake.ts';
import { runOf, shapesOfMessages } from './raft-messages.ts';

/** Who a node is, towards its peers. A wiped node comes back with another incarnation. */
export type Identity = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: number;
  /** Up to which version of the cluster it speaks; all that this program knows if left out. */
  readonly version?: number;
  /** Which run of the node it is: no two have the same. Larger for one that was started later. */
  readonly run?: number;
  /** The history of its cluster, as far as it knew when it was started; null or none if it did not. */
  readonly history?: number | null;
  /** The checksum of the snapshot that it began with, if it was restored or recovered. */
  readonly origin?: number | null;
};

/** What comes as a run of bytes beside the fields, which say how many there are in it. */
function inRun<T extends { readonly length: number }>(
  what: string,
  read: (run: Buffer, count: number, fields: is.Fields) => T | string,
  length = is.index,
): is.Shape<T> {
  return {
    put: (fields, all) => void fields.push(all.length),
    take(fields) {
      const count = length.take(fields);
      const all = read(fields.takeRun() ?? NO_BYTES, count, fields);
      if (typeof all === 'string') throw new is.FieldFault(all);
      if (all.length === count) return all;
      throw new is.FieldFault(`${all.length} ${what} in a run of ${count}`);
    },
  };
}

const NO_BYTES = Buffer.alloc(0);
/** Their checksums were made by their leader. */
const ENTRIES = inRun('entries', (run, _, { recordBytesMax }) => readRecords(run, recordBytesMax));
const CHUNK = inRun<Uint8Array>('bytes', (run) => run);
/** Requests or replies of clients; `token` is the name that a follower has for each. */
const ITEMS = inRun<readonly ReceivedItem[]>('items', decodeItems, is.whole(1, ITEMS_IN_RUN_MAX));

const INDEX_IF_LEADER: is.Shape<Index | null> = {
  put: (fields, index) => void fields.push(index !== null, index ?? 0),
  take(fields) {
    const isNamed = is.flag.take(fields);
    const index = is.index.take(fields);
    return isNamed ? index : null;
  },
};

/** All mail, each kind with its fields. */
const SHAPES = {
  ...shapesOfMessages(ENTRIES, CHUNK),
  ...INTRODUCTIONS,
  /** Requests of clients that a follower passes on to the leader, as they came. */
  Forward: is.record({ items: ITEMS }),
  /** The leader's replies to those, with the id of the client's request inside. */
  Answer: is.record({ items: ITEMS }),
  /** Reads that wait at a node which does not lead: how far must it have applied? By its lease, if they trust it. */
  AskIndex: is.record({ token: is.token, byLease: is.flag }),
  /** What was asked for, or null from a node that does not lead. */
  Index: is.record({ token: is.token, index: INDEX_IF_LEADER }),
};

type Kind = keyof typeof SHAPES;
type Letter = {
  [Name in Kind]: { readonly kind: Name } & is.ValueOf<(typeof SHAPES)[Name]>;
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

const LETTER = is.variant<Letter, 'kind'>('kind', SHAPES, OPCODES);

export type Forward = Told<'Forward', typeof SHAPES.Forward>;
export type Answer = Told<'Answer', typeof SHAPES.Answer>;
export type AskIndex = Told<'AskIndex', typeof SHAPES.AskIndex>;
export type NamedIndex = Told<'Index', typeof SHAPES.Index>;

/** What arrived. `incarnation` is the sender's: whether it is the one we know, the caller decides. */
export type Mail =
  | (Input<'Received'> & { readonly incarnation: number })
  | Forward
  | Answer
  | AskIndex
  | NamedIndex
  | Introduction
  | Speaks
  | Belongs
  | Refused;

/** Where that stands in a header, before the fields of the message. */
const OPCODE = 5;
const SUM_BYTES = 4;
const NO_SUM = Buffer.alloc(SUM_BYTES);
/** What comes in a run of these has no checksums of its own. */
const RUNS_WITHOUT_SUMS: ReadonlySet<unknown> = new Set([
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
export function mailOf<Name extends Kind>(
  kind: Name,
  value: is.ValueOf<(typeof SHAPES)[Name]>,
  to: NodeId,
  { cluster, node, incarnation }: Identity,
  run?: Uint8Array | null,
  version: number = OLDEST_VERSION,
): Uint8Array[] {
  const opcode = OPCODES[kind];
  const fields: unknown[] = [version, cluster, node, to, incarnation, opcode];
  SHAPES[kind].put(fields, value as never);
  const header = Buffer.concat([pack(fields), NO_SUM]);
  putU32(header, header.length - SUM_BYTES, sumOf(header, opcode, run));
  return run ? [header, run] : [header];
}

function sumOf(header: Buffer, opcode: unknown, run?: Uint8Array | null): number {
  const sum = checksumOf(header, 0, header.length - SUM_BYTES);
  return run && RUNS_WITHOUT_SUMS.has(opcode) ? checksum(run, sum) : sum;
}

/** Those of a message of the core; `version` is what the sender's cluster has switched on. */
export function encodeMail(
  { to, message }: Envelope,
  identity: Identity,
  version?: number,
): Uint8Array[] {
  return mailOf(message.kind, message as never, to, identity, runOf(message), version);
}

/** The messages that pass requests on to the leader: one, unless they are very many or large. */
export const encodeForward = passedOn('Forward');
export const encodeAnswer = passedOn('Answer');

function passedOn(kind: 'Forward' | 'Answer') {
  return (items: readonly Item[], to: NodeId, identity: Identity): Uint8Array[][] =>
    runsOf(items).map((part) => {
      return mailOf(kind, { items: part } as never, to, identity, encodeItems(part));
    });
}

/** The frames that answer a node that is not taken, sealed for its own cluster. */
export function encodeRefused(
  { from, cluster, incarnation }: Pick<Introduction, 'from' | 'cluster' | 'incarnation'>,
  reason: Refused['reason'],
  by: Pick<Refused, 'index' | 'version' | 'run'>,
  identity: Identity,
): Uint8Array[] {
  const refusal = { reason, refused: incarnation, cluster: identity.cluster, ...by };
  return mailOf('Refused', refusal, from, { ...identity, cluster });
}

/** Longest frame 0 to look at: a part of a snapshot has up to 900 bytes for each member. */
const HEADER_BYTES_MAX = 1 << 18;
/** ZeroMQ reads this much at a time from a connection. */
const BATCH_BYTES = 8192;

/**
 * Reads what a peer of our cluster sent us, or says why it is no mail.
 * A short run is copied, because a received buffer keeps its whole receive batch in memory.
 */
export function decodeMail(
  frames: readonly Uint8Array[],
  identity: Identity,
  limits: { readonly recordBytes: number },
): Mail | string {
  const [header, received] = frames;
  if (!header || frames.length > 2) return `mail has 1 or 2 frames, not ${frames.length}`;
  if (header.length > HEADER_BYTES_MAX) return `a header of ${header.length} bytes`;
  const items = unseal(asBuffer(header), received, identity.version ?? NEWEST_VERSION);
  if (typeof items === 'string') return items;
  const stranger = strangeness(items, identity);
  if (stranger !== null) return stranger;
  const cluster = items[1] as string;
  const from = items[2] as NodeId;
  const incarnation = items[4] as number;
  const isShared = received !== undefined && received.length <= BATCH_BYTES;
  const run = isShared ? Buffer.from(received) : received && asBuffer(received);
  const fields = new is.Fields(items, undefined, OPCODE, run);
  fields.recordBytesMax = limits.recordBytes;
  const letter = is.valueOrFault(LETTER, fields);
  if (typeof letter === 'string') return `${kindOf(items[OPCODE])} from ${from}: ${letter}`;
  if (letter.kind === 'Introduction') return { ...letter, from, incarnation, cluster };
  if (OPCODES[letter.kind] >= OPCODES.Forward) return { ...letter, from, incarnation } as Mail;
  return { kind: 'Received', from, incarnation, message: letter as Message };
}

function kindOf(opcode: unknown): string {
  return Object.entries(OPCODES).find(([, known]) => known === opcode)?.[0] ?? 'mail';
}

/** The fields of the header, or what is wrong. */
function unseal(
  header: Buffer,
  run: Uint8Array | undefined,
  spoken: number,
): readonly unknown[] | string {
  const unpacked = unpackAt(header, 0);
  if (typeof unpacked === 'string') return `a header that is not msgpack: ${unpacked}`;
  const { value, end } = unpacked;
  if (end !== header.length - SUM_BYTES) return 'a header that does not end with a checksum';
  if (!Array.isArray(value)) return 'a header that is not an array';
  const version: unknown = value[0];
  if (!is.isUint(version) || version < OLDEST_VERSION || version > spoken) {
    return `mail of version ${shown(version)}, where this program speaks up to ${spoken}: its sender runs a newer one`;
  }
  const isWhole = u32At(header, end) === sumOf(header, value[OPCODE], run);
  return isWhole ? value : 'mail with a wrong checksum';
}

/** Why mail with this head is not for us, or not from a peer. Whoever dials the wrong cluster is to be told. */
function strangeness(items: readonly unknown[], { cluster, node }: Identity): string | null {
  // by their places: an array is slower to take apart
  const { 1: theirs, 2: from, 3: to, 4: incarnation, [OPCODE]: opcode } = items;
  const isIntroduction = opcode === OPCODES.Introduction;
  const isName = typeof theirs === 'string' && theirs.length <= CLUSTER_LENGTH_MAX;
  if (theirs !== cluster && !(isIntroduction && isName)) {
    return `mail of cluster ${shown(theirs)}, where this is ${shown(cluster)}`;
  }
  if (!is.isUint(from) || from < 1 || from > is.NODE_MAX) return 'mail from nobody';
  if (!is.isUint(incarnation)) return `mail from server ${from} without an incarnation`;
  if (to !== node) {
    return `server ${from} of cluster ${shown(theirs)} takes this for server ${shown(to)}, where it is server ${node}: correct its addresses`;
  }
  const isNamesake = from === node && !isIntroduction && opcode !== OPCODES.Refused;
  return isNamesake ? `mail from server ${node}, which is this one: two nodes have one id` : null;
}
