import type { ErrorReply, Reply, Request } from '../protocol/client/request.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { EntryId, Index } from '../raft/types.ts';
import type { Inlined } from '../util/inlined.ts';
import type { BuiltInHooks, ClusterTime, StateMachineHooks } from './state-machine-hooks.ts';

/**
 * The replicated state machine: a deterministic function of the log. The key-value database is one
 * implementation, and applications can embed their own. All methods are called from one thread,
 * never concurrently. An exception in `check` or `read` rejects that request, and one in `apply` or
 * `install` stops the node. After one in `copy`, the node keeps its log and tries again later.
 */
export interface StateMachine extends StateMachineHooks {
  /**
   * Identifies a custom state machine. Nodes whose names differ cannot be members of one cluster,
   * and a data directory opens only with the name that it was created with. You can add a name in a
   * rolling restart, which must finish before you add nodes. To change or remove it, stop all nodes
   * and delete `machine` from each `identity.json`.
   */
  readonly machineName?: string | undefined;
  /** The highest version of the machine's logic that this code implements. */
  readonly machineVersion?: number | undefined;
  /**
   * The version in effect at the last applied entry, as a non-negative integer. A node with a lower
   * `machineVersion` is rejected.
   */
  readonly enabledMachineVersion?: number | undefined;

  /**
   * The index of the last applied entry. Store it in the same transaction as the entry's effects.
   */
  readonly applied: Index;
  /**
   * The revision: the number of writes that have changed the state. It is the same on every node at
   * a given applied index.
   */
  readonly rev: number;

  /** Returns whether `op` is a write or a read, or null if the operation is unknown. */
  route(op: string): 'write' | 'read' | null;

  /**
   * Validates a request before it is proposed or read. A rejected request never takes effect.
   *
   * @param version the enabled cluster version. Reject any request that an older release would
   * apply differently until the version that introduced it is enabled. Otherwise nodes would
   * diverge during a rolling upgrade.
   * @returns an error reply, or null if the request is valid.
   */
  check(request: Request, version?: number): ErrorReply | null;

  /**
   * Applies committed entries in order, in one transaction. If the state machine has no `logTime`,
   * an entry that is not a command only advances `applied`.
   * This must not throw for any payload that a leader accepted. A command that fails returns an
   * error reply, which must be the same on every node. An exception stops the node.
   *
   * @param budget limits how long the event loop is blocked. Once it is used up, the state machine
   * may return after any entry, and it receives the remaining entries again later.
   * @returns one result for each applied entry. A reply must not have a field named `id`.
   */
  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[];

  /**
   * While this is set, the node applies no entries and waits for the promise. A state machine that
   * changes its state in place can use it to encode a snapshot over several event loop iterations.
   */
  readonly applyPausedUntil?: Promise<unknown> | null | undefined;

  /**
   * True if the state machine implements the `session.*` operations and applies each `seq` of a
   * session only once. If omitted, it is true when the state machine has `logTime` and routes
   * `session.open` as a write.
   */
  readonly hasSessions?: boolean | undefined;

  /** The replicated clock that drives TTLs. Omit it if nothing in the state machine expires. */
  readonly logTime?: LogTime | undefined;

  /**
   * Returns whether a valid write may make the state larger. Such writes are rejected with
   * `NO_SPACE` while a disk is nearly full, and all others are accepted. Without this method, a
   * request counts as growing if it is larger than 1 KiB.
   */
  mayGrow?(request: Request): boolean;

  /**
   * Returns whether a write in a session has already been applied, so that its retry is not rejected
   * with `NO_SPACE`. Without this method, no write in a session is rejected for lack of space.
   */
  isDuplicate?(request: Request): boolean;

  /** Serves a read from the current state. */
  read(request: Request): Reply | ErrorReply;

  /**
   * Takes a snapshot: streams the whole state, as of the time of the call, to `write`. Wait for
   * each `write` to resolve before calling it again or reusing its buffer. Entries continue to be
   * applied during the snapshot.
   *
   * A state machine without `copy` and `install` has no snapshots. Its log is never compacted, and
   * is applied from the first entry whenever the state is lost.
   *
   * @returns the last applied entry and the revision of the state that was written.
   * @throws {StorageError} if reading the state fails, or any error from `write`.
   */
  copy?(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint>;

  /**
   * Restores a snapshot: replaces the whole state with one that `copy` wrote, including `applied`
   * and `rev`. Chunk boundaries may differ from those that `copy` used, and each chunk is valid
   * only until the next is requested. Until it has finished, the node uses only `route` and
   * `logTime.readsClock`, which must depend on nothing but the request.
   *
   * If this fails or the process crashes, the state may be lost, but the next start must not treat
   * a partial state as complete.
   *
   * @throws {StorageError} CORRUPT if the content is not a valid snapshot; FULL or IO.
   */
  install?(content: AsyncIterable<Uint8Array>): Promise<void>;

  /** Releases the resources of the state machine. The node calls it when it stops. */
  close(): Promise<void>;
}

/** A state machine as a node sees it. */
export type NodeStateMachine = StateMachine & BuiltInHooks;

/** The amount of work after which `apply` should return, so that heartbeats are not delayed. */
export type ApplyBudget = {
  /** Reads the clock. The result must not affect anything except where the batch ends. */
  isTimeUp(): boolean;
  /** The number of changed keys. */
  readonly maxChanges: number;
};

/**
 * A state machine's view of log time, the replicated clock that drives TTLs. Times are in
 * milliseconds.
 */
export type LogTime = {
  /** The current log time: the sum of all applied clock entries. */
  readonly now: number;
  /** The number of clock entries applied since the state machine was opened. */
  readonly entries: number;
  /**
   * The earliest log time at which something may expire, or null if nothing has a TTL. The leader
   * must append a clock entry at that time.
   */
  readonly next: number | null;
  /** Returns whether a write starts or renews a TTL. */
  isTimed(request: Request): boolean;
  /**
   * Returns whether a read reports the time that is left of a TTL. The leader serves such a read,
   * because a node that has just restarted does not know when log time last advanced.
   */
  readsClock?(request: Request): boolean;
  /** Sets the function with which those reads get the real time since log time last advanced. */
  setLagSource?(lagMs: () => number): void;
  /** @internal Moves `next` past the expiries that renewals have postponed. */
  skipRenewed?(): void;
  /** @internal The key-value database exposes that function. */
  lagMs?: () => number;
  /** @internal Present for the key-value database, whose `now` and `next` include downtime. */
  clusterTime?: ClusterTime | undefined;
};

/** The part of a state machine that recovery and snapshots use. It may run in another thread. */
export type RecoverableStateMachine = Pick<
  StateMachine,
  'machineName' | 'machineVersion' | 'applied' | 'rev' | 'copy' | 'install' | 'close'
>;

/** The position of a snapshot: its last applied entry and its revision. */
export type SnapshotPoint = Inlined<{ readonly applied: EntryId; readonly rev: number }>;

/** The result of applying the entry at `index`, or `count` consecutive entries from there. */
export type Applied = {
  readonly index: Index;
  readonly reply: Reply | ErrorReply | null;
  readonly changes: readonly Change[];
  /**
   * The number of consecutive writes that this result covers, if more than one. Each write changed
   * one key, and their replies differ only in `rev` and `index`, which increase by one.
   */
  readonly count?: number;
};

/**
 * Returns the reply for the entry at `index`, which must be one of those that the result covers.
 */
export function replyForIndex(
  { index: first, reply }: Applied,
  index: Index,
): Reply | ErrorReply | null {
  if (index === first || !reply?.ok) return reply;
  return { ...reply, rev: (reply['rev'] as number) + index - first, index };
}

/** Expands results that cover several entries into one result per entry. */
export function expandApplied(batch: readonly Applied[]): readonly Applied[] {
  return batch.flatMap((applied) => {
    const { index, changes, count = 1 } = applied;
    if (count === 1) return [applied];
    return changes.map((change, i) => {
      return { index: index + i, reply: replyForIndex(applied, index + i), changes: [change] };
    });
  });
}

/** A change to one key. `value` is the raw msgpack, or null if the key was deleted. */
export type Change = {
  readonly rev: number;
  readonly key: string;
  readonly value: Uint8Array | null;
};
