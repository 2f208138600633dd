import type { RaftSettings } from '../../../lib/raft/settings.ts';

/** Limits on how often each event can occur in one execution. Other events are unbounded. */
export type Bounds = {
  /** The number of nodes, all of which are voters. */
  readonly nodes: number;
  /** The highest term in which a node may campaign. */
  readonly terms: number;
  /** The number of proposed commands, each with a distinct payload. */
  readonly values: number;
  /** The number of crashes per node. */
  readonly crashes: number;
  /** The number of AppendEntries messages that are lost with an error reported to the sender. */
  readonly drops: number;
  /** The number of duplicated messages. */
  readonly duplicates: number;
  /** The number of delivered heartbeats. */
  readonly heartbeats: number;
  /** The number of times that a leader steps down because of check-quorum. */
  readonly resignations: number;
  /** The number of times that a disk fills up, so that its node holds entries until it has room. */
  readonly fills: number;
  /**
   * The initial log of each node as a list of terms, such as `'1 1 2'`. Logs are empty by default.
   * All nodes start in the highest of these terms.
   */
  readonly disks?: readonly string[];
};

export const BOUNDS: Bounds = {
  nodes: 3,
  terms: 2,
  values: 1,
  crashes: 1,
  drops: 0,
  duplicates: 0,
  heartbeats: 0,
  resignations: 0,
  fills: 0,
};

/** Messages carry one entry, and two can be in flight, so that entries can be reordered. */
export const SETTINGS: RaftSettings = {
  heartbeatMs: 10,
  electionMsMin: 100,
  electionMsMax: 200,
  leaseMs: 0,
  diskStallMs: Number.MAX_SAFE_INTEGER,
  inflightMessagesMax: 2,
  inflightBytesMax: 1 << 20,
  messageBytesMax: 1,
  windowBytesMax: 1 << 20,
  // The model has no disk to read entries from, so the cache holds the whole log.
  releasesEntries: false,
  uncommittedBytesMax: 1 << 20,
  keepEntries: 0,
};
