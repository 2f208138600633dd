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
   * It must be less than `electionMsMin` by the maximum clock drift (thesis §6.4.1).
   */
  readonly leaseMs: Millis;
  /** A node whose disk has completed no write for this long steps down and does not campaign. */
  readonly diskStallMs: Millis;
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  readonly messageBytesMax: number;
  readonly windowBytesMax: number;
  readonly uncommittedBytesMax: number;
  /** The number of entries to keep before a snapshot, for followers that are slightly behind. */
  readonly keepEntries: number;
};
