import type { FastGetResult } from '../protocol/client/fast-reply.ts';
import type { ErrorReply, Reply, Request } from '../protocol/client/request.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { EntryId, Index, NodeId } from '../raft/types.ts';

/**
 * The replicated thing: a deterministic function of the log. The key-value database is one; users
 * embed their own. Called from one thread, never concurrently.
 */
export interface StateMachine {
  /** Index of the last entry applied. Stored in the same transaction as what it describes. */
  readonly applied: Index;
  /** Counts the writes that changed the state: 1, 2, 3, …; the same on every node at `applied`. */
  readonly rev: number;

  /** What kind of operation `op` is to this machine, or null if it has none of that name. */
  route(op: string): 'write' | 'read' | null;

  /**
   * Looks at a request before it is proposed or read; what is refused here never takes effect.
   *
   * @param version what the cluster has switched on. What an older program would not do like this one has
   *   to be refused below the version that it came with, or nodes would differ while they are upgraded.
   */
  check(request: Request, version?: number): ErrorReply | null;

  /**
   * Applies committed entries, in order, in one transaction. Of entries that are no commands, a
   * machine without `logTime` only notes that they were applied.
   * Must not fail on any bytes that a leader let through: a command that cannot be done has a reply
   * that says so, the same on every node.
   */
  apply(entries: readonly Entry[]): readonly Applied[];

  /** For a machine with things that end by log time; one that has none leaves it out. */
  readonly logTime?: LogTime | undefined;

  /**
   * By which nodes find out whether their states are still the same (lib/server/requests/consistency-check.ts).
   * A machine that takes no digests leaves it out.
   */
  readonly digests?: DigestTracker | undefined;

  /** How much it holds, for the metrics: asked after every batch, so it must be known. Or left out. */
  readonly sizes?: StateMachineSizes | undefined;

  /**
   * For a machine that does plain puts and gets (lib/protocol/client/fast-batch.ts) whatever they hold: these are neither checked
   * nor made requests of. A machine with operations of its own leaves it out.
   */
  readonly keys?: FastPath | undefined;

  /** Answers a read from the state as it is now. */
  read(request: Request): Reply | ErrorReply;

  /**
   * Writes the whole state down, as it is when it is called, piece by piece: `write` is called again
   * only when it has resolved, and then the bytes may be used anew. Goes on applying meanwhile. A
   * machine without `copy` and `install` has no snapshots: its log is never compacted, and is applied
   * from the first entry whenever the state is lost.
   *
   * @returns how far the copied state is.
   * @throws {StorageError} of its own, or what `write` throws.
   */
  copy?(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint>;

  /**
   * Replaces the whole state by one that `copy` wrote; `applied` and `rev` are those of the copied
   * state afterwards. The pieces are others than they were, and each is valid until the next is asked
   * for. If it fails or the process dies on the way, the state may be lost, but must not be taken for
   * whole by the next start. Nothing is applied or read meanwhile.
   *
   * @throws {StorageError} CORRUPT if that is no state of such a machine; FULL or IO.
   */
  install?(content: AsyncIterable<Uint8Array>): Promise<void>;

  close(): Promise<void>;
}

export interface FastPath {
  /** Of the state as it is now. */
  readonly rev: number;
  /** @returns false if there is no such key; else `found` says all of it, until the machine is asked again. */
  find(key: Uint8Array, found: FastGetResult): boolean;
}

export type StateMachineSizes = { readonly sessions: number; readonly leases: number };

/** What a machine must say of log time (lib/raft/log-clock.ts), in ms. */
export type LogTime = {
  /** What the clock entries that were applied add up to. */
  readonly now: number;
  /** How many clock entries were applied since the machine was opened. */
  readonly entries: number;
  /** The log time at which to have another clock entry because something may end; null for never. */
  readonly next: number | null;
  /** Whether a write begins or prolongs the life of something. */
  isTimed(request: Request): boolean;
};

export type StateDigest = { readonly index: Index; readonly sum: number };

/** How the newest digest of two nodes that both have compares. */
export type DigestComparison = { readonly index: Index; readonly isSame: boolean };

export interface DigestTracker {
  /** The newest ones, the oldest first. */
  readonly recent: readonly StateDigest[];
  /** Nodes that were found to have another state, when they were compared last. */
  readonly differing: readonly NodeId[];
  /** @returns null if no digest is known of both. */
  compare(node: NodeId, theirs: readonly StateDigest[]): DigestComparison | null;
}

/** What recovery and snapshots need of a state machine, wherever it is. */
export type RecoverableStateMachine = Pick<
  StateMachine,
  'applied' | 'rev' | 'copy' | 'install' | 'close'
>;

/** How far a copy of the state is: the last entry applied to it, and its `rev`. */
export type SnapshotPoint = { readonly applied: EntryId; readonly rev: number };

export type Applied = {
  readonly index: Index;
  readonly reply: Reply | ErrorReply | null;
  readonly changes: readonly Change[];
  /**
   * How many writes one after the other this stands for, if more than one: each changed one key, and the replies
   * are alike but for `rev` and `index`, which count up.
   */
  readonly count?: number;
};

/** The reply for whoever asked for the entry at `index`, which is one of those that `applied` stands for. */
export function replyForIndex(
  { index: first, reply }: Applied,
  index: Index,
): Reply | ErrorReply | null {
  if (index === first || !reply?.ok) return reply;
  return { ...reply, rev: (reply['rev'] as number) + index - first, index };
}

/** The same with one for each entry. */
export function expandApplied(batch: readonly Applied[]): readonly Applied[] {
  return batch.flatMap((applied) => {
    const { index, changes, count = 1 } = applied;
    if (count === 1) return [applied];
    return changes.map((change, i) => {
      return { index: index + i, reply: replyForIndex(applied, index + i), changes: [change] };
    });
  });
}

/** One key changed. `value` is the raw msgpack, or null if the key was deleted. */
export type Change = {
  readonly rev: number;
  readonly key: string;
  readonly value: Uint8Array | null;
};
