import type { RaftSettings } from '../../../lib/raft/settings.ts';

/** How much may happen in a world, all in all. What is not bounded here may happen at any time. */
export type Bounds = {
  /** Servers, all of them voters. */
  readonly nodes: number;
  /** Nobody stands for election in a later term. */
  readonly terms: number;
  /** Commands that clients propose, each with a payload of its own. */
  readonly values: number;
  /** Crashes of each server. */
  readonly crashes: number;
  /** AppendEntries that are lost, and their sender is told so. */
  readonly drops: number;
  /** Messages that arrive once more than they were sent. */
  readonly duplicates: number;
  /** Beats that are heard. */
  readonly beats: number;
  /** Leaders that step down because they have heard of no quorum for too long. */
  readonly resignations: number;
  /**
   * The logs that an earlier time has left on the disks, as the terms of their entries, `'1 1 2'`: none if
   * not said. All servers are in the latest of these terms then.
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
  beats: 0,
  resignations: 0,
};

/** One entry a message, so that entries of one leader overtake each other; two in flight. */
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
  uncommittedBytesMax: 1 << 20,
  keepEntries: 0,
};
