import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import * as is from '../codec.ts';

/** The maximum length of a cluster name. */
export const CLUSTER_LENGTH_MAX = 64;
/** The limit allows for a host name of 253 bytes, a port, and `tcp://[]:`. */
const ENDPOINT = is.string(272);
const CLUSTER_NAME = is.string(CLUSTER_LENGTH_MAX);
export const VERSION_MAX = 0xffff;
const VERSION = is.integer(OLDEST_VERSION, VERSION_MAX);
const OPTIONAL_NUMBER = is.nullAs(is.safeUint, 0);
export const MACHINE_NAME_LENGTH_MAX = 256;

/** What `ClusterInfo` says about the sender's log and state machine. */
const NODE_DETAILS = is.struct({
  isLogEmpty: is.boolean,
  /** The machine ID (see lib/server/peers/machine-identity.ts): a name and a short prefix. */
  machine: is.string(MACHINE_NAME_LENGTH_MAX + 16),
  /** The highest machine version that the sender's code implements. */
  machineVersion: is.safeUint,
  /** The machine version in effect in the sender's state, or 0 if it has none. */
  enabledMachineVersion: is.safeUint,
});
export type NodeDetails = Readonly<is.ValueOf<typeof NODE_DETAILS>>;

type ClusterInfoFields = {
  /** Null if the cluster has no ID yet, or if the sender has not learned it. */
  clusterId: number | null;
  /** How the sender's cluster started (see lib/server/peers/origin-check.ts), if it knows. */
  origin: number | null;
  /** The incarnation that the sender has recorded for the receiver, if any. */
  receiverIncarnation: number | null;
  /** Whether the sender is the leader or knows one. */
  hasLeader: boolean;
  details: NodeDetails;
  /** The hashes of an embedded machine's commands. */
  commands?: Uint8Array;
};

/**
 * The reasons for rejecting a node. They are encoded by position, so never reorder or remove one.
 */
const REASON = is.oneOf(
  'IncarnationMismatch',
  'NotMember',
  'ClusterNameMismatch',
  'VersionUnsupported',
  'DuplicateProcess',
  'ClusterIdMismatch',
  'LogRegression',
);
export type PeerRejectionReason = is.ValueOf<typeof REASON>;

const REJECTION = is.struct({
  reason: REASON,
  /** Identifies the rejected node, because another process may have the same ID and address. */
  rejectedIncarnation: is.safeUint,
  /**
   * The index of the configuration that justifies the rejection. For a log regression, it is the
   * index that the node had acknowledged.
   */
  index: is.index,
  /** The cluster name of the node that sends the rejection. */
  cluster: CLUSTER_NAME,
});
/** The enabled cluster version if the reason is `VersionUnsupported`, and otherwise 1. */
type RequiredVersion = { readonly version: number };
/** The rejected process if the reason is `DuplicateProcess`, and otherwise 0. */
type DuplicateProcess = { readonly processId: number };

/** The codecs of the handshake messages, by message kind. */
export const HANDSHAKE_CODECS = {
  /**
   * The sender's current endpoints (`tcp://HOST:PORT`), which may be newer than those in the
   * cluster configuration.
   */
  Hello: is.struct({ peer: ENDPOINT, client: ENDPOINT, events: ENDPOINT }),
  /**
   * The highest cluster version that the sender supports, and its process ID (0 if unknown). All
   * releases send it in this form, so that any of them can be rejected with the reason.
   */
  VersionInfo: is.struct({ version: VERSION, processId: is.safeUint }),
  /** Identifies the sender's cluster, because names and addresses can be reused. */
  ClusterInfo: is.struct<ClusterInfoFields>({
    clusterId: OPTIONAL_NUMBER,
    origin: OPTIONAL_NUMBER,
    receiverIncarnation: OPTIONAL_NUMBER,
    hasLeader: is.boolean,
    details: NODE_DETAILS,
    commands: is.trailing(is.bytes),
  }),
  /** Only `DuplicateProcess` and `VersionUnsupported` have an extra field. */
  PeerRejection: {
    encode(fields, rejection) {
      REJECTION.encode(fields, rejection);
      if (rejection.reason === 'DuplicateProcess') fields.push(rejection.processId);
      if (rejection.reason === 'VersionUnsupported') fields.push(rejection.version);
    },
    decode(fields, into) {
      const rejection = REJECTION.decode(fields, into);
      const { reason } = rejection;
      const version = reason === 'VersionUnsupported' ? VERSION.decode(fields) : OLDEST_VERSION;
      const processId = reason === 'DuplicateProcess' ? is.safeUint.decode(fields) : 0;
      return { ...rejection, version, processId };
    },
  } satisfies is.Codec<is.ValueOf<typeof REJECTION> & RequiredVersion & DuplicateProcess>,
};

/** A decoded message with the ID and incarnation of its sender. */
export type FromPeer<Kind extends string, PayloadCodec> = {
  readonly kind: Kind;
  readonly from: NodeId;
  readonly incarnation: number;
} & Readonly<is.ValueOf<PayloadCodec>>;

type HandshakeMessage<Kind extends keyof typeof HANDSHAKE_CODECS> = FromPeer<
  Kind,
  (typeof HANDSHAKE_CODECS)[Kind]
>;
export type Hello = HandshakeMessage<'Hello'> & { readonly cluster: string };
export type VersionInfo = HandshakeMessage<'VersionInfo'>;
export type ClusterInfo = HandshakeMessage<'ClusterInfo'>;
export type PeerRejection = HandshakeMessage<'PeerRejection'>;
