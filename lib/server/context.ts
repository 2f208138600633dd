import type { Config } from '../../config/schema.ts';
import type { NodeIdentity } from '../protocol/peer/envelope.ts';
import type { Index, Member, Millis, NodeId } from '../raft/types.ts';
import type { LogStore } from '../storage/log-store.ts';
import type { SnapshotStore } from '../storage/snapshot/store.ts';
import type { DigestTracker, StateMachine } from '../storage/state-machine.ts';
import type { AuthMetrics } from '../transport/auth-metrics.ts';
import type { RaftNetwork, ServiceNetwork } from '../transport/network.ts';
import type { Logger } from '../util/logger.ts';
import type { DashboardAuth } from './dashboard/auth.ts';
import type { Reporter } from './dashboard/reporter.ts';
import type { RaftMetrics } from './metrics/raft.ts';
import type { ServiceMetrics } from './metrics/requests.ts';
import type { ShutdownSource } from './shutdown-signal.ts';
import type { SnapshotTransfers } from './snapshots/transfers.ts';
import type { TurnRecorder } from './turn-recorder.ts';

/**
 * Everything outside a node. The real one is put together in run-node.ts; a simulated one differs
 * in `clock`, `network` and what lies under `log` and `machine`.
 */
export type NodeContext = RaftContext & ServiceContext;

/** What lies outside Raft's own loop: peers, the log, watchers. */
export type RaftContext = CommonContext & {
  readonly network: RaftNetwork;
  readonly log: LogStore;
  /** How far the state machine is, what snapshots need of it, and from whose it differs. */
  readonly stateMachine: Pick<StateMachine, 'applied' | 'rev' | 'copy' | 'install'> &
    DigestMismatches;
  /** Left out if the state machine cannot be copied: then the log is never compacted. */
  readonly snapshots?: SnapshotOptions;
  /** What the loop has done, for the metrics. Left out where nobody asks. */
  readonly raftMetrics?: RaftMetrics | undefined;
  /** Writes down every turn, if it is there. */
  readonly recorder?: TurnRecorder | null;
  /** Tells live pages how the node is, if it is there. */
  readonly reporter?: Reporter;
  /** Where this node listens, which its peers are told. */
  readonly endpoints: Endpoints;
  /** Where nodes are as the configuration file has it: tried as well, for those that have moved. */
  readonly configuredNodes: readonly (Endpoints & { readonly id: NodeId })[];
  /** It asks a cluster to add it: until that has, it is no news that it is no member. */
  readonly isJoining: boolean;
  /**
   * Writes down what comes of the node and its cluster. Who is `removed`, by the configuration at that index, is to be
   * told to leave, and must not come back as it is. No program that does not speak the `version` that is switched on
   * for good may take over what this node stores. That and the `history` of the cluster are told anew after a start.
   */
  readonly persistIdentity: (changes: {
    removed?: Index;
    version?: number;
    history?: number;
  }) => void;
};

/** What lies outside the part that applies entries and serves clients (service.ts). */
export type ServiceContext = CommonContext & {
  readonly network: ServiceNetwork;
  readonly log: Pick<LogStore, 'read' | 'pendingCommit'>;
  readonly stateMachine: StateMachine;
  /** What is on its way, if there are snapshots. */
  readonly snapshots?: Pick<SnapshotOptions, 'traffic'>;
  /**
   * How the `quorum` of a read names this node (desk/reads.ts). Left out where its term is heard late, and by a state
   * machine of a user.
   */
  readonly quorumId?: number | undefined;
  /** Names of requests between nodes count up from here: chosen anew in each run. Below 2^47. */
  readonly firstInternalId: number;
};

/** What is known of the databases of other nodes (desk/compare-databases.ts). */
type DigestMismatches = { readonly digests?: Pick<DigestTracker, 'differing'> | undefined };

type CommonContext = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly identity: NodeIdentity;
  readonly limits: NodeLimits;
  /** What was done for clients, for the metrics. Left out where nobody asks. */
  readonly serviceMetrics?: ServiceMetrics | undefined;
  /** Who was refused, for the metrics. Left out without keys. */
  readonly accessMetrics?: AuthMetrics | undefined;
  readonly version: string;
  /** Of the monotonic clock. */
  readonly startedAt: Millis;
  /** Where its live page is, and who is let in; left out if it has none. */
  readonly page?: DashboardAuth | undefined;
  /** Signals a graceful shutdown: the node rejects new requests and exits after the pending ones. */
  readonly shutdown: ShutdownSource;
};

/** Snapshots on disk, and when they are taken. */
export type SnapshotOptions = Omit<Config['snapshot'], 'keepEntries'> & {
  readonly store: SnapshotStore;
  readonly traffic: SnapshotTransfers;
};

/** Where a node is reached: `tcp://HOST:PORT` each. */
export type Endpoints = Pick<Member, 'peer' | 'client' | 'events'>;

/** What one node holds for others at most. */
export type NodeLimits = Omit<Config['client'], 'sessions' | 'leases'> & {
  /** Largest record of a peer to believe, in bytes. */
  readonly recordBytes: number;
};

export type Clock = {
  readonly now: () => Millis;
  /** Milliseconds since the epoch: for people, never for decisions. */
  readonly wall: () => number;
  /** Runs `task` soon, but never before the current call stack has unwound. */
  readonly defer: (task: () => void) => void;
  /** The same, before the event loop looks for anything else to do. */
  readonly next: (task: () => void) => void;
  /** Runs `task` once after `ms`; the returned function calls it off. */
  readonly after: (ms: Millis, task: () => void) => () => void;
};
