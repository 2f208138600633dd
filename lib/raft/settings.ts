import type { Millis } from './types.ts';

/**
 * The tuning parameters of the Raft core. Times are in milliseconds, and sizes are in bytes of
 * encoded records.
 */
export type RaftSettings = {
  readonly heartbeatMs: Millis;
  /**
   * The range of the randomized election timeout (thesis §3.4). The minimum is also how long a node
   * rejects candidates after hearing from a leader.
   */
  readonly electionMsMin: Millis;
  readonly electionMsMax: Millis;
  /**
   * How long a leader may serve lease reads after sending a heartbeat that a quorum acknowledged.
   * It must be shorter than `electionMsMin` by a margin that covers clock drift (thesis §6.4.1).
   */
  readonly leaseMs: Millis;
  /**
   * A node whose disk has completed no write for this long does not campaign. As a leader, it steps
   * down if the others are faster.
   */
  readonly diskStallMs: Millis;
  /** The maximum number of unacknowledged AppendEntries messages per follower. */
  readonly inflightMessagesMax: number;
  /** The size of unacknowledged entries at which the leader stops sending to a follower. */
  readonly inflightBytesMax: number;
  /** The size limit for the entries in one AppendEntries. */
  readonly messageBytesMax: number;
  /** The size limit of the entry cache (see log/entry-cache.ts). */
  readonly windowBytesMax: number;
  /** The size of uncommitted entries above which the leader rejects proposals. */
  readonly uncommittedBytesMax: number;
  /**
   * The number of entries that stay in the log although a snapshot covers them, so that a follower
   * that is slightly behind does not need the snapshot.
   */
  readonly keepEntries: number;
  /**
   * Whether the entry cache drops the entries that no follower needs. It is false only in models that
   * load no entries, and in the replay of a recording by release 0.7, whose cache stayed full.
   */
  readonly releasesEntries: boolean;
};
