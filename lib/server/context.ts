import type { Config } from '../../config/schema.ts';
import type { NodeIdentity } from '../protocol/peer/envelope.ts';
import type { Input } from '../raft/input.ts';
import type { Index, Millis, NodeId } from '../raft/types.ts';
import type { Endpoints } from '../storage/data-dir/identity.ts';
import type { LogStore } from '../storage/log-store.ts';
import type { SnapshotStore } from '../storage/snapshot/store.ts';
import type { StateMachine } from '../storage/state-machine.ts';
import type { BuiltInHooks, DigestTracker } from '../storage/state-machine-hooks.ts';
import type { AuthMetrics } from '../transport/auth-metrics.ts';
import type { RaftNetwork, ServiceNetwork } from '../transport/network.ts';
import type { Logger } from '../util/logger.ts';
import type { DashboardAuth } from './access/dashboard-auth.ts';
import type { Clock } from './common/clock.ts';
import type { GuardedStateMachine } from './common/install-guard.ts';
import type { ShutdownSource } from './common/shutdown-signal.ts';
import type { NodeSpace } from './disk/node-space.ts';
import type { RaftMetrics } from './observability/metrics/raft.ts';
import type { ServiceMetrics } from './observability/metrics/requests.ts';
import type { PeerStatus } from './observability/peer-status.ts';
import type { QueueReader } from './observability/queue-scan.ts';
import type { Reporter } from './observability/reporter.ts';
import type { SnapshotTransfers } from './observability/snapshot-transfers.ts';
import type { TurnRecorder } from './turns/turn-recorder.ts';

/**
 * All the dependencies of a node. streams/startup/run-node.ts assembles the real ones. The simulator
 * replaces `clock`, `network` and the storage under `log` and `stateMachine`.
 */
export type NodeContext = RaftContext & ServiceContext;

/** The dependencies of the Raft pipeline. */
export type RaftContext = CommonContext & {
  /** The node's secret, and the state of its key directory. Omitted or null for an open node. */
  readonly keyringWatcher?: {
    readonly secret?: string;
    readonly problems: readonly string[];
  } | null;
  readonly network: RaftNetwork;
  readonly log: LogStore;
  /** The state machine's progress, its snapshot methods, and the nodes whose state differs. */
  readonly stateMachine: Pick<StateMachine, 'applied' | 'rev' | 'copy' | 'install'> &
    Pick<StateMachine, 'machineName' | 'machineVersion' | 'enabledMachineVersion'> &
    Pick<BuiltInHooks, 'deployment'> & { readonly digests?: DigestMismatches | undefined };
  /** True if the state machine is the built-in key-value database. */
  readonly isBuiltInMachine?: boolean;
  /** Omitted if the state machine does not support snapshots; the log is then never compacted. */
  readonly snapshots?: SnapshotOptions;
  /** Omitted if the node does not serve metrics. */
  readonly raftMetrics?: RaftMetrics | undefined;
  /** Reads the work queues for the metrics and the dashboard, if present. It never rejects. */
  readonly readQueues?: QueueReader;
  /** Records every turn, if present. */
  readonly recorder?: TurnRecorder | null;
  /** Receives the function with which `raftmq/testing` submits inputs that move log time forward. */
  readonly onLoopStart?: (submit: (input: Input) => void) => void;
  /** Publishes this node's state to dashboards, if present. */
  readonly reporter?: Reporter;
  /** The endpoints on which this node listens, which it advertises to its peers. */
  readonly endpoints: Endpoints;
  /**
   * The nodes in the configuration file. Their addresses are dialed in addition to those in the
   * log, in case a node has moved.
   */
  readonly configuredNodes: readonly (Endpoints & { readonly id: NodeId })[];
  /** The members with which the data directory was created. A node that joined has none. */
  readonly initialMembers?: readonly { readonly id: NodeId }[];
  /** True if the node has asked to join a cluster, so it expects not to be a member yet. */
  readonly isJoining: boolean;
  /** Present if the node keeps asking to be added until that is committed. */
  readonly joinProgress?: Readonly<JoinProgress> | undefined;
  /**
   * Persists facts about the node and its cluster in the data directory:
   * - `removed`: the index of the configuration that removed this node. The node shuts down, and
   *   must not rejoin unless it is explicitly asked to.
   * - `version`: the committed cluster version. A binary that does not support it must not open
   *   this node's data.
   * - `history`: the cluster ID.
   *
   * The version and the cluster ID are reported again after each start.
   */
  readonly persistIdentity: (changes: {
    removed?: Index;
    version?: number;
    history?: number;
  }) => void;
};

/** The dependencies of the client service, which applies entries and serves clients. */
export type ServiceContext = CommonContext & {
  readonly network: ServiceNetwork;
  readonly log: Pick<LogStore, 'read' | 'pendingCommit'>;
  readonly stateMachine: GuardedStateMachine;
  /** The snapshot transfers in progress. Omitted if snapshots are unsupported. */
  readonly snapshots?: Pick<SnapshotOptions, 'transfers'>;
  /**
   * The ID that identifies this node in the `quorum` argument of a read (see reads/reads.ts).
   * Omitted in the threaded runtime, where the service learns of a new term late, and for custom
   * state machines.
   */
  readonly quorumId?: number | undefined;
  /** Returns whether anyone subscribes to this node's changes. If omitted, that is assumed. */
  readonly isWatched?: () => boolean;
  /**
   * The first internal ID. A node numbers its pending requests with internal IDs, because the IDs
   * that clients choose are not unique. It is random for each process, and below 2^47.
   */
  readonly firstInternalId: number;
};

/** The internal ID of a transfer that a leader starts itself, to shut down or for lack of space. */
export const OWN_TRANSFER_ID = 0;

/** The nodes whose database differs from this node's (see requests/consistency-check.ts). */
export type DigestMismatches = Pick<DigestTracker, 'differing'> & { readonly isDisputed?: boolean };

type CommonContext = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly identity: NodeIdentity;
  readonly limits: NodeLimits;
  /** Receives the findings of the peer handshake and of the health monitor, if present. */
  readonly peerStatus?: PeerStatus | undefined;
  /** The node's disk space. If omitted, no write is rejected for lack of space. */
  readonly space?: NodeSpace | undefined;
  /** Omitted if the node does not serve metrics. */
  readonly serviceMetrics?: ServiceMetrics | undefined;
  /** Counts authentication and authorization failures. Omitted if authentication is disabled. */
  readonly accessMetrics?: AuthMetrics | undefined;
  /** The raftmq release, as opposed to the cluster version. */
  readonly version: string;
  /** The start time on the monotonic clock. */
  readonly startedAt: Millis;
  /** The dashboard's address and access settings. Omitted if the node has no dashboard. */
  readonly dashboardAuth?: DashboardAuth | undefined;
  /**
   * Signals a graceful shutdown: the node rejects new requests and exits after the pending ones.
   */
  readonly shutdown: ShutdownSource;
};

/** The snapshot store, and the settings that determine when snapshots are taken. */
export type SnapshotOptions = Omit<Config['snapshot'], 'keepEntries'> & {
  /** The log after which a snapshot is overdue if `everyBytes` is 0. By default, there is no limit. */
  readonly logMax?: { readonly entries: number; readonly bytes: number };
  readonly store: SnapshotStore;
  readonly transfers: SnapshotTransfers;
};

export type { Endpoints };

/** Limits on the data that a node holds on behalf of clients and peers. */
export type NodeLimits = Omit<Config['client'], 'sessions' | 'leases'> & {
  /** The setting `client.leases`, which `status` reports and the database enforces. */
  readonly leases?: number;
  /** The size of the largest log record accepted from a peer. */
  readonly recordBytes: number;
  /** The time after which a batch of entries ends early, so that heartbeats are not delayed. */
  readonly applyMs?: Millis;
};

/** What a joining node has learned from the replies to its requests. */
export type JoinProgress = {
  /** The node was a committed member at this log index. It is Infinity until that is known. */
  addedAt: number;
};
