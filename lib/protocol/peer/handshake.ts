import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import * as is from '../codec.ts';

export const CLUSTER_LENGTH_MAX = 64;
/** A host of 253 bytes, a port, and `tcp://[]:`. */
const ENDPOINT = is.string(272);
const CLUSTER = is.string(CLUSTER_LENGTH_MAX);
export const VERSION_MAX = 0xffff;
const VERSION = is.integer(OLDEST_VERSION, VERSION_MAX);
const OPTIONAL_NUMBER = is.nullAs(is.safeUint, 0);

/** Why a node is not taken. Each once and for good: its place is its number on the wire. */
const REASON = is.oneOf(
  /** The member of that id has another incarnation. */
  'wiped',
  /** The cluster has no member of that id any more. */
  'removed',
  'foreign',
  /** Its program does not speak the version that the cluster has switched on. */
  'outdated',
  /** Another process runs with the same data. */
  'twin',
  /** The cluster has the same name and another history, or was restored from another backup. */
  'history',
  /** Its disk has lost what it had acknowledged. */
  'forgetful',
);
export type PeerRejectionReason = is.ValueOf<typeof REASON>;

const REJECTION = is.record({
  reason: REASON,
  /** Whom it is about: another process may have the same id, and the same address. */
  rejectedIncarnation: is.safeUint,
  /** The configuration that says so: that of the entry at this index. Of who is forgetful, what it lacks. */
  index: is.index,
  cluster: CLUSTER,
});
/** What the cluster has switched on, for one that is outdated; else 1. */
type RequiredVersion = { readonly version: number };
/** Which of the processes with that incarnation it is about, for a twin; else 0. */
type DuplicateProcess = { readonly processId: number };

/** What a node tells of itself, and of whom it does not take. */
export const HANDSHAKE_CODECS = {
  /** Where a node is reached (`tcp://HOST:PORT` each): a configuration may be older than the servers it is read by. */
  Introduction: is.record({ peer: ENDPOINT, client: ENDPOINT, events: ENDPOINT }),
  /**
   * What the program of a node speaks. Told before an introduction, and not in it, since programs of the
   * first version would not read one with more fields. Of two runs the one that was started later is
   * larger; 0 if it does not tell.
   */
  Speaks: is.record({ version: VERSION, processId: is.safeUint }),
  /** Of which history of its cluster a node is: names and addresses are used again. */
  Belongs: is.record({
    /** Null if it knows of none: there is none yet, or it is behind. */
    clusterId: OPTIONAL_NUMBER,
    /** The checksum of the snapshot that it began with, if it was restored or recovered. */
    origin: OPTIONAL_NUMBER,
    /** The incarnation by which it knows the receiver, if it does. */
    receiverIncarnation: OPTIONAL_NUMBER,
    /** It follows a leader, or leads. */
    hasLeader: is.boolean,
  }),
  /** Programs of the first version read the other reasons, and take no field more. */
  Refused: {
    encode(fields, rejection) {
      REJECTION.encode(fields, rejection);
      if (rejection.reason === 'twin') fields.push(rejection.processId);
      if (rejection.reason === 'outdated') fields.push(rejection.version);
    },
    decode(fields, into) {
      const rejection = REJECTION.decode(fields, into);
      const version = rejection.reason === 'outdated' ? VERSION.decode(fields) : OLDEST_VERSION;
      return {
        ...rejection,
        version,
        processId: rejection.reason === 'twin' ? is.safeUint.decode(fields) : 0,
      };
    },
  } satisfies is.Codec<is.ValueOf<typeof REJECTION> & RequiredVersion & DuplicateProcess>,
};

/** What a node tells, in this life of its data. */
export type FromPeer<Kind extends string, PayloadCodec> = {
  readonly kind: Kind;
  readonly from: NodeId;
  readonly incarnation: number;
} & Readonly<is.ValueOf<PayloadCodec>>;

type HandshakeMessage<Kind extends keyof typeof HANDSHAKE_CODECS> = FromPeer<
  Kind,
  (typeof HANDSHAKE_CODECS)[Kind]
>;
export type Hello = HandshakeMessage<'Introduction'> & { readonly cluster: string };
export type VersionInfo = HandshakeMessage<'Speaks'>;
export type ClusterInfo = HandshakeMessage<'Belongs'>;
export type PeerRejection = HandshakeMessage<'Refused'>;
