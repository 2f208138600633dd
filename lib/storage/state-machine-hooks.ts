import type { FastGetFields } from '../protocol/client/fast-reply.ts';
import type { ErrorReply, Reply, Request } from '../protocol/client/request.ts';
import type { MachineReport } from '../protocol/peer/node-report.ts';
import type { Index, NodeId } from '../raft/types.ts';
import type { Inlined } from '../util/inlined.ts';
import type { QueueHooks } from './queue-hooks.ts';
import type { ManagedStorage } from './space/managed-storage.ts';

/**
 * The optional abilities of the key-value database and of machines from `defineMachine`. An
 * application's own state machine needs none of them. `StateMachine` extends this interface only
 * because these members were released as part of it.
 */
export type StateMachineHooks = Inlined<{
  /**
   * State digests, which nodes compare to detect divergence. Omit this if the state machine
   * computes none.
   */
  readonly digests?: DigestTracker | undefined;

  /**
   * Optional counts for metrics. They are read after every batch, so reading them must be cheap.
   */
  readonly sizes?: StateMachineSizes | undefined;

  /**
   * The fast path for simple puts and gets, which bypasses `check` and request decoding. Provide it
   * only if the state machine accepts such requests with any key and value. Omit it if the state
   * machine defines its own operations.
   */
  readonly keys?: FastPath | undefined;

  /** Lets the node measure and reclaim the space of the built-in database. */
  readonly managedStorage?: ManagedStorage | undefined;

  /**
   * Serves a read that could block the event loop for too long, instead of `read`. Entries are
   * applied between its steps, and a snapshot may be installed.
   *
   * @returns null if `read` should serve the request.
   */
  readInSteps?(request: Request): ReadSteps | null;
}>;

/** The members that are not public. */
export interface BuiltInHooks {
  /**
   * True for the key-value database. Every name in the table of operations then has its built-in
   * meaning, whereas another state machine may use the names that are not reserved.
   */
  readonly isKeyValueDatabase?: boolean | undefined;
  /** The cluster version at which the next entry is parsed. */
  readonly parsingVersion?: number | undefined;
  /** Connects a machine from `defineMachine` to the handshake and to `status`. */
  readonly deployment?: Deployment | undefined;
  /** The work queues of the key-value database. It is undefined while a snapshot is installed. */
  readonly queues?: QueueHooks | undefined;
  /** Returns the size of the stored values that a write's `expire` steps write again, or null if it has none. */
  measureExpires?(request: Request): number | null;
  /** Adds to the reply of an applied write what its session has not stored. */
  completeReply?(request: Request, reply: Reply | ErrorReply): Reply | ErrorReply;
}

export interface Deployment {
  /** The hashes of the names of the commands, for the handshake. */
  readonly commands: Uint8Array | undefined;
  /** Why the last snapshot could not be encoded, or null. */
  readonly snapshotProblem: string | null;
  /** Why the state of a starting node must not be stored yet, or null. */
  readonly uncheckedReason: string | null;
  /** Why the trial of `upgrade` fails on this node or on others, or null. */
  readonly upgradeProblem: string | null;
  /** Receives the machine version of a peer, and its commands if it reports them. */
  onPeerCommands(peer: NodeId, version: number, commands: Uint8Array | undefined): void;
  /** Returns whether a node that stops gracefully should take a snapshot first. */
  needsSnapshot(): boolean;
  connect(peers: MachinePeers): void;
  /** Describes this node's code and state to a peer. */
  report(wantsTrial: boolean): MachineReport;
}

/** Gives a machine the reports of the other members of the latest configuration. */
export type MachinePeers = {
  readonly now: () => number;
  /** Returns every other member, with null if it has no valid report. */
  readonly list: () => ReadonlyMap<NodeId, MachineReport | null>;
  readonly requestReports: (wantsTrial: boolean) => void;
  /** Discards the report of a peer that may have restarted with other code. */
  readonly forget: (peer: NodeId) => void;
};

/** A read that yields between its steps and returns its reply. It is closed if it times out. */
export type ReadSteps = Inlined<Generator<undefined, Reply | ErrorReply | undefined>>;

export type FastPath = Inlined<{
  /** The current revision. */
  readonly rev: number;
  /**
   * Looks up a key and stores the result in `found`, which is valid until the next call to the
   * state machine.
   *
   * @returns false if the key does not exist.
   */
  find(key: Uint8Array, found: FastGetFields): boolean;
}>;

export type StateMachineSizes = Inlined<{ readonly sessions: number; readonly leases: number }>;

/** The checksum (`sum`) of the state after the entry at `index` was applied. */
export type StateDigest = Inlined<{ readonly index: Index; readonly sum: number }>;

/** The result of comparing the newest digest that two nodes have in common. */
export type DigestComparison = Inlined<{ readonly index: Index; readonly isSame: boolean }>;

export type DigestTracker = Inlined<{
  /** The most recent digests, oldest first. */
  readonly recent: readonly StateDigest[];
  /** The nodes whose state differed from this node's at the last comparison. */
  readonly differing: readonly NodeId[];
  /** Compares another node's digests with the local ones. Returns null if they share no index. */
  compare(node: NodeId, theirs: readonly StateDigest[]): DigestComparison | null;
}>;

/** What the node needs to know about the time of the key-value database (docs/internals/design-decisions.md#time). */
export type ClusterTime = {
  /** Returns the time without downtime. */
  logTime(): number;
  /** `LogTime.next` is the earlier of these: the exact time of a delayed job, and any other deadline. */
  nextDue(): number | null;
  nextDeadline(): number | null;
  /** Returns whether there is a queue, or a key with a TTL. */
  isUsed(): boolean;
  /** Returns whether an entry after `index` had the wall clock, and the keys that expired in an outage are gone. */
  hasResumed(index: Index): boolean;
};
